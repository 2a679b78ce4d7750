#pragma once
// The BlockClient stores, reads, copies and deletes data blocks, and verifies their checksums. The first request for an
// arc goes to its leader, whose reply brings the placement table. Later ones go straight to a holder of the block.
// Any node answers for any range, so the client needs no decoder, and an outdated table costs only time.
// Owner: RingClient, which implements Client with it; client.h has the contracts. Thread: the Runtime's.

#include <string>
#include <string_view>
#include <vector>

#include "proto/base/lru.h"
#include "proto/client/router.h"
#include "proto/client/routing/holder_choice.h"
#include "proto/rpc/adaptive_timeout.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

/// This names the counter of block reads in Counts.
inline constexpr std::string_view kBlocksAskedFor = "blocks asked for";

class BlockClient {
 public:
  BlockClient(const Client& client, Router& router);
  void cancel() { calls_.stop(); }
  awaitable<void> join() { return calls_.join(); }

  /// Takes the placement table and the full nodes from a reply.
  void learn(const wire::Reply& reply);
  int placement_cost(std::string_view block);
  bool is_erasure_coded(ClassNumber storage_class) const { return is_erasure_coded_[storage_class]; }

  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc);
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length, BlockFacts known);
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length);
  awaitable<Result<void>> drop_blocks(TableId id, std::vector<std::string> blocks);

 private:
  using Table = std::shared_ptr<const PlacementTable>;
  struct Route {
    Table table;
    std::vector<NodeIndex> nodes = {};
  };
  struct Checked {
    Bytes bytes;
    std::uint32_t crc = 0;
    bool is_referral = false;
    bool is_foreign = false;  ///< The bytes are from a block that is not the one which the file's map describes.
  };
  static constexpr std::size_t kTablesBytesMax = 32U << 20;

  void take_table(const wire::Placement& placement);
  Table table_of(TableId id);
  /// Returns true if a fragment is sooner rebuilt from parity than read from this node.
  bool is_avoided(const wire::Peer& node);
  Route route_for(TableId id, std::string_view block, std::size_t block_length);
  /// Puts the holders in the order in which they are tried.
  Route ranked(Route route, PeerHealth::Transfer kind, std::size_t bytes);
  awaitable<Result<Reply>> call_holder(wire::Peer holder, Request request);
  /// Also asks `second` if `first` takes far longer than that one should.
  awaitable<Result<Reply>> call_hedged(const wire::Peer& first, const wire::Peer& second, const Request& request);
  struct Race;
  awaitable<void> run_in(std::shared_ptr<Race> race, wire::Peer holder, Request request);
  /// `wanted` is the part of `request` that names the block.
  template <class Wanted>
  awaitable<Result<Reply>> call(Request& request, Wanted& wanted, Route route);
  /// `bytes` is the length of the block, which a copy does not carry.
  awaitable<Result<Reply>> call_put(Request& request, std::size_t bytes);
  awaitable<Result<Checked>> read(wire::GetBlock get, Route route, BlockFacts known);
  awaitable<Result<Checked>> read_fragments(wire::GetBlock get, Route route, BlockFacts known);
  /// Asks one holder after the other for the whole block, until one has the contents that the map describes.
  awaitable<Result<Bytes>> find_matching(TableId id, std::string block, BlockFacts known);

  const Client& client_;
  Router& router_;
  PeerHealth& health_;
  HedgeBudget hedges_;
  /// A holder that answers pings gets so long. Then the request goes through the arc's leader.
  AdaptiveTimeout timeout_{1s, 8s};
  Lru<TableId, Table> tables_{kTablesBytesMax};
  TableNodePool table_nodes_;
  std::map<std::pair<ClassNumber, std::string>, Time> full_until_;
  std::multiset<std::string> putting_;  ///< This has a node once for each large put that it has not answered.
  ClassSet is_erasure_coded_;
  TaskGroup calls_;  ///< The loser of a hedged call outlasts its caller.
};

}  // namespace chordfs
