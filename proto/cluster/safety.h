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

/// This and the two functions after the next take the worst storage class that has data.
Safety safety_of(const ClusterMap& map);
/// No class is safer than the metadata.
Safety safety_of(const ClusterMap& map, ClassNumber number);

/// Returns how many further shards of any block may be lost while these members are away.
int spare_without(const ClusterMap& map, const std::set<std::string>& nodes);

/// Returns true if repair may wait for these nodes: every block keeps a shard to spare, or they take no more than one
/// of them does, or they are one zone that the ring can do without.
bool may_wait_for(ClusterMap map, const std::set<std::string>& nodes);

/// The blocks of a ring, each counted once, however many shards it has.
struct StoredBytes {
  static StoredBytes of(const ClusterMap& map, const std::vector<wire::Status>& statuses);

  /// Element k counts the bytes that a code of k data fragments would take. Element 0 counts all.
  using Codable = std::array<double, kDataFragmentsMax + 1>;
  std::array<Codable, kClassesMax> of_class{};
};

/// An Outlook says what a storage class would store and survive with a map. Commands compare the outlooks before and
/// after their change.
struct Outlook {
  static Outlook of(const ClusterMap& map, const StoredBytes& stored, ClassNumber number = kDefaultClass);

  bool has_enough_nodes() const { return nodes >= layout.width(); }
  bool has_enough_space() const { return usable_bytes >= file_bytes; }

  Layout layout = {};
  std::size_t replicas = 0;
  std::size_t nodes = 0;  ///< So many members answer.
  Safety safety = {};
  std::size_t shards_per_host = 0;
  std::uint64_t file_bytes = 0, stored_bytes = 0;  ///< The present blocks have so many bytes, and would take so many.
  std::uint64_t usable_bytes = 0;                  ///< The members hold so many bytes of files like the present ones.
  std::string class_name = {};                     ///< It is empty for the default class.
  std::string tag = {};
};

/// Checks a change that takes nodes or disks away, for every class.
/// Errors: invalid if some blocks would have no place at all; not_permitted, which --force may override. `advice`
/// replaces what the error would advise.
Result<void> check_shrinking(const ClusterMap& before, const ClusterMap& after, const StoredBytes& stored,
                             std::string_view advice = {});

/// Returns a phrase for each failure that the ring would no longer survive.
std::vector<std::string> given_up(const Safety& before, const Safety& after);

/// Returns true if the loss of one node, host or zone would destroy data, and would not have before.
bool exposes_data(const Safety& before, const Safety& after);

std::uint64_t fragment_bytes(const wire::BlockStatus& blocks);

/// Returns the bytes of a node's shards that are to be deleted once their blocks have this layout.
std::uint64_t unconverted_bytes(const wire::ClassUsage& usage, Layout layout);
/// Does the same for all classes. `layout` is that of the ring.
std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout);

}  // namespace chordfs
