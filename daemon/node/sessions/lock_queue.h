#pragma once
// LockQueue: who waits for which lock of a file at this leader, in order of arrival; and LockWaits: what the sessions
// of an arc say that they wait for anywhere, so that deadlocks can be found. Soft state: lost with leadership and told
// anew by those that still wait. The first to come gets its lock first. But if it does not take a lock that is free,
// the next one waits for it only for kYieldFor: waiting for a waiter could be a deadlock that no search finds. Pure.
// Owner: LockService. Thread: the Runtime's.

#include <list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "daemon/node/shared/soft_state.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

inline constexpr Duration kYieldFor = 500ms;
inline constexpr std::size_t kQueueMax = 1000;
/// A waiter that has not asked for so long has gone.
inline constexpr Duration kWaiterAge = 1500ms;

class LockQueue {
 public:
  struct Waiter {
    Session session = 0;
    std::uint64_t number = 0;  ///< Tells the waits of one session apart.
    wire::FileLock lock;
  };

  /// A waiter that comes again keeps its place. If kQueueMax wait already, it gets none, and needs luck.
  void join(std::uint64_t ino, const Waiter& waiter, Time now);
  void leave(std::uint64_t ino, Session session, std::uint64_t number);
  void drop(Session session);
  /// True if a waiter in the queue wants a conflicting lock, and would be passed by.
  bool is_wanted(std::uint64_t ino, const wire::FileLock& lock, Time now) const;
  /// For a lock that is free. Nothing: it is this waiter's turn. Otherwise it lets others go first, at most until then.
  std::optional<Time> must_yield(std::uint64_t ino, Session session, std::uint64_t number, Time now);
  bool empty() const { return queues_.empty(); }
  void expire(Time now);

 private:
  struct Queued {
    Waiter waiter;
    Time seen;
    std::optional<Time> free_since;
  };
  static bool is_gone(const Queued& queued, Time now) { return queued.seen + kWaiterAge <= now; }

  std::map<std::uint64_t, std::list<Queued>> queues_;
};

class LockWaits {
 public:
  void told(const wire::LockWait& wait, Time now);
  void ended(const wire::LockWait& wait);
  void drop(Session session);
  std::vector<wire::LockWait> of(Session session, std::uint64_t owner, Time now) const;
  void expire(Time now);
  bool empty() const { return owners_.empty(); }

 private:
  struct Told {
    wire::LockWait wait;
    Time at;
  };
  std::map<std::pair<Session, std::uint64_t>, std::map<std::uint64_t, Told>> owners_;
};

}  // namespace chordfs
