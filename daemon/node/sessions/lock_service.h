#pragma once
// LockService: programs that wait for locks of files, at the leaders of the files' arcs; and, at those of their
// sessions' arcs, what they wait for (to find deadlocks). The locks themselves are records
// (proto/tree/lifetime/file_locks.h). A blocking request waits here for up to kQueuedMax before it is proposed. After
// that the mount polls (AwaitLock), so that a signal or a deadlock can end the wait.
//
// Owner: TreeService. Thread: the Runtime's. Errors: not_owner.

#include <functional>
#include <map>
#include <memory>

#include "daemon/arc/arcs.h"
#include "daemon/node/sessions/lock_queue.h"

namespace chordfs {

class LockService {
 public:
  /// Less than a client's patience, so that it hears of us and not silence.
  static constexpr Duration kPollMax = 500ms;
  static constexpr Duration kQueuedMax = 100ms;

  /// A Ticket removes a waiter from the lock's queue when it is destroyed.
  class Ticket {
   public:
    Ticket(LockService& owner, ArcNumber arc, std::uint64_t ino, Session session, std::uint64_t waiter)
        : owner_(owner), arc_(arc), ino_(ino), session_(session), waiter_(waiter) {}
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    ~Ticket() { owner_.leave(arc_, ino_, session_, waiter_); }

   private:
    LockService& owner_;
    ArcNumber arc_;
    std::uint64_t ino_;
    Session session_;
    std::uint64_t waiter_;
  };

  LockService(Runtime& runtime, Arcs& arcs) : runtime_(runtime), arcs_(arcs) {}

  /// Hears of each lock that is in somebody's way.
  using InTheWay = std::function<void(const wire::FileLock&)>;
  /// Answers without locks as soon as it is this waiter's turn. It keeps its place in the queue afterwards.
  awaitable<Result<wire::QueryAnswer>> await_lock(ArcNumber arc, wire::AwaitLock wanted, InTheWay in_the_way,
                                                  Duration within = kPollMax,
                                                  Arcs::Confirmed confirmed = Arcs::Confirmed::now);
  awaitable<Result<wire::QueryAnswer>> tell_wait(ArcNumber arc, wire::TellWait told);
  awaitable<Result<wire::QueryAnswer>> waits_of(ArcNumber arc, wire::WaitsOf whose);

  /// Somebody who is ready to wait does not pass by those who wait already.
  void put_in_line(ArcNumber arc, Session session, wire::Part& part);
  /// A part of one arc was applied: who waits for what it unlocks looks again.
  void applied(ArcNumber arc, Session session, const wire::Part& part);
  /// The session's locks in this arc are gone.
  void ended(ArcNumber arc, Session session);
  /// Locks on the file were revoked, so its waiters look again.
  void released(ArcNumber arc, std::uint64_t ino);
  /// Forgets those who have gone. Call now and then.
  void expire();
  /// This node began to lead the arc.
  void drop(ArcNumber arc) { here_.erase(arc); }

 private:
  struct Watched {
    std::uint64_t changes = 0;
    Signal changed;
    int watchers = 0;
  };
  struct Here {
    LockQueue queue;
    LockWaits waits;
    std::map<std::uint64_t, std::shared_ptr<Watched>> inodes;  ///< Those that somebody waits at.
  };
  class Watch;

  void leave(ArcNumber arc, std::uint64_t ino, Session session, std::uint64_t waiter);
  static void changed(Here& here, std::uint64_t ino);
  /// Nothing: it is free for him. Otherwise what is in the way, and until when to wait for a change at most.
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, const wire::AwaitLock& wanted, Arcs::Confirmed confirmed);

  Runtime& runtime_;
  Arcs& arcs_;
  std::map<ArcNumber, std::shared_ptr<Here>> here_;
};

}  // namespace chordfs
