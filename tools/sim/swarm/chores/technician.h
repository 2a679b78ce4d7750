#pragma once
// The Technician does the routine work on servers while programs run: reboots, leaves that are cancelled, and sick or
// replaced disks. One node at a time is affected, so in FaultMode::maintenance no call may fail.
// Owner: the swarm, which calls stop() and waits for is_idle() before it ends. Thread: the world's.

#include <optional>

#include "tools/sim/swarm/administrator.h"

namespace chordfs::swarm {

class Technician {
 public:
  Technician(Run& run, Administrator& administrator, BlockOracle& blocks);

  void start();
  void stop() { is_running_ = false; }
  bool is_idle() const { return !is_busy_; }
  std::size_t chores_done() const { return chores_; }
  /// Names a disk that works again after a timeout, but that its node does not use yet. Empty if there is none.
  std::string disk_not_recovered() const;

 private:
  using Index = RingWorld::Index;

  awaitable<void> work();
  awaitable<void> carry_out(Chore chore, Index node);
  awaitable<void> pause(Duration time);
  /// Returns true if the roster has the maintenance.
  awaitable<bool> begin_maintenance(Index node, std::chrono::seconds time);
  awaitable<void> reboot(Index node);
  awaitable<void> reboot_two(Index node);
  awaitable<void> cancel_leave(Index node);
  awaitable<void> sicken_data_disk(Index node, VolumeState state);
  awaitable<void> delay_first_disk(Index node, Duration latency, Duration lasts);
  awaitable<void> replace_first_disk(Index node);
  awaitable<void> roll_back(Index node);
  awaitable<void> rot_metadata(Index node);
  bool is_only_fault() const { return run_.config.faults == FaultMode::maintenance; }
  bool may_destroy() { return is_only_fault() && !ring_.options().relaxed && blocks_.is_fully_redundant(); }
  bool is_evicted(Index node) const;

  Run& run_;
  RingWorld& ring_;
  Administrator& administrator_;
  BlockOracle& blocks_;
  Rng rng_;
  std::optional<Index> catching_up_;  ///< This node crashes again if it installs a snapshot.
  std::size_t chores_ = 0;
  bool is_running_ = false, is_busy_ = false;
};

}  // namespace chordfs::swarm
