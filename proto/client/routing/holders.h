#pragma once
// Holders tells which nodes hold a block, from the placement tables, each of which it fetches once.
// Owner: one command or call. Thread: the Runtime's. Errors: those of Client.

#include <map>
#include <memory>
#include <set>

#include "proto/client/whole_ring.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

class Holders {
 public:
  explicit Holders(Client& client) : client_(client) {}

  /// `nodes` is empty if the block's arc has no table. Holders of fragments come by slot.
  struct Found {
    Layout layout = {};
    std::vector<wire::Peer> nodes = {};
  };
  /// Returns where the table wants the block.
  awaitable<Result<Found>> of(wire::Extent extent);
  /// Asks the nodes too, and so returns the present shards of a block that is still to be converted.
  awaitable<Result<Found>> ask(RingClient& client, wire::Extent extent);

 private:
  Client& client_;
  std::map<TableId, std::shared_ptr<const PlacementTable>> tables_;
};

}  // namespace chordfs
