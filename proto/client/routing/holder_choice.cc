#include "proto/client/routing/holder_choice.h"

#include <algorithm>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// The first holder sends all further replicas of a put. For a stream that would halve this machine's uplink.
constexpr std::size_t kLocalPutBytesMax = 512U << 10;
}  // namespace

void rank_holders(Router& router, const PlacementTable& table, std::vector<NodeIndex>& holders,
                  PeerHealth::Transfer kind, std::size_t bytes, const std::multiset<std::string>& putting) {
  auto& health = router.health();
  const auto now = router.runtime().now();
  std::erase_if(holders, [&](NodeIndex node) { return health.is_suspect(table.nodes[node].peer()); });
  std::vector<TransferTimes> times;
  times.reserve(holders.size());
  for (const auto node : holders) times.push_back(health.times(endpoint_of(table.nodes[node].peer()), kind));

  struct Rank {
    bool is_unheard, is_behind, is_remote, is_slow, is_in_other_zone;
    std::size_t load, place;
    NodeIndex node;
    auto operator<=>(const Rank&) const = default;
  };
  std::vector<Rank> ranks;
  ranks.reserve(holders.size());
  for (std::size_t i = 0; i < holders.size(); ++i) {
    const auto& peer = table.nodes[holders[i]].peer();
    const auto at = endpoint_of(peer);
    // Mounts that write one file wait for one another, so each must not find a dead node by a timeout of its own.
    const bool is_unheard = health.is_unheard(peer.node());
    REACHED_IF(is_unheard, "block request avoids a node that a leader does not hear");
    const bool is_near = (kind == PeerHealth::Transfer::read || bytes <= kLocalPutBytesMax) && router.is_local(at);
    // The first holder sends the further replicas, so a stream is as fast as the busiest one's uplink.
    const auto load = kind == PeerHealth::Transfer::put ? putting.count(peer.node()) : 0;
    ranks.push_back({is_unheard || health.relay_for(at), false, !is_near, health.is_slow(at),
                     !health.is_in_own_zone(at), load, i, holders[i]});
  }
  // A retry is spent only on a node that it would reach.
  std::ranges::sort(ranks);
  for (auto& rank : ranks) {
    rank.is_behind =
        std::ranges::any_of(times, [&](auto& other) { return times[rank.place].is_far_behind(other, now); });
    if (rank.is_behind && &rank == ranks.data())
      rank.is_behind = !health.times(endpoint_of(table.nodes[rank.node].peer()), kind).take_retry(now);
    REACHED_IF(rank.is_behind, "block request avoids a slow holder");
  }
  std::ranges::sort(ranks);
  std::ranges::transform(ranks, holders.begin(), &Rank::node);
}

}  // namespace chordfs
