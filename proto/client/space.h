#pragma once
// These functions turn the raw space of the nodes' disks into usable space, as `df` and the status page show it. Pure.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <numeric>
#include <vector>

#include "proto/client/whole_ring.h"

namespace chordfs {

/// The shards of a block are spread over zones and then over hosts (daemon/node/planner/quotas.h), so a zone or a host
/// holds only so many of them, however large it is. With fewer nodes than `shards` there are fewer shards.
class ShardSpread {
 public:
  using NodeBytes = std::function<std::uint64_t(const wire::Status&)>;

  ShardSpread(const std::vector<wire::Status>& nodes, std::size_t shards,
              const NodeBytes& bytes = &wire::Status::disk_total)
      : shards_(std::min(shards, nodes.size())) {
    for (const auto& node : nodes) {
      const auto host =
          node.host().empty() ? "n" + node.peer().node() + std::to_string(&node - nodes.data()) : "h" + node.host();
      all_ += zones_[node.zone().empty() ? host : "z" + node.zone()][host].emplace_back(bytes(node));
    }
    const auto one = [](std::uint64_t) { return std::uint64_t{1}; };
    while (taken(1, shards_, one) < shards_) ++zone_limit_;
    while (taken(1, host_limit_, one) < shards_) ++host_limit_;
  }

  /// One host has at most so many shards of a block. Its nodes may be labelled with different zones.
  std::size_t host_limit() const {
    std::map<std::string, std::size_t> on_host;
    std::size_t most = 1;
    for (const auto& [zone, hosts] : zones_)
      for (const auto& [host, disks] : hosts)
        most = std::max(most, on_host[host] += std::min(disks.size(), host_limit_));
    return std::min(most, std::max(shards_, std::size_t{1}));
  }
  /// Returns how many bytes fit into each of the shards together with the others.
  std::uint64_t bytes_per_shard() const {
    if (shards_ == 0) return 0;
    std::uint64_t fits = 0;
    for (auto too_much = all_ / shards_ + 1; fits + 1 < too_much;) {
      const auto size = std::midpoint(fits, too_much);
      (taken(size, host_limit_, std::identity()) >= shards_ * size ? fits : too_much) = size;
    }
    return fits;
  }

 private:
  /// Returns how many bytes of shards with `size` bytes the ring takes, if a node has `of_node` for them.
  template <class OfNode>
  std::uint64_t taken(std::uint64_t size, std::size_t host_limit, OfNode of_node) const {
    std::uint64_t in_ring = 0;
    for (const auto& [zone, hosts] : zones_) {
      std::uint64_t in_zone = 0;
      for (const auto& [host, disks] : hosts) {
        std::uint64_t on_host = 0;
        for (const auto disk : disks) on_host += std::min(of_node(disk), size);
        in_zone += std::min(on_host, host_limit * size);
      }
      in_ring += std::min(in_zone, zone_limit_ * size);
    }
    return in_ring;
  }

  std::map<std::string, std::map<std::string, std::vector<std::uint64_t>>> zones_;
  std::uint64_t all_ = 0;
  std::size_t shards_, zone_limit_ = 1, host_limit_ = 1;
};

/// Returns how many bytes of files fit on the nodes, of which `bytes` tells the space. Without the write quorum of a
/// code, blocks are stored as replicas.
inline std::uint64_t what_fits(const std::vector<wire::Status>& nodes, std::size_t copies,
                               const ShardSpread::NodeBytes& bytes, Layout layout = {}) {
  if (!layout.is_coded() || nodes.size() < layout.write_quorum())
    return ShardSpread(nodes, copies, bytes).bytes_per_shard();
  return ShardSpread(nodes, layout.width(), bytes).bytes_per_shard() * layout.data;
}

struct RingSpace {
  std::uint64_t bytes_total = 0, bytes_free = 0, inodes = 0;
};

/// The trash counts as free, because it gives way.
inline RingSpace space_of(const std::vector<wire::Status>& nodes) {
  RingSpace space;

  std::uint64_t trash = 0;
  for (const auto& node : nodes) {
    trash += node.trash_bytes();
    space.inodes += node.files_total();
  }
  const auto copies = static_cast<std::size_t>(std::max(replicas_in(nodes), 1));
  space.bytes_total = what_fits(nodes, copies, &wire::Status::disk_total, layout_in(nodes));
  space.bytes_free =
      std::min(what_fits(nodes, copies, &wire::Status::disk_free, layout_in(nodes)) + trash, space.bytes_total);
  return space;
}

}  // namespace chordfs
