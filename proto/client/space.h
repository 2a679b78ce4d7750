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

/// Returns how many bytes of files fit on the nodes, of which `bytes` tells the space. With fewer nodes than `copies`
/// there are fewer replicas. The replicas of a block are spread over zones and then over hosts
/// (daemon/node/planner/quotas.h), so a zone or a host holds only so many of them, however large it is.
inline std::uint64_t what_fits(const std::vector<wire::Status>& nodes, std::size_t copies,
                               const std::function<std::uint64_t(const wire::Status&)>& bytes) {
  std::map<std::string, std::map<std::string, std::vector<std::uint64_t>>> zones;
  std::uint64_t all = 0;
  for (const auto& node : nodes) {
    const auto host =
        node.host().empty() ? "n" + node.peer().node() + std::to_string(&node - nodes.data()) : "h" + node.host();
    all += zones[node.zone().empty() ? host : "z" + node.zone()][host].emplace_back(bytes(node));
  }
  copies = std::min(copies, nodes.size());
  if (copies == 0) return 0;
  // This returns how many bytes of replicas of files with `size` bytes the ring takes, if a node has `of_node` for
  // them.
  const auto taken = [&](std::uint64_t size, std::size_t zone_limit, std::size_t host_limit, auto of_node) {
    std::uint64_t in_ring = 0;
    for (const auto& [zone, hosts] : zones) {
      std::uint64_t in_zone = 0;
      for (const auto& [host, disks] : hosts) {
        std::uint64_t on_host = 0;
        for (const auto disk : disks) on_host += std::min(of_node(disk), size);
        in_zone += std::min(on_host, host_limit * size);
      }
      in_ring += std::min(in_zone, zone_limit * size);
    }
    return in_ring;
  };
  const auto one = [](std::uint64_t) { return std::uint64_t{1}; };
  std::size_t zone_limit = 1, host_limit = 1;
  while (taken(1, zone_limit, copies, one) < copies) ++zone_limit;
  while (taken(1, zone_limit, host_limit, one) < copies) ++host_limit;
  std::uint64_t fits = 0;
  for (auto too_much = all / copies + 1; fits + 1 < too_much;) {
    const auto size = std::midpoint(fits, too_much);
    (taken(size, zone_limit, host_limit, std::identity()) >= copies * size ? fits : too_much) = size;
  }
  return fits;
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
  space.bytes_total = what_fits(nodes, copies, &wire::Status::disk_total);
  space.bytes_free = std::min(what_fits(nodes, copies, &wire::Status::disk_free) + trash, space.bytes_total);
  return space;
}

}  // namespace chordfs
