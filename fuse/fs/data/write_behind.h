#pragma once
// WriteBehind: takes what programs write, stores it as blocks in the background, and commits it to the inodes: on
// flush, and by itself once it is kCommitAge old or CacheSizes::commit_bytes much.
//
// Owner: FileSystem. Thread: the Runtime's. Commits of one inode are one after the other.
// Errors: a failure in the background is kept in the inode and reported once by each of its handles; the data stays
// and is tried again by the next commit, unless it can never be stored (the file is gone, the session lost).
// No arc gets an extent before its block is durable; never names a block again after an outcome was unknown.
// Limits: CacheSizes::dirty_bytes of unsent data and its memos, then writers wait up to kRoomWaitMax or the timeout;
// less on a slow link (UploadWindow); CacheSizes::puts large blocks on their way, or more small ones. Each storage
// class has its own queue of blocks and its own share of the dirty data, so slow or full disks hold up only their
// writers.

#include <functional>
#include <map>
#include <memory>

#include "fuse/fs/core/core.h"
#include "fuse/fs/core/inode/open_file.h"
#include "fuse/fs/data/commit_plan.h"
#include "fuse/fs/data/compactor.h"
#include "fuse/fs/data/put_plug.h"
#include "fuse/fs/data/upload_window.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

inline constexpr Duration kCommitAge = 1s;
inline constexpr Duration kRoomWaitMax = 10s;
static_assert(kSlowLinkRememberedFor <= kRoomWaitMax, "an outdated upload rate fails no write");
/// How long a commit waits for the next part of what one write(2) appends; the kernel sends it as soon as it has the
/// answer to the last one. An arc's leader must wait longer than this for a mount that gives a lease back.
inline constexpr Duration kRestWaitMax = 2s;
/// The wait is shorter if no further part may come, or if it needs the commit to make room.
inline constexpr Duration kDoubtfulRestWaitMax = 200ms;
/// A put takes a place for each kPutPlaceBytes, but no more than a large block does.
inline constexpr std::size_t kPutPlaceBytes = 64U << 10, kPlacesPerLargePut = 8;
/// Under a delegation a close does not wait for blocks of up to this size together.
TUNABLE(std::size_t, kPendingBytesMax, 1U << 20, 8192);
/// Later changes wait in the journal for such blocks, but no longer than this unless the link is slow.
inline constexpr Duration kPendingWaitMax = 500ms;
/// One log entry holds up its whole arc: 10 µs for an extent.
TUNABLE(std::size_t, kExtentsPerCommit, 1000, 2);

class WriteBehind {
 public:
  explicit WriteBehind(Core& core) : core_(core) {}
  WriteBehind(const WriteBehind&) = delete;
  WriteBehind& operator=(const WriteBehind&) = delete;
  ~WriteBehind();

  /// Begins the background work.
  void start();

  /// A write from a mapping fails only if its bytes were not taken.
  awaitable<Result<void>> write(std::shared_ptr<OpenFile> file, std::uint64_t offset, Bytes bytes, CallNumber call,
                                Source source, const PageChanges* changes = nullptr);
  /// The same at the end that the file has when this is committed. `expected`: where the kernel put its pages. `rest`:
  /// how many bytes of the same write(2) are still to come. Commits wait for them, for up to kRestWaitMax after each
  /// part, so that what one call appends stands together. More than CacheSizes::dirty_bytes does not stay together.
  awaitable<Result<void>> append(std::shared_ptr<OpenFile> file, std::uint64_t expected, Bytes bytes,
                                 std::uint64_t rest, CallNumber call, Source source);
  /// Ends a call whose bytes an earlier process has taken.
  awaitable<Result<void>> end_repeated_write(std::shared_ptr<InodeState> inode, CallNumber call, Source source);
  /// Does write() or append() if that needs no waiting and cannot fail. Otherwise it does nothing and returns false.
  bool try_write(const OpenFile& file, std::uint64_t offset, const Bytes& bytes, Placing placing, CallNumber call);
  /// Does again what the file's memos say that an earlier process took. Programs were told of all but the `waiting`
  /// calls.
  void take_again(const std::shared_ptr<InodeState>& inode, const std::set<CallNumber>& waiting);
  /// Sets attributes without asking the arc, if this mount is the file's writer; the next commit takes them along. That
  /// is for programs that copy files, and set attributes between the last write and the close. False: nothing was set,
  /// and the arc has to be asked.
  bool set(const std::shared_ptr<InodeState>& inode, const wire::SetAttr& attributes);
  /// Commits the attributes that set() has kept here. Call before a change in the arc that depends on them.
  awaitable<Result<void>> settle(Ino ino);
  /// What the program is expected to do next: if it goes on writing, this mount may become, or stays, the file's
  /// writer. `recall` is like `done`, but commits nothing unless some of it was acknowledged.
  enum class After { goes_on, done, recall };
  /// An unlock that may share a log entry with the last dirty data.
  struct Unlock {
    wire::SetLock step;
    bool is_done = false;
  };
  /// Everything written before this call is committed when it returns.
  awaitable<Result<void>> commit(std::shared_ptr<InodeState> inode, After after = After::goes_on,
                                 Unlock* unlock = nullptr);
  /// The same for these files, or for all; and the arcs have the journal, too. What is lost for good does not count.
  awaitable<Result<void>> send_all(const std::set<Ino>* files = nullptr);
  /// Does the same, but leaves out the files of a storage class that is full or does not answer. Returns how many dirty
  /// bytes each of these has.
  using StuckFiles = std::map<Ino, std::uint64_t>;
  awaitable<Result<StuckFiles>> send_unless_stuck(const std::set<Ino>* files = nullptr);
  /// Returns the failure that a write has to report.
  Result<void> take_error(OpenFile& file);
  /// Has the arcs delete blocks that were stored and that no commit will name. Call when no program here has the file
  /// open.
  void drop_unnamed(std::shared_ptr<Upload::Blocks> blocks);
  /// `call` hears of each commit after which this mount has the write delegation of a file that others want.
  void on_contended(std::function<void(std::shared_ptr<InodeState>)> call) { on_contended_ = std::move(call); }
  bool makes_progress(const InodeState& inode, Time now) const;
  /// The journal last waited for blocks on a slow link then.
  Time pending_moved_at() const { return pending_moved_at_; }
  Compactor& compactor() { return compactor_; }

