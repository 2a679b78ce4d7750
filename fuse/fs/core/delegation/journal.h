#pragma once
// The Journal holds the changes that programs have made under directory delegations, until the arcs have them.
//
// Changes are sent in the order in which they were made, one batch at a time, so the ring has a prefix of them whenever
// the mount dies. A batch takes as many changes as fit into one log entry. It leaves when none is in flight, or up to
// 25 ms later while programs keep adding to it. Two things break the order, because they would otherwise stop or lose
// unrelated work:
// - An arc without a majority is *stalled*. Changes of other arcs overtake its own.
// - A change that its arc refuses is lost with those that depend on it. The others are sent.
// If the delegations were revoked while the mount was cut off, the changes are replayed: the arc then refuses only
// those that conflict with another mount's.
//
// Owner: Core. Thread: the Runtime's.
// Errors: unavailable, if an arc that the caller needs is stalled at the timeout; its changes are still sent once it
// has a majority. Limits: programs wait while the Backlog is full, or the oldest change is older than kJournalAgeMax.
// The ArcScheduler then decides who goes on.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/core/delegation/arc_scheduler.h"
#include "fuse/fs/core/delegation/backlog.h"
#include "fuse/fs/core/delegation/pending_blocks.h"
#include "fuse/fs/core/writeback_errors.h"
#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class Journal {
 public:
  /// Positions count the changes of all arcs, from 1.
  using Position = std::uint64_t;
  using ArcSet = std::set<ArcNumber>;

  struct Hooks {
    std::function<void(const JournalLoss&)> lost;
    std::function<void(ArcNumber)> revoked = [](ArcNumber) {};  ///< A delegation in the arc has turned out to be gone.
    std::function<void()> no_room;                              ///< The nodes' disks are nearly full.
    std::function<void()> last_call = [] {};  ///< A batch is about to leave, and takes along what is added now.
    std::function<void(Ino)> blocks_failed = [](Ino) {};  ///< The file's commit is sent without its PendingBlocks.
  };
  Journal(Client& client, TaskGroup& tasks, Memos& memos, Hooks hooks)
      : client_(client), tasks_(tasks), memos_(memos), hooks_(std::move(hooks)) {}

  /// Takes over the journal of an earlier process, and begins to send it.
  void inherit();
  bool has_inherited() const;
  bool is_inherited(Position position) const { return position <= inherited_end_; }
  Position end() const { return end_; }

  /// Adds a transaction of one part. What `with_it` does to memos is atomic with the change. If the change
  /// `is_awaited`, its program waits in committed(), so a refusal of it loses nothing.
  Position add(wire::Transaction change, const std::function<void()>& with_it = {},
               std::shared_ptr<PendingBlocks> pending = nullptr, bool is_awaited = false);
  /// Takes an awaited change back, unless its arc has it already. Returns until when a request with it is live.
  Time withdraw(ArcNumber arc, Position position);
  /// No batch leaves before this time, which must be less than kJournalAgeMax away.
  void hold_until(Time time) { held_until_ = std::max(held_until_, time); }

  /// Returns the position up to which no change of this arc is left.
  Position sent(ArcNumber arc) const;
  /// Returns the position of the last change of this inode, or a later one.
  Position last_about(Ino ino) const;
  bool is_dirty(Ino ino) const { return last_about(ino) > sent(client_.arc_of_ino(ino)); }
  /// Returns true if a commit of this file may name blocks that no node has yet.
  bool has_pending_blocks(Ino ino) const;
  /// Returns the lowest number of a block that a queued commit names, or the largest number if there is none.
  std::uint64_t lowest_block() const;
  /// Returns how many changes are left that a program would miss.
  std::size_t dirty_changes() const;
  ArcSet dirty_arcs() const;
  /// Returns the directories under whose delegations the queued changes were made.
  std::set<Ino> dirty_directories() const;

  /// Returns when all earlier changes are sent or lost, except for those of stalled arcs that are not `needed`.
  awaitable<Result<void>> flush(ArcSet needed);
  /// Returns when this arc has its earlier changes, or is held up.
  awaitable<Result<void>> flush_for_read(ArcNumber arc);
  /// Returns true if the arc has taken no changes for a while, and lacks only access times and returned delegations.
  bool is_held_up(ArcNumber arc) const;
  /// Waits for the change that was just added, and returns the error with which it was lost.
  awaitable<Result<void>> committed(ArcNumber arc, Position position);
  /// Returns when all changes of the earlier process are sent or lost.
  awaitable<Result<void>> flush_inherited();
  /// The arc has lost changes that it had acknowledged. Its changes that are still here build on them, and are lost
  /// too.
  void roll_back(const Rollback& rollback);
  /// Reports all that is left as lost, because the mount is about to end.
  void give_up(const Error& error);
  awaitable<Result<void>> wait_for_room(ArcNumber arc);

 private:
  static constexpr const char* kSenderTask = "send the journal";

  /// A batch remembers this of each change in it, so that it can be taken apart when it is refused.
  struct Member {
    int steps = 0;
    google::protobuf::RepeatedPtrField<wire::Owned> owned;
    Position position = 0;
    std::size_t bytes = 0;
    bool is_awaited = false;
  };
  /// This is one change, or a batch of them.
  struct Change {
    wire::Transaction transaction;
    std::size_t bytes = 0;
    Time since{};
    Position position = 0;  ///< A batch has the position of its last member.
    std::uint64_t seq = 0;  ///< If this is not 0, the change was sent under this number and has no answer.
    std::vector<Member> members;
    Memo memo;
    std::shared_ptr<PendingBlocks> pending = nullptr;
    bool is_awaited = false;  ///< In a batch, this holds for any member.
    bool has_withdrawn_steps = false;
    int splits_followed = 0;

    Position first() const { return members.empty() ? position : members.front().position; }
  };
  /// A queue exists while its arc has changes or a request in flight.
  struct Queue {
    std::deque<Change> changes;
    std::size_t bytes = 0;
    bool sending = false;
    bool stalled = false;
    Attempts attempts;           ///< Those of the first change.
    std::uint64_t timeouts = 0;  ///< The first change has found no majority so often.
    Position singly_until = 0;   ///< Changes up to here were in a refused batch, and are sent one by one.
    Position lost_until = 0;     ///< Changes up to here build on a rollback, and must not be sent.

    bool begins_with_lost() const { return !changes.empty() && changes.front().first() <= lost_until; }
  };

  // These are in journal.cc.
  /// A condition that time alone can fulfil needs `poll`.
  awaitable<Result<void>> wait_until(const ArcSet& needed, std::function<bool()> done,
                                     std::optional<Duration> poll = {});
  /// Returns false if the arc has got neither its turn nor room by then.
  awaitable<Result<bool>> wait_in_line(ArcNumber arc, Time until);
  bool is_flushed(const ArcSet& needed, Position position) const;
  bool is_full(ArcNumber arc) const;
  bool is_stalled(ArcNumber arc) const { return queues_.contains(arc) && queues_.at(arc).stalled; }
  void write_memo(Change& change);
  void note(const wire::Part& change);
  void check_invariants(ArcNumber arc) const;

  // These are in journal_sending.cc.
  /// Returns the position of the oldest change that this arc's changes must not overtake.
  Position barrier_for(ArcNumber arc) const;
  void dispatch();
  awaitable<void> let_batch_fill(ArcNumber arc);
  awaitable<void> send(ArcNumber arc);
  /// Returns false while the change still waits for its blocks.
  bool settle_blocks(Queue& queue, Change& change);
  void batch_first(Queue& queue, Position barrier);
  awaitable<Result<wire::Answer>> send_first(Queue& queue);
  /// The first change has a name that a split has moved to another arc. Returns false if it cannot be replayed there.
  awaitable<bool> follow_split(Queue& queue);
  void stall(Queue& queue);
  void replay_first(ArcNumber arc);
  void split_first(Queue& queue);
  void lose_first(ArcNumber arc, const Error& error);
  void lose_all(ArcNumber arc, const Error& error);
  void lose_rolled_back(ArcNumber arc);
  void note_lost(const Change& change, JournalLoss& loss);

  Client& client_;
  TaskGroup& tasks_;
  Memos& memos_;
  const Hooks hooks_;
  Partitions partitions_{client_};  ///< Of the directories that were split before a replay.
  std::map<ArcNumber, Queue> queues_;
  Backlog backlog_;  ///< It leaves out stalled arcs.
  ArcScheduler scheduler_{client_.runtime(), backlog_, [this](ArcNumber arc) { return is_stalled(arc); }};
  Position end_ = 0, inherited_end_ = 0;
  std::unordered_map<Ino, Position> about_;  ///< Each inode has the position of its last change here.
  Position about_from_ = 0;                  ///< Inodes that are missing there have this one.
  Time held_until_{};
  int waiting_ = 0;
  Signal progress_;
  Signal awaited_;  ///< A caller has begun to wait for the journal.
  Time last_batch_at_ = Time::min();

  std::map<Position, Error> lost_changes_;  ///< These stay while a caller of committed() may ask for them.
};

}  // namespace chordfs::fs
