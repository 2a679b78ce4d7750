#include "proto/tree/admin/placement_records.h"

#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/storage_class.h"

namespace chordfs::tree {

wire::QueryAnswer get_placement(const Records& records, const wire::GetPlacement& query) {
  wire::QueryAnswer answer;
  answer.set_level(level_of(records));
  if (const auto value = records.get(placement_key(class_of(query))))
    CHECK(answer.mutable_placement()->ParseFromString(*value), "a placement table of {} bytes", value->size());
  // An empty table tells a node that `chordfs recover` has taken back the one that it knows.
  if (answer.mutable_placement()->version() == query.known()) answer.clear_placement();
  return answer;
}

wire::Answer put_placement(const OwnArc& own_arc, MutableRecords& records, const wire::PutPlacement& operation) {
  const auto& table = operation.placement();
  const auto id = table_in(table);
  const auto classes = supports(level_of(records), feature::kStorageClasses) ? kClassesMax : 1;
  if (id.arc() != own_arc.number || id.storage_class() >= classes || table.version() <= operation.replaces() ||
      !PlacementTable::parse(table))
    return refusal(Errc::invalid, "the block placement table is malformed");
  wire::GetPlacement query;
  query.set_storage_class(id.storage_class());
  if (get_placement(records, query).placement().version() != operation.replaces())
    return refusal(Errc::stale, "the block placement table was changed concurrently");
  records.put(placement_key(id.storage_class()), serialize(table));
  return {};
}

wire::QueryAnswer get_roster(const Records& records) {
  wire::QueryAnswer answer;
  answer.set_level(level_of(records));
  if (const auto value = records.get(roster_key()))
    CHECK(answer.mutable_roster()->ParseFromString(*value), "a roster of {} bytes", value->size());
  return answer;
}

wire::Answer put_roster(const OwnArc& own_arc, MutableRecords& records, const wire::PutRoster& operation) {
  if (own_arc.number != 0 || operation.roster().number() <= operation.replaces())
    return refusal(Errc::invalid, "the list of nodes must be stored in arc 0, with an increasing version number");
  if (get_roster(records).roster().number() != operation.replaces())
    return refusal(Errc::stale, "the list of nodes was changed concurrently");
  records.put(roster_key(), serialize(operation.roster()));
  return {};
}

}  // namespace chordfs::tree
