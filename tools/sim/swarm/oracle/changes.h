#pragma once
// Changes follows each change from its call until it is durable, and notes when the manual allows it to be delayed or
// lost. Owner: Model, until the world ends. Thread: the world's.

#include <deque>
#include <initializer_list>
#include <map>
#include <set>
#include <vector>

#include "tools/sim/rings/ring_world.h"
#include "tools/sim/swarm/oracle/incidents.h"

namespace chordfs::swarm {

/// Where a change is when its call returns, at worst.
enum class Cached : std::uint8_t {
  no,
  in_journal,
  dirty,
  /// Other mounts do not wait for it, if its first commit fails.
  dirty_page,
};

struct Footprint {
  std::vector<Ino> inodes;             ///< An fsync of one of these covers the change, and so does a reported loss.
  std::vector<const History*> fields;  ///< Two changes conflict if they share one of these.
  Cached cached = Cached::in_journal;
};

class Changes {
 public:
  Changes(RingWorld& ring, Incidents& incidents);
  Changes(const Changes&) = delete;

  ChangePtr begin(std::size_t mount, Footprint footprint);
  Footprint& footprint(const Change& change) { return all_.at(change.begun).footprint; }
  /// over_quota and the errors in `refusals` mean that nothing has happened. Only the first end of a change counts.
  void end(const ChangePtr& change, Errc code, std::initializer_list<Errc> refusals = {});
  /// Makes a durable change that stands for what a reader has found.
  ChangePtr observed(std::size_t mount, Moment begun);

  // In these, `begun` is the start of a call that has succeeded, and the inode 0 stands for all.
  /// The dirty data is in the journal or in the ring.
  void closed(std::size_t mount, Ino ino, Moment begun);
  /// It is in the ring, and so durable unless that is relaxed.
  void written_through(std::size_t mount, Ino ino, Moment begun);
  void synced(std::size_t mount, Ino ino, Moment begun);
  /// The rename must not reach the ring without the closed contents of this file.
  void orders_after_contents(const Change& rename, Ino ino);
  /// Another mount has seen a change that is one transaction.
  void seen(Change& change);

  /// Call this when an incident has begun.
  void update();
  void mount_ended(std::size_t mount);
  void reported_lost(std::size_t mount, const std::set<Ino>& inodes);
  /// Returns true if a delayed change of one of these inodes has met a change of another mount.
  bool have_conflict(std::size_t mount, const std::set<Ino>& inodes) const;
  /// After `chordfs recover` any earlier state may be back.
  void forget_durability();

 private:
  struct Record {
    ChangePtr change;
    Footprint footprint;
    Moment closed = kNever;
    std::vector<ChangePtr> earlier = {};  ///< These are durable if this one is.

    bool is_acknowledged(std::size_t mount, Moment before) const;
    bool covers(Ino ino) const;
    bool covers_any(const std::set<Ino>& inodes) const;
  };

  void tick();
  void update(Record& record);

  RingWorld& ring_;
  Incidents& incidents_;
  std::map<Moment, Record> all_;  ///< By their start.
  std::vector<Record*> pending_;  ///< These are neither durable, nor lost, nor failed.
  std::vector<ChangePtr> observed_;
  std::set<std::size_t> ended_mounts_;
};

}  // namespace chordfs::swarm
