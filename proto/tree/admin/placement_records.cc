#include "proto/tree/admin/placement_records.h"

#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/placement_table.h"

namespace chordfs::tree {

wire::QueryAnswer get_placement(const Records& records, const wire::GetPlacement& query) {
  wire::QueryAnswer answer;
  answer.set_level(level_of(records));
  if (const auto value = records.get(placement_key()))
    CHECK(answer.mutable_placement()->ParseFromString(*value), "a placement table of {} bytes", value->size());
  if (answer.placement().version() == query.known()) answer.clear_placement();
  return answer;
}

wire::Answer put_placement(const OwnArc& own_arc, MutableRecords& records, const wire::PutPlacement& operation) {
  const auto& table = operation.placement();
  if (table.arc() != own_arc.number || table.version() <= operation.replaces() || !PlacementTable::parse(table))
    return refusal(Errc::invalid, "the block placement table is malformed");
  if (get_placement(records, {}).placement().version() != operation.replaces())
    return refusal(Errc::stale, "the block placement table was changed concurrently");
  records.put(placement_key(), serialize(table));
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
