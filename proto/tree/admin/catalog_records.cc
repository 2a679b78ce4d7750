#include "proto/tree/admin/catalog_records.h"

#include <algorithm>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
/// The second letter of a key.
enum class Table : char {
  snapshots = 'S',
  pending = 'P',
  cuts = 'C',
  counts = 'D',
  schedules = 'E',
  to_unmark = 'U',
  removals = 'R',
  edits = 'G',
};
constexpr std::size_t kTableBytes = 2, kNumberBytes = 8;
constexpr std::uint64_t kEditCounters = 1021;

std::string catalog_key(Table table, std::initializer_list<std::uint64_t> numbers = {}, std::string_view name = {}) {
  std::string key{'v', static_cast<char>(table)};
  for (const auto number : numbers) append_u64(key, number);
  return key.append(name);
}

std::string name_key(Table table, std::uint64_t dir, std::string_view name) {
  return catalog_key(table, {dir, name_hash(name)}, name);
}

std::uint64_t nth_number(std::string_view key, std::size_t index) {
  return read_u64(key.substr(kTableBytes + (index * kNumberBytes)));
}

KeyRange rows_of(Table table, std::uint64_t dir) {
  return keys_with_prefix(dir == 0 ? catalog_key(table) : catalog_key(table, {dir}));
}

template <class Message>
bool parses_as(std::string_view value, Message& message) {
  return message.ParseFromArray(value.data(), static_cast<int>(value.size()));
}

template <class Message>
Message parse_row(std::string_view value) {
  Message message;
  CHECK(parses_as(value, message), "a record of the snapshot catalog does not parse");
  return message;
}

/// One answer has room for so many.
template <class Message>
std::vector<Message> first_rows(const Records& records, const KeyRange& range) {
  std::vector<Message> rows;
  records.scan(range.from, range.to, [&](std::string_view, std::string_view value) {
    rows.push_back(parse_row<Message>(value));
    return rows.size() < kSchedulesMax;
  });
  return rows;
}
}  // namespace

// ---- Reading ----

CatalogReader::Counts CatalogReader::counts(std::uint64_t dir) const {
  const auto value = reading_.get(catalog_key(Table::counts, {dir}));
  return value ? Counts{read_u64(*value), read_u64(std::string_view(*value).substr(kNumberBytes))} : Counts();
}

std::optional<wire::Snapshot> CatalogReader::find(std::uint64_t dir, std::string_view name) const {
  const auto value = reading_.get(name_key(Table::snapshots, dir, name));
  return value ? std::optional(parse_row<wire::Snapshot>(*value)) : std::nullopt;
}

void CatalogReader::list(const wire::SnapshotQuery::List& query, wire::SnapshotAnswer& answer) const {
  if (!query.name().empty()) {
    if (auto found = find(query.dir(), query.name())) *answer.add_snapshots() = *std::move(found);
    return;
  }
  const auto from = std::max(query.from(), catalog_key(Table::snapshots, {query.dir(), query.from_hash()}));
  const auto to = rows_of(Table::snapshots, query.dir()).to;
  std::uint64_t last_hash = 0;
  const auto is_full = [&] {
    return answer.snapshots_size() >= kSnapshotsPerPage ||
           (query.entries_max() != 0 && std::cmp_greater_equal(answer.snapshots_size(), query.entries_max()));
  };
  if (from >= to) return;
  reading_.scan(from, to, [&](std::string_view key, std::string_view value) {
    // Names with one hash share a cookie, and so must share a page.
    const auto hash = nth_number(key, 1);
    if (std::exchange(last_hash, hash) != hash && is_full()) {
      answer.set_next(std::string(key));
      return false;
    }
    *answer.add_snapshots() = parse_row<wire::Snapshot>(value);
    return true;
  });
}

std::vector<wire::Snapshot> CatalogReader::pending(std::uint64_t dir) const {
  return first_rows<wire::Snapshot>(reading_, rows_of(Table::pending, dir));
}

