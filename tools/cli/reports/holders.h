#pragma once
// Holders tells which nodes hold a block, from the placement tables, each of which it fetches once.
// Owner: a subcommand. Thread: main's. Errors: those of Client.

#include <map>
#include <memory>

#include "proto/client/client.h"
#include "proto/wire/placement_table.h"

namespace chordfs::cli {

/// Returns null if the arc has no table, so that its members keep its blocks.
awaitable<Result<std::shared_ptr<const PlacementTable>>> fetch_table(Client& client, ArcNumber arc);

class Holders {
 public:
  explicit Holders(Client& client) : client_(client) {}

  /// Returns no node if the block's arc has no table.
  awaitable<Result<std::vector<wire::Peer>>> of(std::string block);

 private:
  Client& client_;
  std::map<ArcNumber, std::shared_ptr<const PlacementTable>> tables_;
};

}  // namespace chordfs::cli