 private:
  enum class Progress { made, plan_again };
  /// The blocks of one storage class that are on their way or wait for a place.
  struct UploadQueue {
    explicit UploadQueue(std::size_t all_places) : places(all_places) {}

    Semaphore places;
    UploadWindow window;
    std::size_t under_way = 0;
    std::size_t places_wanted = 0;   ///< They take so many places together.
    Time progress_at = Time::min();  ///< A block was stored or moving then, or the trash was making room for one.
    Time busy_since{};               ///< The queue has not been empty since then.
    bool has_failed = false;         ///< The last block was not stored,
    bool disks_full = false;         ///< and this was the reason.
    std::multimap<Time, Ino> waiting_pages;  ///< Writes from mappings that wait for room, by their arrival.
  };
  UploadQueue& queue_of(ClassNumber number) const;
  UploadQueue& queue_of(const InodeState& inode) const { return queue_of(class_of(inode.attr)); }
  /// Returns when the blocks that a writer of this file may have to wait for last made progress.
  Time progress_for(const InodeState& inode) const;
  /// Returns how many bytes of dirty data and memos the file's class may have. A class leaves a third of what the
  /// others do not use, like the dynamic thresholds of shared buffers in switches.
  std::uint64_t dirty_limit_for(const InodeState& inode) const;
  bool is_cache_full() const;
  bool is_stuck(const InodeState& inode) const;
  /// What one call has written.
  struct Taken {
    std::uint64_t first_change = 0, offset = 0;
    std::size_t bytes = 0;
    Source source = Source::call;
  };

  /// Appended and other bytes are never unsent together: commits what there is, if it is of the other kind.
  awaitable<Result<void>> make_uniform(std::shared_ptr<InodeState> inode, bool appending);
  /// Tries to get the file's write delegation without a commit.
  awaitable<void> become_writer(std::shared_ptr<InodeState> inode);
  bool full(const InodeState& inode) const;
  bool needs_commit(const InodeState& inode, Time now) const;
  awaitable<Result<void>> wait_for_room(const InodeState& inode, Source source);
  void take(const std::shared_ptr<InodeState>& inode, std::uint64_t offset, const Bytes& bytes, CallNumber call);
  void take_changes(const std::shared_ptr<InodeState>& inode, std::uint64_t offset, const Bytes& pages,
                    const PageChanges& changes, CallNumber call);
  memo::Head head_of(const InodeState& inode, std::int64_t at) const;
  /// Call when more is unsent: counts it, and sees to it that a commit follows.
  void taken(const std::shared_ptr<InodeState>& inode);
  /// Leaves what was just written unsent if this mount is the file's writer, and commits it otherwise.
  awaitable<Result<void>> keep_or_commit(std::shared_ptr<InodeState> inode, Source source);
  /// Returns the offset at which the bytes seem to lie.
  Result<std::uint64_t> take_append(const OpenFile& file, std::uint64_t expected, const Bytes& bytes,
                                    std::uint64_t rest, CallNumber call);
  void keep(InodeState& inode);
  bool may_keep(const InodeState& inode, Source source);
  awaitable<Result<void>> end_mapped_write(std::shared_ptr<InodeState> inode);

