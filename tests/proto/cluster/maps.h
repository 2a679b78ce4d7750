#pragma once
// These functions make the cluster maps of tests.

#include <string>
#include <string_view>

#include "proto/cluster/cluster_map.h"

namespace chordfs {

/// Each letter of `zones` is the zone of a node, and a dot stands for none. The nodes are named "0", "1" and so on.
inline ClusterMap map_of(std::string_view zones, Layout layout = {}) {
  ClusterMap map{.replicas = 3, .layout = layout};
  for (const auto zone : zones) {
    const auto name = std::to_string(map.nodes.size());
    map.nodes.push_back({.identity = name,
                         .host = name,
                         .zone = zone == '.' ? "" : std::string(1, zone),
                         .answers = true,
                         .weight = 100});
  }
  return map;
}

}  // namespace chordfs
