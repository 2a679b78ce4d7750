#pragma once
// ClassHealth is what a ring's Health says of one storage class. Pure; any thread.

#include <boost/json/object.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "proto/cluster/cluster_map.h"

namespace chordfs {

struct ClassHealth {
  std::string name, tag;  ///< Both are printable. The tag is "all" for all disks.
  std::size_t replicas = 0;
  Layout layout = {};
  bool has_data = false;
  std::size_t nodes = 0, full_nodes = 0;  ///< So many members with its disks answer, and so many of them are full.
  RingSpace space = {};
  /// Its shards have so many bytes. So many of them lie on disks with another tag, or are in another layout.
  std::uint64_t stored_bytes = 0, misplaced_bytes = 0, unconverted_bytes = 0;
  std::size_t arcs_degraded = 0, arcs_moving = 0;
  int can_lose = 0, data_survives = 0;  ///< These are as in Health.

  bool lacks_nodes() const { return nodes < (layout.is_coded() ? layout.width() : replicas); }
  /// Returns true if all its blocks are where and as the class wants them.
  bool is_settled() const { return arcs_degraded + arcs_moving == 0 && misplaced_bytes + unconverted_bytes == 0; }
  /// "3 replicas", "code 4+2"
  std::string redundancy_text() const;
};

/// Returns a line for each class that limits the ring, lacks nodes or space, or has blocks on the wrong disks.
std::vector<std::string> notes_on(const std::vector<ClassHealth>& classes);
boost::json::object to_json(const ClassHealth& one);

}  // namespace chordfs
