#pragma once
// These decide which holder of a block is asked first, and how much may be transferred twice. Thread: the Runtime's.

#include "proto/client/router.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

/// Drops the suspects, and sorts the others: fast before slow, then this machine, then this zone, then for a put the
/// one that is least often in `putting`. Equal ones keep their order.
void rank_holders(Router& router, const PlacementTable& table, std::vector<NodeIndex>& holders,
                  PeerHealth::Transfer kind, std::size_t bytes, const std::multiset<std::string>& putting);

/// Hedged calls may add a twentieth to the bytes transferred, so they cannot overload a ring that is merely busy.
class HedgeBudget {
 public:
  void earn(std::size_t bytes) { left_ = std::min(left_ + cost_of(bytes) / kShare, kBurstBytes); }
  bool spend(std::size_t bytes) {
    if (left_ < cost_of(bytes)) return false;
    left_ -= cost_of(bytes);
    return true;
  }

 private:
  /// The burst covers the read-ahead that is under way when a node turns slow.
  static constexpr std::size_t kShare = 20, kBurstBytes = 32U << 20, kCostMin = 256U << 10;
  static std::size_t cost_of(std::size_t bytes) { return std::max(bytes, kCostMin); }

  std::size_t left_ = kBurstBytes;
};

}  // namespace chordfs
