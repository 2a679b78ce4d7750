#include "proto/tree/records/locks.h"

#include <algorithm>
#include <string>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

namespace {
// Value of a lock: arc (4), number (8); of an inode's one byte more: removes; of a partition's where it begins (8).
constexpr std::size_t kHolderBytes = 12;

std::string encode(const wire::TxId& holder) {
  std::string value;
  append_u32(value, holder.arc());
  append_u64(value, holder.number());
  return value;
}

wire::TxId decode(std::string_view value) {
  CHECK(value.size() >= kHolderBytes, "{} bytes", value.size());
  wire::TxId holder;
  holder.set_arc(read_u32(value));
  holder.set_number(read_u64(value.substr(4)));
  return holder;
}

std::optional<wire::TxId> holder_of(const Records& records, std::string_view key) {
  if (auto value = records.get(key)) return decode(*value);
  return std::nullopt;
}

std::optional<wire::TxId> first_holder(const Records& records, const KeyRange& range) {
  std::optional<wire::TxId> holder;
  records.scan(range.from, range.to, [&](std::string_view, std::string_view value) {
    holder = decode(value);
    return false;
  });
  return holder;
}

/// The inode that a step locks; 0 if none.
std::uint64_t locked_ino(const wire::Step& step) {
  switch (step.kind_case()) {
    case wire::Step::kCreate:
      return step.create().inode().attr().ino();
    case wire::Step::kLink:
      return step.link().ino();
    case wire::Step::kUnlink:
      return step.unlink().ino();
    case wire::Step::kMoved:
      return step.moved().ino();
    case wire::Step::kNameInode:
      return step.name_inode().ino();
    case wire::Step::kNotePartition:
      return step.note_partition().dir();
    case wire::Step::kSetAttr:
      return step.set_attr().partitions() > 0 ? step.set_attr().ino() : 0;
    default:
      return 0;
  }
}

struct LockedPartition {
  std::uint64_t dir = 0, from = 0, end = 0;
};

std::optional<LockedPartition> locked_partition(const wire::Step& step) {
  auto of = [](const auto& one) { return LockedPartition{one.dir(), one.from(), one.end()}; };
  switch (step.kind_case()) {
    case wire::Step::kSplitPartition:
      return of(step.split_partition());
    case wire::Step::kTakePartition:
      return of(step.take_partition());
    case wire::Step::kRemovePartition:
      return of(step.remove_partition());
    case wire::Step::kFlagPartition:
      return of(step.flag_partition());
    default:
      return std::nullopt;
  }
}

/// The key of what a step locks; empty if nothing.
std::string lock_key(const wire::Step& step) {
  switch (step.kind_case()) {
    case wire::Step::kInsert:
      return entry_lock_key(step.insert().dir(), step.insert().name());
    case wire::Step::kRemove:
      return entry_lock_key(step.remove().dir(), step.remove().name());
    case wire::Step::kHoldEntry:
      return entry_lock_key(step.hold_entry().dir(), step.hold_entry().name());
    case wire::Step::kDirmove:
      return dirmove_lock_key();
    default:
      if (const auto partition = locked_partition(step)) return partition_lock_key(partition->dir, partition->end);
      return locked_ino(step) == 0 ? std::string() : inode_lock_key(locked_ino(step));
  }
}
}  // namespace

std::optional<wire::TxId> entry_lock(const Records& records, std::uint64_t dir, std::string_view name) {
  return holder_of(records, entry_lock_key(dir, name));
}

std::optional<wire::TxId> entry_lock_within(const Records& records, std::uint64_t dir, std::uint64_t from,
                                            std::uint64_t to) {
  return first_holder(records, {entry_lock_key_from(dir, from), entry_lock_key_from(dir, to + 1)});
}

std::optional<InodeLock> inode_lock(const Records& records, std::uint64_t ino) {
  auto value = records.get(inode_lock_key(ino));
  if (!value) return std::nullopt;
  return InodeLock{decode(*value), value->size() > kHolderBytes && (*value)[kHolderBytes] != 0};
}

std::optional<wire::TxId> dirmove_lock(const Records& records) {
  return holder_of(records, dirmove_lock_key());
}

PartitionLock decode_partition_lock(std::string_view value) {
  CHECK(value.size() == kHolderBytes + 8, "{} bytes", value.size());
  return {decode(value), read_u64(value.substr(kHolderBytes))};
}

std::optional<wire::TxId> changer(const Records& records, const wire::Attr& attr) {
  if (auto lock = inode_lock(records, attr.ino())) return lock->holder;
  if (attr.type() != wire::FILE_DIRECTORY) return std::nullopt;
  return entry_lock_within(records, attr.ino(), 0, kNameHashMax);
}

void take_locks(MutableRecords& records, const wire::TxId& holder, const Steps& steps) {
  for (const auto& step : steps) {
    auto key = lock_key(step);
    if (key.empty()) continue;
    auto value = encode(holder);
    if (locked_ino(step) != 0) {
      auto before = inode_lock(records, locked_ino(step));
      value.push_back(step.has_unlink() || (before && before->removes) ? 1 : 0);
    }
    if (const auto partition = locked_partition(step)) {
      // One that is split, and the upper half of it in the same arc, end at the same hash.
      auto before = records.get(key);
      append_u64(value, std::min(partition->from, before ? decode_partition_lock(*before).from : partition->from));
    }
    records.put(key, std::move(value));
  }
}

void release_locks(MutableRecords& records, const Steps& steps) {
  for (const auto& step : steps)
    if (auto key = lock_key(step); !key.empty()) records.erase(key);
}

}  // namespace chordfs::tree
