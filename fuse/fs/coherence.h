#pragma once
// Coherence: what a program has done on any mount, every other program sees at its next call, as in one filesystem.
// This holds although each mount keeps much to itself: attributes, maps, the kernel's pages, bytes that are not
// committed. daemon/node/sessions/leases.h has the rules; this is a mount's part in them.
//
// - refresh() before contents are used: free while the inode is leased, or this mount is its writer.
// - A write may stay here while this mount is the file's writer and its lease holds (may_write_behind). Else it is
//   committed before it is acknowledged; a mount that does that twice becomes the writer.
// - When another mount asks for the file, the arc recalls the lease: what is unsent is committed, locks that were kept
//   here are handed over, the kernel's pages go, and then the arc is told. The arc waits while renewals report
//   progress.
// - The kernel's pages go at once if they were read without a lease, and otherwise when the lease runs out, also if no
//   other mount asks. The exception are programs and idle files that are only read: their pages outlast an outage, and
//   go only if the file turns out to have changed.
//
// Owner: FileSystem. Thread: the Runtime's. Errors: none of its own; what cannot be committed is tried again until the
// arc waits no longer.
// With a client that knows no leases (in tests) none of this happens. A program then sees what had been closed
// elsewhere when it opened the file (close-to-open).

#include <list>
#include <map>
#include <set>

#include "fuse/fs/data/quotas.h"
#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/locks/file_locks.h"

namespace chordfs::fs {

class Coherence final : public LeaseHolder {
 public:
  Coherence(Core& core, WriteBehind& writes, FileLocks& locks, Quotas& quotas)
      : core_(core), writes_(writes), locks_(locks), quotas_(quotas) {
    core_.client.lease(*this);
  }

  /// Until then no lease is given back: what an earlier process had not sent may not be known yet.
  void start();
  /// Call before the session ends: tells the arcs that this mount no longer writes the files that it has closed.
  awaitable<void> stop();

  /// Call before contents are used: afterwards what this mount knows of the open file is up to date.
  awaitable<Result<void>> refresh(std::shared_ptr<InodeState> inode);
  /// Whether what was read just now is leased, so that its pages are dropped before another mount changes it. Also true
  /// where nothing is leased at all: reading again would not help.
  bool is_leased(const InodeState& inode);
  /// Call when the kernel is given pages of the file, or keeps those that it has: notes the lease that covers them.
  /// False: not all of them are covered, so they are dropped soon.
  bool cover(InodeState& inode);
  /// No program here has the file open any more.
  void closed(const std::shared_ptr<InodeState>& inode);

  /// Writes back all dirty data and the journal, and makes them durable.
  awaitable<Result<void>> sync_all();
  /// Fails with read_only if the file is in a deleted volume, or its DrainState refuses the pages.
  awaitable<Result<void>> check_mapped_write(const InodeState& inode);

  bool recalled(Recall recall) override;
  awaitable<void> give_back(Recall recall) override;
  awaitable<Result<void>> drain() override;
  std::set<Recall> flushing() const override { return flushing_; }
  void rolled_back(const Rollback& rollback) override;
  bool has_locks(Ino ino) override;
  void locks_revoked(const wire::Revocations& revoked) override { core_.session.locks_revoked(revoked); }

 private:
  using Lease = std::pair<ArcNumber, std::uint64_t>;  ///< An arc, and the stamp of its lease.
  Lease lease_of(const InodeState& inode) { return {core_.client.arc_of_ino(inode.ino), inode.pages.lease()}; }
  /// The stamp of the lease that covers what this mount knows of the file; 0: there is none.
  std::uint64_t stamp_of(const InodeState& inode);
  void uncover(InodeState& inode);
  bool may_retain_pages(const InodeState& inode);
  /// The lease of the file's pages has run out. Returns true if they are retained, and drops them otherwise.
  bool lapse(InodeState& inode);
  /// Covers retained pages by a new lease, or drops them.
  awaitable<void> revalidate(std::vector<std::shared_ptr<InodeState>> retained);
  awaitable<void> watch();
  void update_flushing();
  /// What one recall waits for. Later changes are no progress, or a busy mount could hide a flush that is stuck.
  struct WriteBack {
    Recall recall;
    Journal::Position journal_end = 0, journal_left = 0;
    std::map<Ino, std::uint64_t> files = {};  ///< Each has its last change before the recall.
    Time advanced = Time::min();
  };
  bool makes_progress(WriteBack& flush, Time now);
  awaitable<void> give_back_inode(Ino ino, bool writing);
  /// Waits for the journal, and for RecallKind::all_dirty also for all files.
  awaitable<void> write_back(Recall recall);
  /// Returns false if the file's flush has stalled for so long that the leader waits no longer.
  awaitable<bool> await_flush(Ino ino, OneShot<bool> flushed);
  awaitable<void> drop_recalled(Ino ino, OneShot<bool> dropped);
  awaitable<void> flush_recalled(std::shared_ptr<InodeState> inode, std::shared_ptr<void> recall, OneShot<bool> flushed,
                                 OneShot<bool> handed_over);
  awaitable<void> commit_acknowledged(std::shared_ptr<InodeState> inode);
  /// Returns the write delegation of a contended file as soon as programs pause, so that its hold time is not wasted.
  awaitable<void> release_when_idle(std::shared_ptr<InodeState> inode);
  /// This mount is no longer the file's writer. Notes that the arc has to be told.
  void end_writing(InodeState& inode);
  void say_what_ended();
  awaitable<void> say_that_it_ended(wire::Transaction ends);

  Core& core_;
  WriteBehind& writes_;
  FileLocks& locks_;
  Quotas& quotas_;

  std::map<Lease, std::set<Ino>> covered_;                      ///< Files of which the kernel may have pages.
  std::multimap<Ino, std::shared_ptr<InodeState>> asked_back_;  ///< Recalled, and to be given back.
  std::map<ArcNumber, std::vector<wire::Step>> ended_;          ///< For arcs that are not told yet.
  std::set<Ino> watched_;                                       ///< release_when_idle() runs for these.
  TaskGroup saying_{core_.runtime()};                           ///< stop() waits for these; Core's tasks are cancelled.
  std::list<WriteBack> writing_back_;
  std::set<Recall> flushing_;
  bool started_ = false, stopping_ = false;
  Signal starts_;
};

}  // namespace chordfs::fs
