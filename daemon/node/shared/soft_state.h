#pragma once
// What an arc's leader knows without the log: which inodes sessions have open, when it heard of each session, when it
// first saw an orphan. Lost with leadership and gathered again: clients repeat what they have open every
// kSessionRenewEvery, and a new leader waits kSessionTtl before it concludes anything from silence. So does one whose
// process stood still or was far behind: what was said to it meanwhile it has yet to read.
// Pure. Owner: TreeService and its parts. Thread: the Runtime's.

#include <map>
#include <set>
#include <vector>

#include "proto/client/client.h"
#include "proto/id/id.h"

namespace chordfs {

using Session = std::uint64_t;

/// A mount that is not heard for so long has missed two renewals.
inline constexpr Duration kAbsentAfter = 2 * kSessionRenewEvery + 1s;

class OpenFiles {
 public:
  void opened(ArcNumber arc, std::uint64_t ino, Session session, Time now) { arcs_[arc][ino][session] = now; }
  bool is_open(ArcNumber arc, std::uint64_t ino, Time now) const;
  /// Returns the sessions that have the inode open, and have missed their renewals in this arc.
  std::vector<Session> overdue(ArcNumber arc, std::uint64_t ino, Time now) const;
  /// Forgets what was not repeated for long.
  void expire(Time now);
  void drop(ArcNumber arc) { arcs_.erase(arc); }
  void drop(ArcNumber arc, Session session);

 private:
  std::map<ArcNumber, std::map<std::uint64_t, std::map<Session, Time>>> arcs_;
};

/// How long an inode that has lost its last name stays, though no session has said that it has it open: kernels may
/// refer to it (a working directory, a bind mount), and their mounts look for that every few seconds.
inline constexpr Duration kOrphanGrace = 10s;

class Orphans {
 public:
  /// True if the orphan was first seen kOrphanGrace ago or earlier.
  bool is_due(ArcNumber arc, std::uint64_t ino, Time now);
  /// Call this after is_due().
  Time first_seen(ArcNumber arc, std::uint64_t ino) const { return arcs_.at(arc).at(ino).first; }
  /// Behind which inode the arc's list is to be read on, if its last page ended with `last`. In a list so long that
  /// orphans would be forgotten before their next turn, this goes back to the first that had to wait.
  std::uint64_t go_on_after(ArcNumber arc, std::uint64_t last, Time now);
  /// Forgets orphans that is_due() was not asked about for long: they have been purged.
  void expire(Time now);
  void drop(ArcNumber arc) {
    arcs_.erase(arc);
    first_waiting_.erase(arc);
  }

 private:
  struct Waiting {
    std::uint64_t ino = 0;
    Time since{};
  };
  struct Seen {
    Time first{}, last{};
  };
  std::map<ArcNumber, std::map<std::uint64_t, Seen>> arcs_;
  std::map<ArcNumber, Waiting> first_waiting_;
};

class KnownSessions {
 public:
  /// The session's own arc has said that it is open, so it may change things in this one.
  void verified(ArcNumber arc, Session session) { arcs_[arc].insert(session); }
  bool is_verified(ArcNumber arc, Session session) const {
    auto found = arcs_.find(arc);
    return found != arcs_.end() && found->second.contains(session);
  }
  /// A transient session is that of a command.
  void heard(Session session, Time now, bool is_transient = false);
  bool is_transient(Session session) const;
  /// Returns how many sessions were heard within kSessionTtl.
  std::size_t heard_lately(Time now) const;
  /// Forgets sessions that have been silent for so long: unknown ones count as silent, too.
  void expire(Time now, Duration silence);
  /// Returns for how long the session has been silent, counted from `led_since` at the earliest.
  Duration silence(Session session, Time led_since, Time now) const;
  /// Returns true if the session misses its renewals, or has within kSessionTtl.
  bool was_absent(Session session, Time now) const;
  void drop(ArcNumber arc) { arcs_.erase(arc); }
  void drop(ArcNumber arc, Session session) { arcs_[arc].erase(session); }
  void forget(Session session) { heard_.erase(session); }

 private:
  struct Heard {
    Time last{};
    Time returned = Time::min();  ///< Its last absence ended then.
    bool is_transient = false;
  };

  std::map<ArcNumber, std::set<Session>> arcs_;
  std::map<Session, Heard> heard_;
};

}  // namespace chordfs
