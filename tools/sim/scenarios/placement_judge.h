#pragma once
// The PlacementJudge knows which blocks were acknowledged, and checks P1, P2, P4, P8 and P10 of
// tests/sim/INVARIANTS.md against the simulated disks.
// Owner: the scenario. Thread: the world's. Errors: to RingWorld::violation.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "proto/overview/health.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {

class PlacementJudge {
 public:
  explicit PlacementJudge(RingWorld& ring) : ring_(ring) {}

  void acknowledged(const std::string& block) { live_[block] = 1; }
  /// From now on the block may be anywhere or nowhere.
  void forget(const std::string& block) { live_.erase(block); }
  bool is_live(const std::string& block) const { return live_.contains(block); }
  std::vector<std::string> live() const;
  /// The scenario has destroyed a disk, so blocks may have fewer replicas than before.
  void disk_destroyed(RingWorld::Index node);

  /// Checks what must hold at every moment.
  void look();
  /// Returns a block that is not on exactly its holders, or an index whose tallies differ from a recount.
  std::string unsettled() const;
  void check_claims(const Health& health);
  std::vector<RingWorld::Index> nodes_with(const std::string& block) const;

 private:
  BlockName name_of(const std::string& block) const { return {ring_.map().arc_of(Id::hash(block)), block}; }
  bool is_newest(const PlacementTable& table) const;
  void check_entries(RingWorld::Index node);

  RingWorld& ring_;
  std::map<std::string, std::size_t> live_;  ///< Each block must keep so many replicas.
  std::set<RingWorld::Index> had_broken_disk_;
  std::uint64_t looks_ = 0;
};

}  // namespace chordfs
