// Running steps in order; and the steps on directories.
#include "proto/tree/steps/steps.h"

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/quotas.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/names/delegation.h"
#include "proto/tree/names/replay.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::tree {

namespace {
/// The inode that a step names, of which an answer tells the attributes; 0 if none.
std::uint64_t described_ino(const wire::Step& step) {
  return step.has_set_lock() ? step.set_lock().ino() : changed_inode(step);
}

wire::Answer found_instead(Errc code, const Entry& found) {
  auto answer = refusal(code, "the name now refers to another file");
  answer.set_found(found.ino);
  answer.set_found_type(found.type);
  return answer;
}
}  // namespace

Outcome StepRunner::run(const Steps& steps, int steps_max) {
  if (steps.size() > steps_max) return refusal(Errc::invalid, "malformed request: it has too many changes");
  for (const auto& step : steps) {
    state_.set_now(step.at() != 0 && supports(state_.level(), feature::kDelegations) ? step.at() : proposed_at_);
    if (step.has_revocations() && writer_) TRY_VOID(check_not_revoked(state_.records(), *writer_, step));
    TRY_VOID(is_replay_ && !planted(Defect::replay_ignores_conflicts) ? replay(step) : run(step));
  }
  return {};
}

Outcome StepRunner::replay(const wire::Step& step) {
  const bool is_counted = step.base_version() != 0 && supports(state_.level(), feature::kChangeCounters);
  if (!is_counted && !step.has_overwrites()) return run(step);
  const auto ino = changed_inode(step);
  // The other mount's changes may still be in its cache.
  TRY_VOID(check_writer(ino));
  auto* inode = state_.bare_inode(ino);
  if (inode == nullptr) return run(step);
  const auto changed = changed_by_others(*inode, writer_.value_or(0), step.base_version());
  if (is_counted ? has_conflict(step, *inode, changed) : finds_other_values(step, *inode)) {
    REACHED("replayed change conflicts");
    return refusal(Errc::overtaken, "another mount has changed the file in the meantime");
  }
  if (!is_counted) return run(step);
  auto rebased = step;
  if (step.has_commit()) rebase(*rebased.mutable_commit(), *state_.inode(ino), changed);
  TRY_VOID(run(rebased));
  // The mount may have more dirty data from before the other's write, so it must count neither as the last writer nor
  // as the holder of the write delegation.
  if (changed[field::kContents] && (inode->wrote() == writer_ || inode->delegated_to() == writer_)) {
    if (inode->wrote() == writer_) inode->clear_wrote();
    inode->clear_delegated_to();
    state_.set_writer(*inode, 0);
  }
  return {};
}

Outcome StepRunner::run(const wire::Step& step) {
  if (step.commit().sources_size() > 0 && supports(state_.level(), feature::kStorageClasses)) return move_extents(step);
  const bool is_counted = (step.has_commit() || step.has_set_attr() || step.has_allocate() || step.has_set_xattr()) &&
                          supports(state_.level(), feature::kChangeCounters);
  auto* inode = is_counted ? state_.bare_inode(changed_inode(step)) : nullptr;
  if (inode == nullptr) return dispatch(step);
  const auto fields = fields_set_by(step, inode->attr());
  keeps_contents_ = !fields[field::kContents];
  const AtEnd reset([this] { keeps_contents_ = false; });
  TRY_VOID(dispatch(step));
  if (fields.any()) count_change(*inode, writer_.value_or(0), fields);
  return {};
}

