// Steps on the partitions of directories that have grown (partitions.h). They lock the whole partition, or the inode.
#include <algorithm>

#include "proto/tree/names/delegation.h"
#include "proto/tree/names/partitions.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/steps/steps.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/ctime.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

namespace {
/// More partitions would be of no use, and to remove the directory takes one transaction with a part for each of them.
constexpr std::size_t kPartitionsPerArc = 4, kPartitionsMax = 1024;

std::uint64_t plus(std::uint64_t entries, int more) {
  return more < 0 && entries == 0 ? 0 : entries + static_cast<std::uint64_t>(more);
}
}  // namespace

Outcome StepRunner::find_place(std::uint64_t dir, std::string_view name, std::optional<PartitionRecord>& partition) {
  const bool home = state_.own_arc().is_home_of(dir);
  if (home) {
    TRY_VOID(check_directory(dir));
    if (!state_.inode(dir)->partitioned()) return {};
  }
  const auto hash = name_hash(name);
  if (locks_ == Locks::foreign)
    if (auto holder = partition_lock(state_.records(), dir, hash, hash)) return locked_by(*holder);
  partition = partition_of(state_.records(), dir, hash);
  if (!partition) return refusal(Errc::elsewhere, "the directory was split, and this name is in another arc");
  return {};
}

void StepRunner::directory_changed(std::uint64_t dir, std::optional<PartitionRecord> partition, wire::FileType gone,
                                   wire::FileType come) {
  auto count = [](wire::FileType type, auto is) { return is(type) ? 1 : 0; };
  auto is_any = [](wire::FileType type) { return type != wire::FILE_NONE; };
  auto is_directory = [](wire::FileType type) { return type == wire::FILE_DIRECTORY; };
  const auto more = count(come, is_any) - count(gone, is_any);
  // The ".." of each sub-directory is a link to this one.
  const auto links = count(come, is_directory) - count(gone, is_directory);
  const bool home = state_.own_arc().is_home_of(dir);
  wire::Answer::Place changed;
  changed.set_dir(dir);
  if (home) {
    auto& inode = *state_.inode(dir);
    auto* attr = inode.mutable_attr();
    attr->set_nlink(with_more(attr->nlink(), links));
    attr->set_mtime(state_.now());
    if (!partition) inode.set_entries(plus(inode.entries(), more));
    if (origin_ != 0 && supports(state_.level(), feature::kAnyDelegation))
      note_name_change(inode, origin_, sharing_time());
    state_.changed(inode, state_.now());
    changed.set_end(kNameHashMax);
    changed.set_entries(inode.entries());
  }
  if (partition) {
    auto& own = partition->partition;
    own.set_entries(plus(own.entries(), more));
    if (!home) {
      own.set_links(with_more(own.links(), links));
      own.set_changed(state_.now());
      own.set_version(own.version() + 1);
    }
    put_partition(state_.records(), dir, *partition);
    changed.set_from(own.from());
    changed.set_end(partition->end);
    changed.set_entries(own.entries());
    changed.set_partitioned(true);
  }
  // Of many changes in one place the last tells all.
  if (!places_.empty() && places_.back().dir() == dir && places_.back().from() == changed.from()) places_.pop_back();
  places_.push_back(std::move(changed));
}

Outcome StepRunner::partition_directory(const wire::PartitionDirectory& step) {
  TRY_VOID(check_directory(step.dir()));
  TRY_VOID(check_writer(step.dir()));
  auto& inode = *state_.inode(step.dir());
  if (inode.partitioned()) return refusal(Errc::exists, "the directory is split over several arcs");
  // Mounts of version 0.3 could not clear these flags again.
  TRY_VOID(check_flags(step.dir(), kFlagsSticking));
  if (auto lock = inode_lock(state_.records(), step.dir())) return locked_by(lock->holder);
  PartitionRecord all{kNameHashMax, {}};
  all.partition.set_entries(inode.entries());
  put_partition(state_.records(), step.dir(), all);
  inode.set_partitioned(true);
  inode.clear_entries();
  state_.changed(inode);
  return {};
}

Outcome StepRunner::check_partition(std::uint64_t dir, std::uint64_t from, std::uint64_t end) {
  if (locks_ == Locks::foreign) {
    if (auto holder = partition_lock(state_.records(), dir, from, end)) return locked_by(*holder);
    if (auto holder = entry_lock_within(state_.records(), dir, from, end)) return locked_by(*holder);
  }
  const auto found = partition_of(state_.records(), dir, end);
  if (!found || found->end != end || found->partition.from() != from)
    return refusal(Errc::elsewhere, "this arc does not have that part of the directory");
  return {};
}

void StepRunner::count_links(std::uint64_t dir, PartitionRecord& partition, std::int64_t links) {
  if (!state_.own_arc().is_home_of(dir)) {
    partition.partition.set_links(with_more(partition.partition.links(), links));
  } else if (auto* inode = links == 0 ? nullptr : state_.inode(dir)) {
    inode->mutable_attr()->set_nlink(with_more(inode->attr().nlink(), links));
    state_.changed(*inode);
  }
  partition.partition.set_version(partition.partition.version() + 1);
}

Outcome StepRunner::split_partition(const wire::SplitPartition& step) {
  if (step.at() <= step.from() || step.at() > step.end() || step.end() > kNameHashMax)
    return refusal(Errc::invalid, "malformed request: the directory is to be split outside of this arc's part");
  // Entries could otherwise go to an arc whose walk is over before their inodes know these names.
  if (locks_ == Locks::foreign && supports(state_.level(), feature::kAccounting) && !state_.settings().walked())
    return refusal(Errc::busy, "the arc is still being upgraded: try again later");
  TRY_VOID(check_partition(step.dir(), step.from(), step.end()));
  auto partition = *partition_of(state_.records(), step.dir(), step.end());
  const auto gone = entries_within(state_.records(), step.dir(), step.at(), step.end());
  for (const auto& entry : gone) state_.erase_entry(step.dir(), entry.name());
  state_.records().erase(partition_key(step.dir(), step.end()));
  partition.end = step.at() - 1;
  partition.partition.set_entries(partition.partition.entries() - static_cast<std::uint64_t>(gone.size()));
  count_links(step.dir(), partition, -directories_in(gone));
  put_partition(state_.records(), step.dir(), partition);
  return {};
}

