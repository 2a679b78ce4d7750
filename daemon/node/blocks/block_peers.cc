#include "daemon/node/blocks/block_peers.h"

#include <fmt/core.h>

#include "proto/rpc/endpoint.h"
#include "proto/rpc/health/relay.h"

namespace chordfs {

namespace {
constexpr Duration kDownAfter = 5s, kComparisonTimeout = 3s, kHeardLately = 1s;

Request shard_request(const PlacementTable& table, ShardPlace place, const std::string& block, const BlockPart& shard,
                      Priority priority) {
  Request request{.header = {}, .payload = shard.bytes};
  auto& put = *request.header.mutable_put_block();
  put.set_table(table.id.number());
  put.set_block(block);
  put.set_crc(shard.checksum());
  put.set_passed_on(true);
  put.set_version(table.version);
  put.set_priority(std::to_underlying(priority));
  put.mutable_to()->mutable_peer()->set_node(table.nodes[place.node].peer().node());
  if (place.shard.is_fragment()) {
    put.set_shard(place.shard.number());
    put.set_block_length(shard.block_length);
    put.set_block_crc(shard.block_crc);
  }
  return request;
}
}  // namespace

wire::GetBlock whole_block(TableId table, std::string block, Priority priority) {
  wire::GetBlock get;
  get.set_table(table.number());
  get.set_block(std::move(block));
  get.set_length(kBlockBytesMax);
  get.set_priority(std::to_underlying(priority));
  return get;
}

Result<void> BlockPeers::check_addressee(std::string_view to) const {
  if (to.empty() || to == self_.node()) return {};
  return {Errc::unreachable,
          "the request reached the wrong node: the intended node's address now belongs to another node"};
}

wire::Peer BlockPeers::address_of(const wire::Peer& listed) {
  if (listed.node() == self_.node()) return self_;
  // Either address may be the older one: a node that shares no arc with this one is seldom heard.
  auto heard = hooks_.latest(listed);
  return health_.silent_for(heard) ? listed : heard;
}

std::optional<Duration> BlockPeers::silent_for(const PlacementTable& table, NodeIndex node) {
  return health_.has_faults() ? health_.silent_for(address_of(table.nodes[node].peer())) : std::nullopt;
}

std::optional<Duration> BlockPeers::pinged_for(const PlacementTable& table, NodeIndex node) {
  return health_.pinged_for(endpoint_of(address_of(table.nodes[node].peer())));
}

bool BlockPeers::is_slow(const PlacementTable& table, NodeIndex node) {
  return health_.has_faults() && health_.is_slow(endpoint_of(address_of(table.nodes[node].peer())));
}

bool BlockPeers::is_relayed(const PlacementTable& table, NodeIndex node) {
  return health_.has_faults() && health_.relay_for(endpoint_of(address_of(table.nodes[node].peer())));
}

bool BlockPeers::is_moving(const PlacementTable& table, NodeIndex node) {
  return health_.is_moving(endpoint_of(address_of(table.nodes[node].peer())));
}

bool BlockPeers::is_unheard(const PlacementTable& table, NodeIndex node) const {
  return health_.is_unheard(table.nodes[node].peer().node());
}

bool BlockPeers::is_down(const PlacementTable& table, NodeIndex node) {
  const auto silence = silent_for(table, node);
  if (!silence || (*silence < kDownAfter && !table.is_out(node))) return false;
  // After a partition has healed, seconds may pass before the next ping shows that.
  Uuid id;
  return !Uuid::parse(table.nodes[node].peer().node(), id) || hooks_.last_heard(id) + kHeardLately <= runtime_.now();
}

awaitable<Result<Reply>> BlockPeers::call(const PlacementTable& table, NodeIndex node, Request request,
                                          Duration timeout) {
  return hooks_.call(address_of(table.nodes[node].peer()), std::move(request), timeout);
}

awaitable<Result<Reply>> BlockPeers::ask(const PlacementTable& table, NodeIndex node, Request request,
                                         Duration timeout) {
  return client_.ask_holder(address_of(table.nodes[node].peer()), std::move(request), timeout);
}

awaitable<Result<BlockPart>> BlockPeers::read(TablePtr table, NodeIndex node, wire::GetBlock get, Duration timeout) {
  Request request;
  auto& wanted = *request.header.mutable_get_block() = get;
  wanted.set_to(table->nodes[node].peer().node());
  wanted.set_version(table->version);
  CO_TRY(auto reply, co_await call(*table, node, std::move(request), timeout));
  const auto& header = reply.header.block();
  if (crc32c(reply.payload.view()) != header.crc())
    co_return Error{Errc::corrupt,
                    fmt::format("block {} of arc {} was corrupted in transit", hex(get.block()), table_in(get))};
  co_return BlockPart{std::move(reply.payload), header.block_length(), header.block_crc(), header.crc()};
}

awaitable<Result<Reply>> BlockPeers::write(const PlacementTable& table, ShardPlace place, const std::string& block,
                                           const BlockPart& shard, Priority priority, Duration timeout) {
  return call(table, place.node, shard_request(table, place, block, shard, priority), timeout);
}

awaitable<Result<Reply>> BlockPeers::write_from(NodeIndex source, TablePtr table, ShardPlace place, std::string block,
                                                BlockPart replica, Duration timeout) {
  auto request = shard_request(*table, place, block, replica, Priority::user);
  request.header.set_ring(client_.ring().bytes());
  request.payload = {};
  const auto to = endpoint_of(address_of(table->nodes[place.node].peer()));
  const auto relay = endpoint_of(address_of(table->nodes[source].peer()));
  co_return answered(
      unwrap_reply(to, co_await client_.call(relay, wrap_for_relay(to, std::move(request), timeout), timeout)));
}

void BlockPeers::post(const wire::Peer& to, wire::PlacementNews news) {
  Request request;
  *request.header.mutable_placement_news() = std::move(news);
  hooks_.post(endpoint_of(address_of(to)), std::move(request));
}

BucketComparison BlockPeers::compare(const TablePtr& table, const Buckets& buckets) {
  return {runtime_, table, buckets, [this, table](NodeIndex node, Request request) {
            return call(*table, node, std::move(request), kComparisonTimeout);
          }};
}

}  // namespace chordfs