Outcome StepRunner::dispatch(const wire::Step& step) {
  origin_ = step.origin();
  switch (step.kind_case()) {
    case wire::Step::kInsert:
      return insert_entry(step.insert());
    case wire::Step::kRemove:
      return remove_entry(step.remove());
    case wire::Step::kCreate:
      return create_inode(step.create());
    case wire::Step::kLink:
      return link_inode(step.link());
    case wire::Step::kUnlink:
      return unlink_inode(step.unlink());
    case wire::Step::kMoved:
      return moved_inode(step.moved());
    case wire::Step::kSetAttr:
      return set_attr(step.set_attr());
    case wire::Step::kCommit:
      return commit(step.commit());
    case wire::Step::kAllocate:
      return allocate(step.allocate());
    case wire::Step::kSetXattr:
      return set_xattr(step.set_xattr());
    case wire::Step::kRemoveXattr:
      return remove_xattr(step.remove_xattr());
    case wire::Step::kDirmove:
      return take_dirmove();
    case wire::Step::kSetLock:
      return set_lock(step.set_lock());
    case wire::Step::kEndWriting:
      return end_writing(step.end_writing());
    case wire::Step::kAccessed:
      return accessed(step.accessed());
    case wire::Step::kPartitionDirectory:
      return partition_directory(step.partition_directory());
    case wire::Step::kSplitPartition:
      return split_partition(step.split_partition());
    case wire::Step::kTakePartition:
      return take_partition(step.take_partition());
    case wire::Step::kNotePartition:
      return note_partition(step.note_partition());
    case wire::Step::kRemovePartition:
      return remove_partition(step.remove_partition());
    case wire::Step::kFlagPartition:
      if (supports(state_.level(), feature::kPartitionFlags)) return flag_partition(step.flag_partition());
      break;
    case wire::Step::kSetClass:
      if (supports(state_.level(), feature::kStorageClasses)) return set_class(step.set_class());
      break;
    case wire::Step::kOwn:
    case wire::Step::kReserve:
    case wire::Step::kHoldEntry:
    case wire::Step::kNameInode:
    case wire::Step::kForgetRemoval:
    case wire::Step::kSetQuota:
    case wire::Step::kSetCeiling:
    case wire::Step::kMarkDirectory:
      if (supports(state_.level(), feature::kDelegations)) return run_newer(step);
      break;
    case wire::Step::KIND_NOT_SET:
      break;
  }
  // Word for word what programs of the first level answer: sessions' records keep the answer.
  return refusal(Errc::bad_message, "the request has an unknown kind of change");
}

Outcome StepRunner::run_newer(const wire::Step& step) {
  if (step.has_own()) return own_directory(step.own());
  if (step.has_reserve()) return reserve(step.reserve());
  if (step.has_hold_entry()) return hold_entry(step.hold_entry());
  if (step.has_name_inode()) return name_inode(step.name_inode());
  if (step.has_set_quota()) return set_quota(step.set_quota());
  if (step.has_set_ceiling()) return set_ceiling(step.set_ceiling());
  if (step.has_mark_directory()) return mark_directory(step.mark_directory());
  forget_removal(state_, step.forget_removal());
  return {};
}

void StepRunner::describe(const Steps& steps, wire::Answer& answer) {
  for (const auto& step : steps) {
    auto ino = described_ino(step);
    if (ino == 0) continue;
    const auto* inode = state_.bare_inode(ino);
    if (!inode) continue;
    *answer.add_attrs() = inode->attr();
    if (!state_.settings().mirror() && changer(state_.records(), inode->attr())) answer.set_unsettled(true);
  }
  describe_places(answer);
  answer.set_delegated(has_delegated_);
  if (grant_) *answer.mutable_grant() = *grant_;
}

void StepRunner::describe_places(wire::Answer& answer) {
  for (auto& place : places_) *answer.add_places() = std::move(place);
}

Outcome StepRunner::check_directory(std::uint64_t dir) {
  TRY_VOID(check_present(dir));
  const auto& attr = state_.bare_inode(dir)->attr();
  if (attr.type() != wire::FILE_DIRECTORY) return refusal(Errc::not_directory, "the parent is not a directory");
  // Its restore from the trash may be acknowledged, and not yet finished in this arc.
  if (attr.nlink() == 0 && supports(state_.level(), feature::kChangeCounters)) TRY_VOID(check_unlocked(dir));
  if (attr.nlink() == 0) return refusal(Errc::not_found, "the directory was removed");
  return {};
}

// ---- Owners ----

Outcome StepRunner::check_owned(const google::protobuf::RepeatedPtrField<wire::Owned>& owned) {
  if (planted(Defect::former_owner_believed)) return {};
  for (const auto& one : owned) {
    const auto* inode = state_.bare_inode(one.ino());
    const bool still =
        inode && writer_ && inode->attr().writer() == *writer_ && inode->attr().written_as() == one.written_as();
    if (!still) return refusal(Errc::overtaken, "the mount no longer has the directory's delegation");
  }
  return {};
}

