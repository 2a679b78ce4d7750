#pragma once
// The PlacementJudge knows which blocks were acknowledged, and checks P1, P2, P4, P5, P8 and P10 of
// tests/sim/INVARIANTS.md against the simulated disks.
// Owner: the scenario. Thread: the world's. Errors: to RingWorld::violation.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "proto/overview/health.h"
#include "proto/wire/block_id.h"
#include "proto/wire/block_shards.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {

class PlacementJudge {
 public:
  explicit PlacementJudge(RingWorld& ring) : ring_(ring) {}

  void acknowledged(const std::string& block, Bytes contents) { live_[block] = {std::move(contents)}; }
  Bytes contents_of(const std::string& block) const { return is_live(block) ? live_.at(block).contents : Bytes(); }
  /// From now on the block may be anywhere or nowhere.
  void forget(const std::string& block) { live_.erase(block); }
  bool is_live(const std::string& block) const { return live_.contains(block); }
  std::vector<std::string> live() const;
  /// The scenario has destroyed a disk, so blocks may have fewer replicas than before.
  void disk_destroyed(RingWorld::Index node);
  /// Flips a bit in one shard of the block, and returns its node and name.
  std::pair<RingWorld::Index, BlockName> damage(const std::string& block, Rng& rng);
  /// From now on a conversion may leave blocks only as safe as this layout is.
  void expect_layout(Layout layout);
  /// All blocks are complete in this layout.
  void has_settled(Layout layout);

  /// Checks what must hold at every moment.
  void look();
  /// Returns a block that is not on exactly its holders in this layout, or an index whose tallies differ from a
  /// recount.
  std::string unsettled(Layout layout) const;
  void check_claims(const Health& health);
  std::vector<RingWorld::Index> nodes_with(const std::string& block) const;

 private:
  struct Live {
    Bytes contents;
    std::size_t floor = 1;  ///< It takes the loss of at least so many nodes to lose the block.
    std::map<Layout, std::vector<std::uint32_t>> fragment_crcs = {};
  };
  /// The nodes of the shards are indices of the RingWorld.
  using Stored = std::map<std::string, BlockShards>;

  Stored stored() const;
  void check_fragment(RingWorld::Index node, const BlockName& name);
  BlockName name_of(const std::string& block) const {
    return {{ring_.map().arc_of(Id::hash(block)), class_of_block(block)}, block};
  }
  bool is_newest(const PlacementTable& table) const;
  void check_entries(RingWorld::Index node);

  RingWorld& ring_;
  std::map<std::string, Live> live_;
  std::set<RingWorld::Index> had_broken_disk_;
  std::set<std::string> damaged_;
  std::size_t weakest_layout_ = kReplicasMax;  ///< A layout in play is as safe as so many replicas.
  bool has_lost_disk_ = false;
  std::uint64_t looks_ = 0;
};

}  // namespace chordfs
