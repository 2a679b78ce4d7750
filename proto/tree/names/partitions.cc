#include "proto/tree/names/partitions.h"

#include <algorithm>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

std::optional<PartitionRecord> partition_of(const Records& records, std::uint64_t dir, std::uint64_t hash) {
  std::optional<PartitionRecord> found;
  const auto range = partition_keys(dir, hash);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view value) {
    PartitionRecord record{partition_in(key), {}};
    CHECK(record.partition.ParseFromArray(value.data(), static_cast<int>(value.size())));
    if (record.partition.from() <= hash) found = std::move(record);
    return false;
  });
  return found;
}

void put_partition(MutableRecords& records, std::uint64_t dir, const PartitionRecord& partition) {
  records.put(partition_key(dir, partition.end), serialize(partition.partition));
}

MovedEntries entries_within(const Records& records, std::uint64_t dir, std::uint64_t from, std::uint64_t end) {
  MovedEntries entries;
  records.scan(entry_key_from(dir, from), entry_key_from(dir, end + 1),
               [&](std::string_view key, std::string_view value) {
                 const auto found = decode_entry(value);
                 auto& entry = *entries.Add();
                 entry.set_name(std::string(entry_name_in(key).name));
                 entry.set_ino(found.ino);
                 entry.set_type(found.type);
                 return true;
               });
  return entries;
}

std::int64_t directories_in(const MovedEntries& entries) {
  return std::ranges::count(entries, wire::FILE_DIRECTORY, &wire::TakePartition::Entry::type);
}

std::optional<wire::TxId> partition_lock(const Records& records, std::uint64_t dir, std::uint64_t from,
                                         std::uint64_t end) {
  std::optional<wire::TxId> holder;
  const auto range = partition_lock_keys(dir, from);
  records.scan(range.from, range.to, [&](std::string_view, std::string_view value) {
    if (auto lock = decode_partition_lock(value); lock.from <= end) holder = lock.holder;
    return false;
  });
  return holder;
}

namespace {
NotedPartition decode_noted(std::string_view key, std::string_view value) {
  CHECK(value.size() == 16, "{} bytes", value.size());
  return {partition_in(key), static_cast<std::int64_t>(read_u64(value)), read_u64(value.substr(8))};
}
}  // namespace

std::optional<NotedPartition> noted_partition(const Records& records, std::uint64_t dir, std::uint64_t from) {
  const auto key = noted_partition_key(dir, from);
  auto value = records.get(key);
  return value ? std::optional(decode_noted(key, *value)) : std::nullopt;
}

std::vector<NotedPartition> noted_partitions(const Records& records, std::uint64_t dir) {
  std::vector<NotedPartition> all;
  const auto range = noted_partition_keys(dir);
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view value) {
    all.push_back(decode_noted(key, value));
    return true;
  });
  return all;
}

void put_noted_partition(MutableRecords& records, std::uint64_t dir, const NotedPartition& noted) {
  std::string value;
  append_u64(value, static_cast<std::uint64_t>(noted.links));
  append_u64(value, noted.version);
  records.put(noted_partition_key(dir, noted.from), std::move(value));
}

wire::NotePartition note_of(const OwnArc& own_arc, std::uint64_t dir, const wire::Partition& partition) {
  wire::NotePartition note;
  note.set_dir(dir);
  note.set_from(partition.from());
  note.set_version(partition.version());
  if (own_arc.is_home_of(dir)) return note;  // Counted in the inode itself.
  note.set_links(partition.links());
  note.set_changed(partition.changed());
  return note;
}

namespace {
/// What a split moves to another arc: the entries, and how many of them are directories; and the partition that stays.
struct Leaving {
  const wire::SplitPartition& split;
  MovedEntries entries = {};
  std::int64_t links = 0;
  wire::Partition stays = {};
};

std::optional<Leaving> leaving(const Records& records, const Steps& steps) {
  if (steps.empty() || !steps[0].has_split_partition()) return std::nullopt;
  Leaving leaving{steps[0].split_partition()};
  const auto& split = leaving.split;
  if (auto partition = partition_of(records, split.dir(), split.end())) leaving.stays = partition->partition;
  leaving.entries = entries_within(records, split.dir(), split.at(), split.end());
  leaving.links = directories_in(leaving.entries);
  leaving.stays.set_links(with_more(leaving.stays.links(), -leaving.links));
  leaving.stays.set_version(leaving.stays.version() + 1);
  return leaving;
}

void fill(const OwnArc& own_arc, const Leaving& leaving, Steps& steps) {
  const auto dir = leaving.split.dir();
  for (auto& step : steps) {
    if (step.has_take_partition()) {
      *step.mutable_take_partition()->mutable_entries() = leaving.entries;
      step.mutable_take_partition()->set_flags(leaving.stays.flags());
    }
    if (!step.has_note_partition()) continue;
    auto& note = *step.mutable_note_partition();
    const bool is_new = note.from() == leaving.split.at();
    auto told = leaving.stays;
    if (is_new) {
      told.Clear();
      told.set_from(leaving.split.at());
      told.set_links(leaving.links);
      told.set_version(1);
    }
    const OwnArc its{own_arc.map, arc_of_partition(own_arc.map, dir, told.from())};
    note = note_of(its, dir, told);
    note.set_is_new(is_new);
  }
}
}  // namespace

void fill_split(const OwnArc& own_arc, const Records& records, wire::Transaction& transaction) {
  if (transaction.parts().empty()) return;
  const auto goes = leaving(records, transaction.parts(0).steps());
  if (!goes) return;
  for (auto& part : *transaction.mutable_parts()) fill(own_arc, *goes, *part.mutable_steps());
}

void fill_split(const OwnArc& own_arc, const Records& records, wire::Part& part) {
  if (const auto goes = leaving(records, part.steps())) fill(own_arc, *goes, *part.mutable_steps());
}

}  // namespace chordfs::tree
