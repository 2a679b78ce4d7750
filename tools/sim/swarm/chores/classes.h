#pragma once
// Classes is the administrator of storage classes: it tags disks, creates and changes classes, and gives them to
// directories while programs work. Its walks are often killed. No program may notice any of this.
// Owner: the swarm, which calls stop() and waits for is_idle() before it ends. Thread: the world's.

#include <deque>
#include <string>

#include "tools/sim/swarm/administrator.h"
#include "tools/tree/class_definitions.h"
#include "tools/tree/class_walk.h"

namespace chordfs::swarm {

class Classes {
 public:
  Classes(Run& run, Administrator& administrator, BlockOracle& blocks);

  /// Creates the first class, and gives it to the top directory.
  awaitable<Result<void>> prepare();
  void start();
  void stop() { is_running_ = false; }
  void power_off();
  bool is_idle() const { return !is_busy_; }

  /// Gives all disks to each class that has lost too many nodes, as `chordfs status` advises.
  awaitable<Result<void>> widen_short_classes();
  /// With all programs stopped, one walk must move every block, and a second one nothing (W18).
  awaitable<Result<void>> finish();

 private:
  using Work = std::function<awaitable<Result<void>>(RingClient&, FileSystem&)>;

  /// Others wait for the leases of a dead process, and W12 allows no such second fault.
  bool may_kill() const { return run_.config.faults != FaultMode::one_down; }
  awaitable<void> work();
  awaitable<Result<void>> step();
  /// Runs the work in a new process. Unless `killed_after` is zero, that dies then, and its errors do not count.
  awaitable<Result<void>> in_command(Work work, Duration killed_after = {});
  cli::ClassChange draw_change(bool creates);
  awaitable<Result<void>> define(cli::ClassChange change);
  awaitable<Result<void>> tag_disk();
  awaitable<Result<void>> set_and_apply(Ino dir);
  awaitable<Result<void>> apply(cli::ApplyRequest request);

  Run& run_;
  RingWorld& ring_;
  Administrator& administrator_;
  BlockOracle& blocks_;
  Rng rng_;
  std::deque<Mount> commands_;
  std::size_t names_used_ = 0;
  bool is_running_ = false, is_busy_ = false;
};

}  // namespace chordfs::swarm
