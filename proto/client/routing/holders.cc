#include "proto/client/routing/holders.h"

#include <algorithm>

#include "proto/rpc/endpoint.h"
#include "proto/wire/block_shards.h"

namespace chordfs {

awaitable<Result<Holders::Found>> Holders::of(wire::Extent extent) {
  const auto id = client_.table_of_block(extent.block());
  if (!tables_.contains(id)) {
    CO_TRY(tables_[id], co_await fetch_table(client_, id));
  }
  const auto& table = tables_[id];
  if (!table) co_return Found();
  Found found{table->layout_for(extent.block_length())};
  for (const auto& place : table->places(bucket_of(extent.block()), found.layout))
    found.nodes.push_back(table->nodes[place.node].peer());
  co_return found;
}

awaitable<Result<Holders::Found>> Holders::ask(RingClient& client, wire::Extent extent) {
  CO_TRY(auto wanted, co_await of(extent));
  const auto table = tables_[client_.table_of_block(extent.block())];
  if (!table) co_return wanted;
  BlockShards block{.id = extent.block(), .bucket = bucket_of(extent.block())};
  for (const auto node : table->row_of(block.id).listed()) {
    const auto& peer = table->nodes[node].peer();
    if (table->is_out(node) || client.health().is_suspect(peer)) continue;
    const auto reply =
        co_await client.call(endpoint_of(peer), {inventory_request(*table, node, block.id), {}}, kClientCallTimeout);
    if (reply) std::ranges::copy(inventory_in(reply->header, node), std::back_inserter(block.shards));
  }
  Found found{block.present_layout(*table)};
  if (found.layout == wanted.layout || block.margin() < 0) co_return wanted;
  std::ranges::sort(block.shards, {}, &StoredShard::shard);
  for (const auto& stored : block.shards)
    if (stored.is_sound && stored.shard.layout == found.layout) found.nodes.push_back(table->nodes[stored.node].peer());
  co_return found;
}

}  // namespace chordfs