Outcome StepRunner::take_partition(const wire::TakePartition& step) {
  if (step.from() == 0 || step.from() > step.end() || step.end() > kNameHashMax ||
      arc_of_partition(state_.own_arc().map, step.dir(), step.from()) != state_.own_arc().number)
    return refusal(Errc::invalid, "malformed request: this part of the directory is not meant for this arc");
  if (locks_ == Locks::foreign) {
    if (auto holder = partition_lock(state_.records(), step.dir(), step.from(), step.end())) return locked_by(*holder);
    for (const auto& entry : step.entries())
      if (const auto hash = name_hash(entry.name());
          entry.name().empty() || entry.name().size() > kNameBytesMax || hash < step.from() || hash > step.end())
        return refusal(Errc::invalid, "malformed request: an entry does not belong to this part of the directory");
  }
  PartitionRecord partition{step.end(), {}};
  partition.partition.set_from(step.from());
  // Another arc has set these, so all nodes know them, even if this arc is not upgraded yet.
  partition.partition.set_flags(step.flags());
  partition.partition.set_entries(static_cast<std::uint64_t>(step.entries_size()));
  for (const auto& entry : step.entries()) state_.put_entry(step.dir(), entry.name(), {entry.ino(), entry.type()});
  count_links(step.dir(), partition, directories_in(step.entries()));
  put_partition(state_.records(), step.dir(), partition);
  return {};
}

Outcome StepRunner::note_partition(const wire::NotePartition& step) {
  TRY_VOID(check_directory(step.dir()));
  if (locks_ == Locks::foreign)
    if (auto lock = inode_lock(state_.records(), step.dir())) return locked_by(lock->holder);
  auto& inode = *state_.inode(step.dir());
  auto known = noted_partition(state_.records(), step.dir(), step.from());
  if (step.from() == 0) return {};  // The first is here, with the inode.
  if (!known && !step.is_new()) return refusal(Errc::not_found, "the directory has no such part");
  const auto most = std::min(kPartitionsMax, kPartitionsPerArc * state_.own_arc().map.count());
  if (!known && noted_partitions(state_.records(), step.dir()).size() + 1 >= most)
    return refusal(Errc::not_permitted, "the directory cannot be split into more parts");
  if (known && known->version >= step.version()) return {};
  auto* attr = inode.mutable_attr();
  attr->set_nlink(with_more(attr->nlink(), step.links()) - static_cast<std::uint32_t>(known ? known->links : 0));
  // Notes come in any order, so the latest time wins. But one in the future would hide all changes until then.
  const auto merged = [&](std::int64_t time) {
    const bool is_future = time > 0 && time - static_cast<std::int64_t>(kClocksDiffer) > proposed_at_;
    const bool is_replaced = is_future && step.changed() != 0 && supports(state_.level(), feature::kRingTime);
    return is_replaced ? step.changed() : std::max(time, step.changed());
  };
  if (step.changed() > inode.mtime_set_at() || !supports(state_.level(), feature::kSetMtimeStays))
    attr->set_mtime(merged(attr->mtime()));
  attr->set_ctime(merged(attr->ctime()));
  state_.changed(inode);
  put_noted_partition(state_.records(), step.dir(), {step.from(), step.links(), step.version()});
  return {};
}

Outcome StepRunner::remove_partition(const wire::RemovePartition& step) {
  TRY_VOID(check_partition(step.dir(), step.from(), step.end()));
  if (partition_of(state_.records(), step.dir(), step.end())->partition.entries() > 0)
    return refusal(Errc::not_empty, "the directory is not empty");
  state_.records().erase(partition_key(step.dir(), step.end()));
  return {};
}

Outcome StepRunner::flag_partition(const wire::FlagPartition& step) {
  TRY_VOID(check_partition(step.dir(), step.from(), step.end()));
  auto partition = *partition_of(state_.records(), step.dir(), step.end());
  partition.partition.set_flags(step.flags() & kFlagsSticking);
  put_partition(state_.records(), step.dir(), partition);
  return {};
}

Outcome StepRunner::check_partition_flags(const wire::SetAttr& step) {
  if (step.has_partitions() && supports(state_.level(), feature::kPartitionFlags)) {
    if (locks_ == Locks::own) return {};
    if (auto lock = inode_lock(state_.records(), step.ino()); lock && step.partitions() > 0)
      return locked_by(lock->holder);
    return check_partitions(step.ino(), step.partitions());
  }
  const auto& inode = *state_.inode(step.ino());
  if (!inode.partitioned() || ((step.flags() ^ inode.attr().flags()) & kFlagsSticking) == 0) return {};
  return refusal(Errc::not_supported, "a directory with thousands of entries cannot be made immutable or append-only");
}

Outcome StepRunner::check_partitions(std::uint64_t ino, std::uint32_t covered) {
  // A removed directory's partitions have gone with its name.
  const bool partitioned = state_.inode(ino)->partitioned() && state_.inode(ino)->attr().nlink() > 0;
  const auto there = partitioned ? noted_partitions(state_.records(), ino).size() + 1 : 0;
  if (covered != there) return refusal(Errc::elsewhere, "the directory is still split into several parts");
  return {};
}

}  // namespace chordfs::tree
