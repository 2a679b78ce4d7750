#pragma once
// Delegations uses and returns directory delegations, as NFSv4 has them; its DelegationAcquirer requests them. While
// this mount holds one, it applies changes of the directory to its own copy of the records (cache/delegated_records.h),
// and the Journal writes them back.
//
// It returns a delegation when the arc recalls it, when a transaction on the directory needs an inode that no
// delegation covers, or after kReturnAfter without use.
//
// Owner: Core. Thread: the Runtime's. Errors: those of Client and Journal.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/cache/answers.h"
#include "fuse/fs/cache/delegated_records.h"
#include "fuse/fs/cache/kernel_cache.h"
#include "fuse/fs/core/abandoned_calls.h"
#include "fuse/fs/core/delegation/acquirer.h"
#include "fuse/fs/core/delegation/journal.h"
#include "fuse/fs/core/delegation/policy.h"
#include "fuse/fs/core/mount_session.h"

namespace chordfs::fs {

/// An idle delegation would make other mounts wait for a machine that may have gone to sleep.
inline constexpr Duration kReturnAfter = 10s;

class Delegations {
 public:
  /// All of these outlive the Delegations.
  struct Parts {
    Client& client;
    TaskGroup& tasks;
    Memos& memos;
    Outcomes& outcomes;
    DelegatedRecords& records;
    Answers& answers;
    KernelCache& kernel_cache;
    InodeTable& inodes;
    DirtyData& dirty;
    WritebackErrors& errors;
    AbandonedCalls& abandoned;
    MountSession& session;
    MetadataStore& metadata;
  };
  explicit Delegations(const Parts& parts);

  DelegationAcquirer& acquirer() { return acquirer_; }
  bool is_enabled() const { return acquirer_.is_enabled(); }
  /// Begins to return idle delegations.
  void start();
  /// Takes over the journal of a crashed process. That process's delegations are not taken over.
  void resume();
  /// Drops all delegations without telling the arcs, because the session has expired.
  void forget_all();

  bool holds(Ino dir) const { return records_.holds(dir); }
  std::optional<std::uint64_t> base_version(Ino ino) const { return records_.base_version(ino); }
  /// Returns true if a commit of this file would be applied locally.
  bool covers_contents(Ino file) const { return records_.has_contents(file) && records_.is_leased(file); }
  bool lacks_inline_data(Ino file) const { return records_.lacks_inline_data(file); }
  /// Another mount needs this inode. Returns true if the journal must be flushed before the recall is answered.
  bool recall(Ino ino);
  /// The last handle of the inode was closed.
  void note_closed(Ino ino) { records_.note_closed(ino); }

  // ---- The journal ----

  const Journal& journal() const { return journal_; }
  /// The function runs before each batch leaves, and may add changes to it.
  void before_each_batch(std::function<void()> call) { before_batch_ = std::move(call); }
  /// Returns when the arcs have all acknowledged changes. An arc without a majority is waited for only if it is
  /// `needed`. Lost changes are no error here, because their programs learn of them at fsync(2).
  awaitable<Result<void>> flush(Ino needed) { return journal_.flush({client_.arc_of_ino(needed)}); }
  awaitable<Result<void>> flush() { return journal_.flush({}); }
  awaitable<Result<void>> flush_for_read(ArcNumber arc) { return journal_.flush_for_read(arc); }
  /// Call this before reading the file's blocks. Afterwards the nodes have all that its map names.
  awaitable<Result<void>> flush_pending_blocks(Ino file);
  std::uint64_t lowest_block_in_journal() const { return journal_.lowest_block(); }
  /// Reports the changes that a power cut has taken, and drops the delegations and later changes that build on them.
  void roll_back(const Rollback& rollback) { journal_.roll_back(rollback); }
  /// Returns the delegations in the arc, and drops their cached records.
  void release_arc(ArcNumber arc) { release(records_.drop_arc(arc)); }
  /// From now on changes of the file go to its arc. Its directory stays delegated.
  void release_file(Ino file) { release(records_.drop(file)); }
  /// Flushes, and also waits for arcs without a majority.
  awaitable<Result<void>> flush_all() { return journal_.flush(journal_.dirty_arcs()); }
  /// Waits until the arcs have the changes of the crashed process, and fails if any was lost. If that
  /// process had made `call` wait for its change, the change is withdrawn when the call ends without it.
  awaitable<Result<void>> inherited_committed(CallNumber call = 0);
  /// Returns all delegations and flushes the journal, before the session ends. An error says what is left.
  awaitable<Result<void>> flush_for_unmount(Time until);