Outcome StepRunner::check_no_locks_in(std::uint64_t dir) {
  if (locks_ == Locks::own) return {};
  if (auto lock = inode_lock(state_.records(), dir)) return locked_by(lock->holder);
  if (auto holder = entry_lock_within(state_.records(), dir, 0, kNameHashMax)) return locked_by(*holder);
  return {};
}

std::int64_t StepRunner::sharing_time() const {
  return supports(state_.level(), feature::kRingTime) ? proposed_at_ : state_.now();
}

Outcome StepRunner::request_delegation(const wire::Own& step) {
  auto* inode = state_.bare_inode(step.dir());
  if (!inode || !may_be_delegated(inode->attr(), sharing_time()) ||
      is_named_by_other(*inode, origin_, sharing_time()) || inode->partitioned() ||
      inode->entries() > step.entries_max())
    return {};
  if (inode->attr().writer() != 0 && inode->attr().writer() != writer_) return {};
  if (auto unlocked = check_no_locks_in(step.dir()); !unlocked) return step.if_idle() ? Outcome() : unlocked;
  // Each delegation has a version of its own, so that a late EndWriting for an earlier one cannot end it.
  state_.changed(*inode);
  state_.set_writer(*inode, writer_.value_or(0));
  return {};
}

Outcome StepRunner::own_directory(const wire::Own& step) {
  if (writer_.value_or(0) == 0)
    return refusal(Errc::invalid, "malformed request: only a mount can get a directory's delegation");
  if (step.entries_max() > 0 && supports(state_.level(), feature::kAnyDelegation)) return request_delegation(step);
  TRY_VOID(check_directory(step.dir()));
  TRY_VOID(check_writer(step.dir()));
  TRY_VOID(check_no_locks_in(step.dir()));
  auto& inode = *state_.bare_inode(step.dir());
  if (inode.attr().version() != step.version() || (inode.entries() > 0 && !step.filled()) || inode.partitioned())
    return refusal(Errc::stale, "the directory has changed since the mount read it");
  state_.set_writer(inode, *writer_);
  return {};
}

Outcome StepRunner::reserve(const wire::Reserve& step) {
  if (writer_.value_or(0) == 0)
    return refusal(Errc::invalid, "malformed request: only a mount can get a file's delegation");
  TRY_VOID(check_named(step.ino()));
  TRY_VOID(check_writer(step.ino()));
  auto& inode = *state_.bare_inode(step.ino());
  // The session may still have to say that it has written the file: that must not end what begins here.
  if (inode.attr().writer() == *writer_ || supports(state_.level(), feature::kLockWithWriteDelegation))
    state_.changed(inode);
  state_.set_writer(inode, *writer_);
  return {};
}

// ---- Entries ----

Outcome StepRunner::check_name(std::uint64_t dir, std::string_view name) {
  if (name.size() > kNameBytesMax) return refusal(Errc::name_too_long, "the file name exceeds 255 bytes");
  if (!is_name(name)) return refusal(Errc::invalid, "the file name is not valid");
  if (locks_ == Locks::own) return {};
  if (auto holder = entry_lock(state_.records(), dir, name)) return locked_by(*holder);
  return {};
}

Outcome StepRunner::insert_entry(const wire::InsertEntry& step) {
  std::optional<PartitionRecord> partition;
  TRY_VOID(find_place(step.dir(), step.name(), partition));
  TRY_VOID(check_writer(step.dir()));
  TRY_VOID(check_name(step.dir(), step.name()));
  if (step.ino() == 0 || step.type() == wire::FILE_NONE || !wire::FileType_IsValid(step.type()))
    return refusal(Errc::invalid, "malformed request: the directory entry has no inode");
  if (locks_ == Locks::foreign) {
    auto lock = inode_lock(state_.records(), step.dir());
    if (lock && lock->removes) return locked_by(lock->holder);
  }
  Entry found;
  state_.entry(step.dir(), step.name(), found);
  if (found.ino != step.expected()) return found_instead(step.expected() == 0 ? Errc::exists : Errc::stale, found);
  // To replace an entry is also to remove the old one, which a directory that may only be appended to forbids.
  TRY_VOID(check_entry_flags(step.dir(), partition, step.expected() == 0 ? kFlagImmutable : kFlagsSticking));
  if (step.has_kept() && found.ino != 0) keep_name(state_, step.dir(), step.name(), found, step.kept());
  state_.put_entry(step.dir(), step.name(), {step.ino(), step.type()});
  directory_changed(step.dir(), std::move(partition), found.type, step.type());
  return {};
}

