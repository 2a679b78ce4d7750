#pragma once
// LockTable knows which byte ranges programs have locked, and checks each answer to a request (W9).
// Owner: Model. Thread: the world's. Errors: to RingWorld::violation.

#include <list>
#include <map>
#include <memory>
#include <set>

#include "tools/sim/rings/ring_world.h"
#include "tools/sim/swarm/oracle/incidents.h"

namespace chordfs::swarm {

/// Returns an exclusive lock. Half of the files are locked by flock(2), and the others by fcntl(2).
wire::FileLock whole_file_lock(Ino ino, std::uint64_t owner);

class LockTable {
 public:
  /// Pages that a program has made dirty through a mapping.
  struct Pages {
    Time held_up_at = Time::max();  ///< From then on a lock need not wait for their write-back.
  };
  /// It is certainly held from `granted` to `released`, and may be from `asked` to `gone`.
  struct Lock {
    std::size_t mount = 0;
    Ino ino = 0;
    wire::FileLock range;
    Moment asked = 0, granted = kNever, released = kNever, gone = kNever;
    Moment taken = kNever;            ///< Then another mount was granted a conflicting lock.
    std::weak_ptr<Pages> pages = {};  ///< These were dirty at its release. They expire when the mount has them.
  };

  LockTable(RingWorld& ring, Incidents& incidents) : ring_(ring), incidents_(incidents) {}

  Lock& ask(std::size_t mount, Ino ino, const wire::FileLock& range);
  void granted(Lock& lock);
  /// F_GETLK has found nothing in its way.
  void check_free(const Lock& lock);
  void check_blocked(const Lock& lock);
  void closed(std::size_t mount, Ino ino, std::uint64_t owner);
  /// From now on any two locks of the file may conflict.
  void note_mapped(Ino ino) { mapped_.insert(ino); }
  bool was_asked_by_others(std::size_t mount, Ino ino);

 private:
  void check_pages(const Lock& released, const Lock& next);
  void check_revoked(const Lock& held, const Lock& wanted);

  RingWorld& ring_;
  Incidents& incidents_;
  std::map<Ino, std::list<Lock>> locks_;
  std::set<Ino> mapped_;
};

}  // namespace chordfs::swarm
