#pragma once
// What an arc's leader knows without the log: which inodes sessions have open, and when it
// first saw an orphan. Lost with leadership and gathered again: clients repeat what they have open every
// kSessionRenewEvery, and a new leader waits kSessionTtl before it concludes anything from silence. So does one whose
// process stood still or was far behind: what was said to it meanwhile it has yet to read.
// Pure. Owner: TreeService and its parts. Thread: the Runtime's.

#include <functional>
#include <map>

#include "proto/client/client.h"
#include "proto/id/id.h"

namespace chordfs {

using Session = std::uint64_t;

class OpenFiles {
 public:
  void opened(ArcNumber arc, std::uint64_t ino, Session session, Time now) { arcs_[arc][ino][session] = now; }
  /// Returns true if the session has closed a file of the arc that it last named at that time.
  using HasClosed = std::function<bool(ArcNumber, Session, Time named)>;
  bool is_open(ArcNumber arc, std::uint64_t ino, const HasClosed& has_closed) const;
  void forget_closed(const HasClosed& has_closed);
  void drop(ArcNumber arc) { arcs_.erase(arc); }
  void drop(ArcNumber arc, Session session);

 private:
  std::map<ArcNumber, std::map<std::uint64_t, std::map<Session, Time>>> arcs_;
};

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

}  // namespace chordfs