  // ---- For the MetadataStore ----

  /// Returns false if prepare() has nothing to do.
  bool is_in_use() const { return is_enabled() || has_forgotten_; }
  /// Acquires the delegations that would let the transaction be applied locally, and ends those that would block it.
  awaitable<void> prepare(const wire::Transaction& transaction) {
    if (is_enabled()) co_await acquirer_.acquire_for(transaction);
    if (has_forgotten_) co_await end_forgotten(transaction);
  }
  /// Applies the transaction locally if delegations cover all of it. Otherwise this returns the delegations that it
  /// touches, flushes the journal and returns nothing; the caller then sends it to the arcs.
  awaitable<std::optional<Result<wire::Answer>>> apply(const wire::Transaction& transaction, Purpose purpose,
                                                       DelegationAcquirer::ArcChange& change);
  /// Call this with the arcs' answer to a transaction that was not applied locally.
  void note_answer(const wire::Transaction& transaction, const Result<wire::Answer>& answer);
  /// Answers the query from the local records. Returns nothing if no delegation covers it.
  awaitable<std::optional<Result<wire::QueryAnswer>>> answer(const wire::Query& query);
  /// Returns true if an arc's answer shows an inode that the journal has changed after the position `sent`.
  bool tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const;

 private:
  awaitable<std::optional<Result<wire::Answer>>> apply_locally(const wire::Transaction& wanted, Purpose purpose);
  /// Waits until the arc has the change, and withdraws it if its program stops waiting first.
  awaitable<Result<void>> committed(const wire::Part& change, Journal::Position position, const Purpose& purpose);
  /// Asks the arc whether this mount still holds its delegations there. If not, they are dropped, with the error
  /// `overtaken`.
  awaitable<Result<void>> confirm(ArcNumber arc);
  /// Does the same for the one directory that covers the inode, with a read instead of a log entry.
  awaitable<Result<void>> confirm_by_read(Ino ino);
  /// Confirms the delegations in this arc if its lease had run out and another was granted since.
  awaitable<void> revalidate(ArcNumber arc);
  void revalidate_later(ArcNumber arc);
  /// Drops the records that the transaction touches, and flushes.
  awaitable<Result<void>> release_touched(const wire::Transaction& transaction);
  /// Returns the delegations, and invalidates what was cached under them.
  void release(DelegatedRecords::Dropped dropped);
  /// Does the same, and makes the policy more reluctant about those that have not paid off.
  void release_early(DelegatedRecords::Dropped dropped);
  void invalidate(Ino ino);
  void release_excess();
  awaitable<void> return_idle();
  /// Returns all delegations and takes none for a while, so that programs get ENOSPC at once when disks are nearly
  /// full.
  void suspend();
  /// A transaction over several arcs cannot change a delegated directory, not even for the holder. So this ends the
  /// delegations that the arcs still record for this session and that this process has dropped.
  awaitable<void> end_forgotten(const wire::Transaction& transaction);
  void handle_loss(const JournalLoss& loss);

  Client& client_;
  Memos& memos_;
  Outcomes& outcomes_;
  TaskGroup& tasks_;
  DelegatedRecords& records_;
  Answers& answers_;
  KernelCache& kernel_cache_;
  InodeTable& inodes_;
  DirtyData& dirty_;
  WritebackErrors& errors_;
  AbandonedCalls& abandoned_;
  MountSession& session_;
  MetadataStore& metadata_;

  bool has_forgotten_ = false;  ///< Arcs may record delegations of this session that this process does not know.
  Time kernel_caches_until_{};  ///< Until then the kernel may cache a file that was dropped without its directory.
  DelegationPolicy policy_;
  std::map<ArcNumber, Semaphore> revalidating_;
  std::set<ArcNumber> revalidating_later_;
  std::function<void()> before_batch_ = [] {};
  Journal journal_;
  DelegationAcquirer acquirer_;
};

}  // namespace chordfs::fs