std::vector<wire::Schedule> CatalogReader::schedules(std::uint64_t dir) const {
  return first_rows<wire::Schedule>(reading_, rows_of(Table::schedules, dir));
}

std::optional<wire::Schedule> CatalogReader::schedule(std::uint64_t dir) const {
  const auto value = reading_.get(catalog_key(Table::schedules, {dir}));
  return value ? std::optional(parse_row<wire::Schedule>(*value)) : std::nullopt;
}

std::vector<std::string> CatalogReader::surplus(std::uint64_t dir, std::uint64_t keep) const {
  std::vector<std::string> names;
  if (counts(dir).scheduled <= keep) return names;
  const auto range = rows_of(Table::cuts, dir);
  std::uint64_t seen = 0;
  reading_.scan(range.from, range.to, [&](std::string_view, std::string_view scheduled_name) {
    if (!scheduled_name.empty() && ++seen > keep) names.emplace_back(scheduled_name);
    return true;
  });
  return names;
}

std::uint64_t CatalogReader::last_cut(const wire::DirectoryCut& up_to) const {
  std::uint64_t cut = 0;
  reading_.scan(catalog_key(Table::cuts, {up_to.dir(), ~up_to.cut()}),
                keys_with_prefix(catalog_key(Table::cuts, {up_to.dir()})).to,
                [&](std::string_view key, std::string_view) {
                  cut = ~nth_number(key, 1);
                  return false;
                });
  return cut;
}

std::vector<std::uint64_t> CatalogReader::to_unmark(std::uint64_t dir) const {
  std::vector<std::uint64_t> dirs;
  const auto range = rows_of(Table::to_unmark, dir);
  reading_.scan(range.from, range.to, [&](std::string_view key, std::string_view) {
    dirs.push_back(nth_number(key, 0));
    return dirs.size() < kSchedulesMax;
  });
  return dirs;
}

void CatalogReader::list_removals(std::uint64_t after, wire::SnapshotAnswer& answer) const {
  reading_.scan(catalog_key(Table::removals, {after + 1}), rows_of(Table::removals, 0).to,
                [&](std::string_view key, std::string_view value) {
                  if (nth_number(key, 0) != ++after) return false;
                  *answer.add_removed() = parse_row<wire::DirectoryCut>(value);
                  return answer.removed_size() < kSnapshotsPerPage;
                });
}

std::uint64_t CatalogReader::edits(std::uint64_t dir) const {
  return load_number(reading_, catalog_key(Table::edits, {dir % kEditCounters}));
}

// ---- Changing ----

std::uint64_t CatalogRecords::reserved(std::uint64_t dir) const {
  const auto [manual, scheduled] = counts(dir);
  const auto its = schedule(dir);
  return manual + (its ? its->keep() : scheduled);
}

void CatalogRecords::count(const wire::Snapshot& snapshot, std::int64_t change) {
  const auto dir = snapshot.dir();
  const auto step = static_cast<std::uint64_t>(change), others = totals_.reserved() - reserved(dir);
  auto now = counts(dir);
  (snapshot.scheduled() ? now.scheduled : now.manual) += step;
  const bool has_none = now.manual + now.scheduled == 0;
  std::string value;
  append_u64(value, now.manual);
  append_u64(value, now.scheduled);
  if (has_none)
    records_.erase(catalog_key(Table::counts, {dir}));
  else
    records_.put(catalog_key(Table::counts, {dir}), std::move(value));
  set_to_unmark(dir, has_none);
  totals_.set_reserved(others + reserved(dir));
  totals_.set_count(totals_.count() + step);
  if (snapshot.cut() == 0) totals_.set_pending(totals_.pending() + step);
}

