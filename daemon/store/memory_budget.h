#pragma once
// MemoryBudget divides the memory of a node (--memory) among its parts. What the shares leave, three eighths, is for
// the program, for blocks on their way to and from the disks, and for the state of each arc. Pure.

#include <cstddef>

namespace chordfs {

struct MemoryBudget {
  static constexpr std::size_t kDefault = std::size_t{2} << 30, kMin = std::size_t{256} << 20;

  std::size_t block_cache() const { return total / 8; }
  /// RocksDB keeps up to three of these for each of its two column families.
  std::size_t memtable() const { return total / 32; }
  /// Requests that have arrived, and replies that are not sent yet.
  std::size_t connections() const { return total / 4; }
  std::size_t send_queues() const { return total / 32; }
  std::size_t logs() const { return total / 32; }

  /// Returns the least budget for a ring with so many arcs. A node keeps the placement table and a short log of each.
  static constexpr std::size_t needed_for(std::size_t arcs) { return kMin / 2 + arcs * (std::size_t{32} << 10); }

  std::size_t total = kDefault;
};

}  // namespace chordfs
