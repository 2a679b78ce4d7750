#pragma once
// Faults strikes nodes, disks, mounts and the network as the Config has it. It destroys data only as far as the ring
// promises to survive: one disk at a time, and only while everything is fully redundant.
// Owner: the swarm, until the world ends. Thread: the world's.

#include <optional>

#include "proto/base/reached.h"
#include "tools/sim/swarm/administrator.h"
#include "tools/sim/world/chaos.h"

namespace chordfs::swarm {

class Faults {
 public:
  Faults(Run& run, Clients& clients, BlockOracle& blocks, Administrator& administrator);

  void start();
  /// Ends every fault, and lets none follow.
  void end();
  bool has_destroyed() const { return has_destroyed_; }
  std::size_t struck() const { return chaos_.struck() + mishaps_; }

 private:
  /// A mishap that strikes when such a call has ended, or when the point has more hits. With both, the call
  /// must have hit the point.
  struct Armed {
    Mishap mishap{};
    std::optional<Call> call = {};
    const CoveragePoint* point = nullptr;
    std::uint64_t hits = 0;
  };

  /// The chance with which each kind of request fails.
  struct Refusals {
    double puts = 0, commits = 0, reads = 0;
    std::size_t put_bytes_min = 0;
    bool are_served = false;  ///< The node carries it out all the same, as if the answer to a first attempt were lost.
  };

  ChaosRules rules();
  void note_incident(const Fault& fault);
  void harm_disk(RingWorld::Index node, const Fault& fault);
  void mend_disk(RingWorld::Index node);
  bool may_destroy(RingWorld::Index node);
  void destroy(RingWorld::Index node, std::function<void()> action);
  void wipe(RingWorld::Index node);
  void plan_mishap();
  void fire(Client* client, const SimHost* host);
  void strike_and_repair(Mishap mishap, Duration lasts, Client* client = nullptr, const SimHost* cause = nullptr);
  void strike(Mishap mishap, Duration lasts, Client* client, const SimHost* cause);
  bool interrupt_job(Client& client);
  void stop_nodes(Mishap mishap, Duration lasts, const SimHost* host);
  void cut_off(Client& client, Mishap mishap, Duration lasts);
  void fill_disks(Duration lasts);
  void refuse(Refusals refusals, Duration lasts);
  void lose_node();
  void fail_disk();

  Run& run_;
  RingWorld& ring_;
  Clients& clients_;
  BlockOracle& blocks_;
  Administrator& administrator_;
  Rng rng_;
  Chaos chaos_;
  Time job_interrupted_until_;
  bool has_sent_away_ = false;
  std::vector<std::function<void()>> repairs_;  ///< These end the mishaps, and do no harm if called twice.
  std::vector<std::pair<const CoveragePoint*, std::uint64_t>> hits_at_start_;
  std::optional<Armed> armed_;
  Refusals refused_writes_;
  std::size_t mishaps_ = 0;
  std::size_t refusing_ = 0;  ///< The number of the last mishap that refuses requests.
  bool is_over_ = false, has_destroyed_ = false;
};

}  // namespace chordfs::swarm
