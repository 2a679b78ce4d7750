#pragma once
// Steps: what each kind of step checks and changes. One member function per kind; the meaning of each is written beside
// its message in proto/wire/tree.proto. A step checks everything before it changes anything, and sees the effects of
// the steps before it.
//
// Owner: one operation. Thread: the caller's.
// Errors, besides those that POSIX gives: `bad_handle` when the inode of a directory or of a file that is worked on is
// gone, `not_found` when the inode that is named, unnamed or moved is gone or has no name left, `stale`, `locked`.
// Limits: those of proto/wire/limits.h.

#include <optional>
#include <vector>

#include "proto/tree/names/partitions.h"
#include "proto/tree/records/locks.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/limits.h"

namespace chordfs::tree {

/// `foreign`: any lock that is met is another's, and refuses the step. `own`: the steps hold their own locks already.
enum class Locks { foreign, own };

/// The session that asks; 0: nobody. Nothing: a transaction of several parts does, and no block may be named: whether
/// it is would be undecided for a while, during which the session may be closed and the block deleted.
using Writer = std::optional<std::uint64_t>;

class StepRunner {
 public:
  StepRunner(State& state, Locks locks, Writer writer = {}) : state_(state), locks_(locks), writer_(writer) {}

  Outcome run(const Steps& steps, int steps_max = kStepsPerPartMax);
  /// Whether the session still owns these directories and inodes.
  Outcome check_owned(const google::protobuf::RepeatedPtrField<wire::Owned>& owned);
  /// The steps are replayed without their delegations, so each must find what it overwrites unchanged.
  void check_for_conflicts() { is_replay_ = true; }
  Outcome run(const wire::Step& step);

  /// The attributes, as they are now, of each inode that the steps name; and in which directories entries came or went.
  void describe(const Steps& steps, wire::Answer& answer);
  void describe_places(wire::Answer& answer);

 private:
  Outcome insert_entry(const wire::InsertEntry& step);
  Outcome remove_entry(const wire::RemoveEntry& step);
  Outcome own_directory(const wire::Own& step);
  Outcome request_delegation(const wire::Own& step);
  Outcome check_no_locks_in(std::uint64_t dir);
  Outcome reserve(const wire::Reserve& step);
  Outcome take_dirmove();
  Outcome replay(const wire::Step& step);
  Outcome dispatch(const wire::Step& step);
  /// The kinds of steps that the first level does not know.
  Outcome run_newer(const wire::Step& step);
  Outcome hold_entry(const wire::HoldEntry& step);
  Outcome set_quota(const wire::SetQuota& step);
  Outcome set_class(const wire::SetClass& step);
  Outcome set_ceiling(const wire::SetCeiling& step);
  Outcome mark_directory(const wire::MarkDirectory& step);
  Outcome check_directory(std::uint64_t dir);
  Outcome check_name(std::uint64_t dir, std::string_view name);
  /// `partition`: in which the name belongs; nothing: the directory is not partitioned.
  Outcome find_place(std::uint64_t dir, std::string_view name, std::optional<PartitionRecord>& partition);
  /// The directory has one entry of type `gone` less and one of type `come` more (FILE_NONE: none).
  void directory_changed(std::uint64_t dir, std::optional<PartitionRecord> partition, wire::FileType gone,
                         wire::FileType come);

  Outcome partition_directory(const wire::PartitionDirectory& step);
  Outcome split_partition(const wire::SplitPartition& step);
  Outcome take_partition(const wire::TakePartition& step);
  Outcome note_partition(const wire::NotePartition& step);
  Outcome remove_partition(const wire::RemovePartition& step);
  Outcome flag_partition(const wire::FlagPartition& step);
  /// Arcs with other partitions do not see the inode's flags, so the transaction must set theirs too.
  Outcome check_partition_flags(const wire::SetAttr& step);
  Outcome check_entry_flags(std::uint64_t dir, const std::optional<PartitionRecord>& partition,
                            std::uint32_t forbidden);
  Outcome check_partition(std::uint64_t dir, std::uint64_t from, std::uint64_t end);
  /// The transaction has a step for each of the inode's partitions.
  Outcome check_partitions(std::uint64_t ino, std::uint32_t covered);
  void count_links(std::uint64_t dir, PartitionRecord& partition, std::int64_t links);

  Outcome create_inode(const wire::CreateInode& step);
  Outcome link_inode(const wire::LinkInode& step);
  Outcome unlink_inode(const wire::UnlinkInode& step);
  Outcome moved_inode(const wire::MovedInode& step);
  Outcome name_inode(const wire::NameInode& step);
  Outcome revive(const wire::LinkInode& step);
  Outcome check_unlocked(std::uint64_t ino);
  Outcome check_named(std::uint64_t ino);
  Outcome check_removable(const wire::UnlinkInode& step);

  Outcome set_attr(const wire::SetAttr& step);
  Outcome commit(const wire::Commit& step);
  /// Runs a commit that has `sources` as a compaction of the present version.
  Outcome move_extents(wire::Step step);
  Outcome allocate(const wire::Allocate& step);
  Outcome clean(std::uint64_t ino);
  Outcome set_lock(const wire::SetLock& step);
  Outcome set_xattr(const wire::SetXattr& step);
  Outcome set_acl(wire::Inode& inode, const wire::SetXattr& step);
  Outcome remove_xattr(const wire::RemoveXattr& step);
  Outcome end_writing(const wire::EndWriting& step);
  Outcome accessed(const wire::Accessed& step);
  Outcome check_present(std::uint64_t ino);
  /// Refuses with `being_written` while another session holds the delegation that covers the inode.
  Outcome check_delegation(std::uint64_t ino);
  /// What another session has written and not committed comes first.
  Outcome check_writer(std::uint64_t ino);
  void wrote(wire::Inode& inode, bool goes_on);
  /// Refuses what any of these flags of the inode forbids. What is prepared goes on: only who comes after the flag.
  Outcome check_flags(std::uint64_t ino, std::uint32_t forbidden);
  Outcome check_settable(const wire::SetAttr& step);
  Outcome check_file(std::uint64_t ino);
  Outcome check_block(std::uint64_t ino, const std::string& block);
  Outcome check_data(const wire::Inode& inode, const wire::Commit& step);
  void truncate(wire::Inode& inode, std::uint64_t size);
  void make_hole(wire::Inode& inode, std::uint64_t from, std::uint64_t to);
  void write_inline(wire::Inode& inode, const wire::Commit& step);
  void write_extents(wire::Inode& inode, const wire::Commit& step, std::uint64_t size_before);
  /// Returns the time by which the name changes of different mounts are compared.
  std::int64_t sharing_time() const;

  State& state_;
  std::int64_t proposed_at_ = state_.now();  ///< By the leader's clock. A delegated step has its mount's time.
  Locks locks_;
  Writer writer_;
  bool is_replay_ = false, has_delegated_ = false;
  bool keeps_contents_ = false;  ///< The running step changes no byte of its file (feature::kChangeCounters).
  std::uint64_t origin_ = 0;     ///< The step that is running comes from this mount.
  std::vector<wire::Answer::Place> places_;  ///< Where entries came or went.
  std::optional<wire::Grant> grant_;
};

/// Attributes of one inode all together are capped, and each alone; access control lists are whole.
Outcome check_xattrs(const wire::Inode& inode, std::uint32_t level);
/// What the inode's attributes tell of its access control lists.
void note_xattrs(wire::Inode& inode);

}  // namespace chordfs::tree