  // Writes that wait (write_through.cc).
  /// A write that is committed at once must not mix with cached data, or it could not be dropped if that fails.
  awaitable<Result<void>> commit_earlier_calls(std::shared_ptr<InodeState> inode, Source source);
  /// Ends a call. If the commit of its bytes fails, they are dropped: they must not overwrite what others write later,
  /// and a program that repeats a failed append must not find it twice.
  awaitable<Result<void>> end_write(std::shared_ptr<InodeState> inode, Taken taken, CallNumber call);
  awaitable<Result<void>> write_through(std::shared_ptr<InodeState> inode, WaitingWrites::Write taken);
  /// Makes the write fail unless it is committed. A commit may be in flight.
  void withdraw(InodeState& inode, WaitingWrites::Write& write, const Error& why);

  // Blocks (write_behind.cc).
  void store(const std::shared_ptr<InodeState>& inode, const std::shared_ptr<Upload>& upload, bool may_wait = false);
  /// Returns true if the bytes of large blocks are joined and checksummed off the event loop.
  bool has_io_threads() const;
  awaitable<Result<void>> put(const InodeState& inode, Upload& upload);
  awaitable<void> store_block(std::shared_ptr<InodeState> inode, std::shared_ptr<Upload> upload, bool may_wait);
  /// Gives up once no block at all was stored for the mount's timeout, counted from `since` at the earliest.
  awaitable<Result<void>> stored(std::shared_ptr<InodeState> inode, std::vector<std::shared_ptr<Upload>> uploads,
                                 Time since);
  /// Begins to store the blocks, and returns null if the caller has to wait for them.
  std::shared_ptr<PendingBlocks> store_behind(const std::shared_ptr<InodeState>& inode,
                                              const std::vector<std::shared_ptr<Upload>>& uploads);
  awaitable<void> watch_pending(std::shared_ptr<InodeState> inode, std::vector<std::shared_ptr<Upload>> uploads,
                                std::shared_ptr<PendingBlocks> pending);
  awaitable<void> abandon_pending(std::shared_ptr<InodeState> inode, std::vector<std::shared_ptr<Upload>> uploads);
  awaitable<void> drop(std::shared_ptr<Upload::Blocks> blocks);

  // In the background (write_behind.cc).
  awaitable<void> run();
  void note_slow_uploads();
  void commit_due(ClassSet hurried);
  void commit_later(const std::shared_ptr<InodeState>& inode);
  awaitable<void> commit_in_background(std::shared_ptr<InodeState> inode);

  // Commits (commit.cc).
  struct Goal {
    std::uint64_t sealed = 0;   ///< What was sealed up to this number is to be committed.
    std::uint64_t written = 0;  ///< That covers the file's memos up to this number.
    After after = After::goes_on;
    std::uint64_t epoch = 0;
    Unlock* unlock = nullptr;
    Time since{};                                ///< The caller has waited since then.
    std::uint64_t withdrawals = 0, dropped = 0;  ///< The inode had these counts when the commit was planned.
  };
  /// Returns false once the caller has waited for the mount's timeout.
  awaitable<bool> keeps_waiting(Ino ino, Time since);
  /// Repeats a commit that finds the ring unavailable, and moves `begun` past the failures that it has outlasted.
  awaitable<Result<void>> commit_until_timeout(std::shared_ptr<InodeState> inode, Goal goal, Failures::Mark& begun);
  awaitable<void> commit_and_tell(std::shared_ptr<InodeState> inode, OneShot<Result<void>> done);
  awaitable<Result<void>> commit_unless_stuck(std::shared_ptr<InodeState> inode, StuckFiles& stuck);
  /// `stuck` is null if every class is waited for.
  awaitable<Result<void>> send_files(const std::set<Ino>* files, StuckFiles* stuck);
  awaitable<Result<void>> commit_up_to(std::shared_ptr<InodeState> inode, Goal goal);
  /// `packs`: if the file has many loose extents, they are packed into a block.
  awaitable<Result<Progress>> commit_extents(std::shared_ptr<InodeState> inode, Pieces pieces, bool packs, Goal goal);
  awaitable<Result<LooseCopy>> copy_loose(std::shared_ptr<InodeState> inode);
  awaitable<Result<Progress>> send(std::shared_ptr<InodeState> inode, wire::Commit commit, Pieces pieces, Goal goal,
                                   std::shared_ptr<PendingBlocks> pending = nullptr);

  Core& core_;
  Compactor compactor_{core_};
  std::function<void(std::shared_ptr<InodeState>)> on_contended_;
  mutable std::map<ClassNumber, UploadQueue> queues_;  ///< Each is made at its first use.
  PutPlug plug_;
  Ino last_pending_ = 0;  ///< This file was the last whose close did not wait for its blocks.
  std::uint64_t slow_upload_waits_ = 0;
  Time slow_since_ = Time::max();  ///< Uploads have been slow since then, and no block was stored.
  Time moving_at_ = Time::min(), pending_moved_at_ = Time::min();
  Time closes_wait_until_{};  ///< Pending blocks have failed lately.
  Signal unsent_;             ///< There is something to watch over.
  Signal hurry_;              ///< A writer waits for room,
  ClassSet hurried_;          ///< which commits of these classes would make.
};

}  // namespace chordfs::fs
