#pragma once
// FailureDomains is the one rule for how many shards of a block, or replicas of an arc, a zone and a host get: each
// zone as few as possible, and then each host. Nodes are named by their index. Pure; any thread.

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace chordfs {

class FailureDomains {
 public:
  /// A node without a host is its own host, and a host without a zone is its own zone.
  struct Labels {
    std::string_view host, zone;
  };

  /// With fewer nodes than `shards` there are fewer shards.
  FailureDomains(std::span<const Labels> nodes, std::size_t shards);

  std::size_t shards() const { return shards_; }

  /// These number the domains from 0. The nodes of one host may be labelled with different zones.
  std::size_t zone_of(std::size_t node) const { return nodes_[node].zone; }
  std::size_t host_of(std::size_t node) const { return nodes_[node].host; }

  /// Returns true if `node` can take a shard of a block of which `others` have one each.
  bool fits(std::size_t node, std::span<const std::size_t> others) const;

  /// Returns how many shards of one block these nodes have at most.
  std::size_t shards_on(std::span<const std::size_t> nodes) const;

  /// Returns how many bytes fit into each of the shards together with the others, if the nodes have `bytes` for them.
  std::uint64_t bytes_per_shard(std::span<const std::uint64_t> bytes) const;

  /// A Share counts what the nodes get of some blocks, and keeps that within the limits.
  class Share {
   public:
    Share(const FailureDomains& domains, std::uint64_t blocks);

    /// Gives the node up to so many shards, and returns how many it has taken.
    std::uint64_t give(std::size_t node, std::uint64_t shards);

   private:
    const FailureDomains& domains_;
    std::uint64_t blocks_;
    std::vector<std::uint64_t> on_node_, on_host_, in_zone_;
  };

 private:
  struct Node {
    std::size_t zone = 0, host = 0, host_in_zone = 0;
  };

  std::vector<Node> nodes_;
  std::size_t shards_, zone_limit_ = 1, host_limit_ = 1;
};

}  // namespace chordfs
