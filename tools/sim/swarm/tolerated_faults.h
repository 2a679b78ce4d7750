#pragma once
// ToleratedFaults strikes with what the ring promises to hide: one node at a time is down, all machines are
// overloaded, an uplink is slow, one link or node is sick, or the only mount is cut off. The Model is not told, so no
// call may fail and nothing may be lost. Owner: the swarm, until the world ends. Thread: the world's.

#include <functional>

#include "tools/sim/swarm/clients.h"
#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

class ToleratedFaults {
 public:
  ToleratedFaults(Run& run, Clients& clients);

  void start();
  void end();
  std::size_t struck() const { return struck_; }

 private:
  void plan_outage();
  void take_down(RingWorld::Index node);
  void cut_mount_off();
  void slow_uplink_down();
  void make_sick();
  void give_turn(SimHost& host);

  Run& run_;
  Clients& clients_;
  RingWorld& ring_;
  Rng rng_;
  Duration wait_max_{};
  std::function<void()> repair_;
  std::size_t struck_ = 0;
  bool is_over_ = false;
};

}  // namespace chordfs::swarm