void CatalogRecords::insert(const wire::Snapshot& snapshot) {
  const auto dir = snapshot.dir();
  records_.put(name_key(Table::snapshots, dir, snapshot.name()), serialize(snapshot));
  if (snapshot.cut() == 0) {
    records_.put(name_key(Table::pending, dir, snapshot.name()), serialize(snapshot));
  } else {
    records_.put(catalog_key(Table::cuts, {dir, ~snapshot.cut(), snapshot.id()}),
                 snapshot.scheduled() ? snapshot.name() : "");
    records_.put(catalog_key(Table::cuts, {kAnyDirectory, ~snapshot.cut(), snapshot.id()}), {});
  }
  count(snapshot, 1);
}

void CatalogRecords::erase(const wire::Snapshot& snapshot) {
  records_.erase(name_key(Table::snapshots, snapshot.dir(), snapshot.name()));
  count(snapshot, -1);
  if (snapshot.cut() == 0) return records_.erase(name_key(Table::pending, snapshot.dir(), snapshot.name()));
  for (const std::uint64_t dir : {snapshot.dir(), kAnyDirectory})
    records_.erase(catalog_key(Table::cuts, {dir, ~snapshot.cut(), snapshot.id()}));
  wire::DirectoryCut removed;
  removed.set_dir(snapshot.dir());
  removed.set_cut(snapshot.cut());
  const auto number = totals_.removals() + 1;
  totals_.set_removals(number);
  records_.put(catalog_key(Table::removals, {number}), serialize(removed));
  if (number > kRemovalsJournaled) records_.erase(catalog_key(Table::removals, {number - kRemovalsJournaled}));
}

void CatalogRecords::set_scheduled(wire::Snapshot snapshot, bool is_scheduled) {
  // erase() would journal a removal, for which the arcs drop the snapshot's old values.
  count(snapshot, -1);
  snapshot.set_scheduled(is_scheduled);
  insert(snapshot);
}

void CatalogRecords::put_schedule(const wire::Schedule& wanted) {
  const auto key = catalog_key(Table::schedules, {wanted.dir()});
  const auto others = totals_.reserved() - reserved(wanted.dir());
  const bool stays = wanted.every_seconds() > 0;
  totals_.set_schedules(totals_.schedules() - (records_.get(key) ? 1 : 0) + (stays ? 1 : 0));
  if (stays)
    records_.put(key, serialize(wanted));
  else
    records_.erase(key);
  totals_.set_reserved(others + reserved(wanted.dir()));
}

void CatalogRecords::set_to_unmark(std::uint64_t dir, bool is_wanted) {
  const auto key = catalog_key(Table::to_unmark, {dir});
  if (records_.get(key).has_value() == is_wanted) return;
  if (is_wanted)
    records_.put(key, {});
  else
    records_.erase(key);
  totals_.set_to_unmark(is_wanted ? totals_.to_unmark() + 1 : totals_.to_unmark() - 1);
}

void CatalogRecords::count_edit(std::uint64_t dir) {
  put_number(records_, catalog_key(Table::edits, {dir % kEditCounters}), edits(dir) + 1);
}

bool is_catalog_record(std::string_view key, std::string_view value) {
  if (key.size() < kTableBytes + kNumberBytes) return false;
  const auto table = static_cast<Table>(key[1]);
  const bool has_one_number = key.size() == kTableBytes + kNumberBytes;
  switch (table) {
    case Table::snapshots:
    case Table::pending: {
      wire::Snapshot snapshot;
      return parses_as(value, snapshot) && key == name_key(table, snapshot.dir(), snapshot.name());
    }
    case Table::cuts:
      return key.size() == kTableBytes + (3 * kNumberBytes) && (value.empty() || is_name(value));
    case Table::counts:
      return has_one_number && value.size() == 2 * kNumberBytes;
    case Table::schedules: {
      wire::Schedule schedule;
      return parses_as(value, schedule) && check_schedule(schedule) && key == catalog_key(table, {schedule.dir()});
    }
    case Table::to_unmark:
      return has_one_number && value.empty();
    case Table::removals: {
      wire::DirectoryCut removed;
      return has_one_number && parses_as(value, removed);
    }
    case Table::edits:
      return has_one_number && value.size() == kNumberBytes;
  }
  return false;
}

}  // namespace chordfs::tree
