#pragma once
// Applier: applies entries that are committed and synced on this disk to the records, in order, and all arcs together;
// answers the proposals that wait for them; cuts logs that have grown long. The changes of the records are one batch
// that is not synced. It stands behind the synced entries in the same write-ahead log: a crash keeps a prefix, and the
// rest is applied again. Owner: Arcs. Thread: the Runtime's; state machines run on the disk's. Errors: a write to a
// full disk is tried again until there is room, and full() is true meanwhile. A damaged record stops only its
// arc. Any other error of the disk is fatal.

#include <functional>
#include <map>

#include "daemon/arc/arc.h"
#include "daemon/store/disk.h"
#include "proto/state/state_machine.h"

namespace chordfs {

class Applier {
 public:
  struct Hooks {
    std::function<void(const ArcPtr&)> applied;
    /// At the leader: an operation was applied whose proposer had given up waiting for the answer.
    std::function<void(ArcNumber)> answer_lost;
    std::function<void(const ArcPtr&, Error)> broken;
    std::function<void(Error)> fatal;
  };
  /// The logs of all arcs together may take `log_memory` bytes of memory.
  Applier(Runtime& runtime, Disk& disk, std::shared_ptr<const StateMachine> machine, std::size_t log_memory,
          Hooks hooks);

  void start();
  awaitable<void> stop();

  /// The arc may have something to apply.
  void add(ArcPtr arc);
  /// The next round begins without delay, also if this node only follows.
  void hurry() {
    urgent_ = true;
    added_.notify_all();
  }
  /// Call this every second. It cuts the logs that were kept for members and are needed no more, or take too much
  /// memory or disk space.
  void trim_logs(const std::map<ArcNumber, ArcPtr>& arcs);
  bool full() const { return full_; }
  /// True while the disk is nearly full: long logs could fill the room that deletions need.
  void set_short_logs(bool wanted) { short_logs_ = wanted; }

 private:
  awaitable<void> loop();
  awaitable<bool> round();
  /// Returns up to which index the log is to be cut, or 0.
  std::uint64_t cut_point(const Arc& arc) const;

  Runtime& runtime_;
  Disk& disk_;
  /// Shared with the disk's thread, which may still use it when this object is gone.
  std::shared_ptr<const StateMachine> machine_;
  const std::size_t log_memory_;
  Hooks hooks_;
  /// Sorted by number: addresses differ in each run, and a simulation must repeat itself.
  std::map<ArcNumber, ArcPtr> arcs_;
  Signal added_;
  bool urgent_ = false;  ///< This node does not merely follow one of them: clients may wait for the answers.
  bool full_ = false;
  bool short_logs_ = false;
  bool lacks_memory_ = false;
  bool keeps_missed_ = true;      ///< Logs keep what silent members have missed,
  bool keeps_for_copies_ = true;  ///< and what follows a snapshot that is being fetched.
  TaskGroup tasks_;
};

}  // namespace chordfs