Outcome StepRunner::remove_entry(const wire::RemoveEntry& step) {
  std::optional<PartitionRecord> partition;
  TRY_VOID(find_place(step.dir(), step.name(), partition));
  TRY_VOID(check_writer(step.dir()));
  TRY_VOID(check_name(step.dir(), step.name()));
  Entry found;
  if (!state_.entry(step.dir(), step.name(), found)) return refusal(Errc::not_found, "no such entry");
  if (found.ino != step.expected()) return found_instead(Errc::stale, found);
  if (!step.repairs() || !supports(state_.level(), feature::kLinkRepairs))
    TRY_VOID(check_entry_flags(step.dir(), partition, kFlagsSticking));
  if (step.has_kept()) keep_name(state_, step.dir(), step.name(), found, step.kept());
  state_.erase_entry(step.dir(), step.name());
  directory_changed(step.dir(), std::move(partition), found.type, wire::FILE_NONE);
  return {};
}

Outcome StepRunner::hold_entry(const wire::HoldEntry& step) {
  if (locks_ == Locks::own) return {};
  TRY_VOID(check_name(step.dir(), step.name()));
  const auto hash = name_hash(step.name());
  if (auto holder = partition_lock(state_.records(), step.dir(), hash, hash)) return locked_by(*holder);
  Entry found;
  state_.entry(step.dir(), step.name(), found);
  return found.ino == step.expected() ? Outcome() : found_instead(Errc::stale, found);
}

Outcome StepRunner::take_dirmove() {
  if (state_.own_arc().number != 0)
    return refusal(Errc::invalid, "malformed request: the lock for moving directories is in another arc");
  if (locks_ == Locks::own) return {};
  if (auto holder = dirmove_lock(state_.records())) return locked_by(*holder);
  return {};
}

// ---- Quotas and snapshots ----

Outcome StepRunner::set_quota(const wire::SetQuota& step) {
  if (step.limit().bytes() < 0 || step.limit().files() < 0) return refusal(Errc::invalid, "a quota cannot be negative");
  TRY_VOID(check_directory(step.dir()));
  TRY_VOID(check_writer(step.dir()));
  auto& directory = *state_.bare_inode(step.dir());
  if (step.has_read_only() && supports(state_.level(), feature::kMirrors)) {
    directory.mutable_attr()->set_read_only(step.read_only());
    state_.changed(directory);
  } else {
    put_quota(state_, directory, step.limit());
  }
  return {};
}

Outcome StepRunner::set_ceiling(const wire::SetCeiling& step) {
  const auto& holds = step.holds();
  if (writer_.value_or(0) == 0 ||
      std::min({holds.bytes(), holds.files(), step.needs().bytes(), step.needs().files()}) < 0)
    return refusal(Errc::invalid, "malformed request: a share of a quota needs a mount, and cannot be negative");
  TRY_VOID(check_present(step.dir()));
  grant_ = grant_room(state_, *state_.bare_inode(step.dir()), *writer_, step);
  return {};
}

Outcome StepRunner::mark_directory(const wire::MarkDirectory& step) {
  TRY_VOID(check_directory(step.dir()));
  TRY_VOID(check_unlocked(step.dir()));
  auto& inode = *state_.bare_inode(step.dir());
  if (step.as_of() < inode.marked_as_of()) return {};
  TRY_VOID(check_writer(step.dir()));
  inode.set_marked_as_of(step.as_of());
  inode.mutable_attr()->set_has_snapshots(step.has_snapshots());
  state_.changed(inode);
  return {};
}

}  // namespace chordfs::tree
