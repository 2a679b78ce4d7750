#pragma once
// Safety says which failures a ring survives. safety_of() gives what its map promises once all shards are in place, and
// Health::safety() (proto/overview) what holds at this moment. Pure; any thread.

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "proto/cluster/cluster_map.h"

namespace chordfs {

/// Any so many may be lost together.
struct Tolerance {
  int nodes = 0, hosts = 0, zones = 0;

  friend bool operator==(const Tolerance&, const Tolerance&) = default;
};

struct Safety {
  Tolerance data;     ///< Everything can still be read, if need be after `chordfs recover`.
  Tolerance service;  ///< All files stay available.
};

Safety safety_of(const ClusterMap& map);

/// Returns how many further shards of any block may be lost while these members are away.
int spare_without(const ClusterMap& map, const std::set<std::string>& nodes);

/// Returns true if repair may wait for these nodes: every block keeps a shard to spare, or they take no more than one
/// of them does, or they are one zone that the ring can do without.
bool may_wait_for(ClusterMap map, const std::set<std::string>& nodes);

/// The blocks of a ring, each counted once, however many shards it has.
struct StoredBytes {
  static StoredBytes of(const ClusterMap& map, const std::vector<wire::Status>& statuses);

  /// Element k counts the bytes that a code of k data fragments would take. Element 0 counts all.
  std::array<double, kDataFragmentsMax + 1> codable{};
};

/// An Outlook says what a map would store and survive. Commands compare the outlooks before and after their change.
struct Outlook {
  static Outlook of(const ClusterMap& map, const StoredBytes& stored);

  bool has_enough_nodes() const { return nodes >= layout.width(); }
  bool has_enough_space() const { return usable_bytes >= file_bytes; }

  Layout layout = {};
  std::size_t replicas = 0;
  std::size_t nodes = 0;  ///< So many members answer.
  Safety safety = {};
  std::size_t shards_per_host = 0;
  std::uint64_t file_bytes = 0, stored_bytes = 0;  ///< The present blocks have so many bytes, and would take so many.
  std::uint64_t usable_bytes = 0;                  ///< The members hold so many bytes of files like the present ones.
};

/// Returns a phrase for each failure that the ring would no longer survive.
std::vector<std::string> given_up(const Safety& before, const Safety& after);

/// Returns true if the loss of one node, host or zone would destroy data, and would not have before.
bool exposes_data(const Safety& before, const Safety& after);

std::uint64_t fragment_bytes(const wire::BlockStatus& blocks);

/// Returns the bytes of a node's shards that are to be deleted once their blocks have this layout.
std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout);

}  // namespace chordfs
