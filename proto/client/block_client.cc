#include "proto/client/block_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace chordfs {

namespace {

wire::GetBlock part_of(ArcNumber arc, const std::string& block, std::uint32_t offset, std::uint32_t length) {
  wire::GetBlock part;
  part.set_arc(arc);
  part.set_block(block);
  part.set_offset(offset);
  part.set_length(length);
  return part;
}

constexpr std::size_t kHoldersTried = 2;
constexpr Duration kFullNodeAvoidedFor = 10s;
constexpr std::size_t kTableBytesPerNode = 200;

/// Returns true for an error that another node would report as well.
bool is_verdict(Errc code) {
  return code == Errc::no_block || code == Errc::corrupt || code == Errc::stale || code == Errc::disk_full ||
         code == Errc::session_closed || code == Errc::cancelled;
}
}  // namespace

BlockClient::BlockClient(const Client& client, Router& router)
    : client_(client), router_(router), suspects_(router.runtime(), std::bind_front(&Router::call, &router)) {}

void BlockClient::learn(const wire::Reply& reply) {
  for (const auto& node : reply.full()) full_until_[node.node()] = router_.runtime().now() + kFullNodeAvoidedFor;
  if (!reply.has_placement()) return;
  auto table = PlacementTable::parse(reply.placement());
  if (!table) return;
  const auto arc = table->arc;
  const auto bytes = sizeof(PlacementTable) + table->nodes.size() * kTableBytesPerNode;
  tables_.put(arc, std::make_shared<const PlacementTable>(*std::move(table)), bytes);
}

BlockClient::Table BlockClient::table_of(ArcNumber arc) {
  const auto* known = tables_.find(arc);
  return known == nullptr ? nullptr : *known;
}

int BlockClient::placement_cost(std::string_view block) {
  std::erase_if(full_until_, [now = router_.runtime().now()](const auto& one) { return one.second <= now; });
  if (full_until_.empty() && suspects_.empty()) return 0;
  const auto table = table_of(client_.arc_of_block(block));
  if (!table) return 1;
  return 2 * static_cast<int>(std::ranges::count_if(table->row_of(block).holders(), [&](NodeIndex node) {
           const auto& peer = table->nodes[node].peer();
           return full_until_.contains(peer.node()) || suspects_.has(peer);
         }));
}

template <class Wanted>
awaitable<Result<Reply>> BlockClient::call(Request& request, Wanted& wanted) {
  const auto table = table_of(wanted.arc());
  const auto holders = table ? table->row_of(wanted.block()).holders() : std::span<const NodeIndex>();
  wanted.set_version(table ? table->version : 0);
  wanted.set_direct(true);
  // The hash spreads the load over the holders, and keeps each block in the cache of one of them.
  std::vector<NodeIndex> order(holders.begin(), holders.end());
  if (!order.empty())
    std::ranges::rotate(order,
                        order.begin() + static_cast<std::ptrdiff_t>(hash_of_block(wanted.block()) % order.size()));
  // A replica on this machine is read without the network.
  const auto is_local = [&](NodeIndex node) { return router_.is_local(endpoint_of(table->nodes[node].peer())); };
  if (request.header.has_get_block()) std::ranges::rotate(order, std::ranges::find_if(order, is_local));
  for (std::size_t i = 0, tried = 0; i < holders.size() && tried < kHoldersTried; ++i) {
    const auto& holder = table->nodes[order[i]].peer();
    // The Router and the Suspects share what they learn, so that a frozen node costs a call one wait and not two.
    if (suspects_.has(holder) || router_.is_silent(endpoint_of(holder))) continue;
    ++tried;
    ++router_.runtime().counts().of("requests to arcs");
    const auto began = router_.runtime().now();
    auto reply = co_await suspects_.call(holder, request, timeout_.get());
    if (reply || reply.code() == Errc::timed_out) timeout_.observe(router_.runtime().now() - began);
    if (reply || is_verdict(reply.code())) co_return reply;
    if (reply.code() != Errc::unreachable) break;
    router_.was_silent(endpoint_of(holder));
  }
  wanted.set_direct(false);
  co_return co_await router_.call_arc(wanted.arc(), request);
}

awaitable<Result<void>> BlockClient::put_block(std::string block, Bytes contents, KnownCrc crc) {
  auto arc = client_.arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_crc(crc ? *crc : crc32c(contents.view()));
  put.set_block(std::move(block));
  request.payload = std::move(contents);
  CO_TRY_VOID(co_await call(request, put));
  co_return Result<void>();
}

awaitable<Result<Bytes>> BlockClient::get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                                KnownCrc crc) {
  auto arc = client_.arc_of_block(block);
  ++router_.runtime().counts().of(kBlocksAskedFor);
  Request request;
  auto& get = *request.header.mutable_get_block() = part_of(arc, block, offset, length);
  CO_TRY(auto reply, co_await call(request, get));
  if (crc32c(reply.payload.view()) != reply.header.block().crc())
    co_return Error{Errc::corrupt, fmt::format("block {} of arc {} was altered on its way", hex(block), arc)};
  if (crc && *crc != reply.header.block().crc())
    co_return Error{Errc::corrupt, fmt::format("block {} is not what the file's map says", hex(block))};
  co_return std::move(reply.payload);
}

awaitable<Result<std::uint32_t>> BlockClient::copy_block(std::string block, std::string from, std::uint32_t offset,
                                                         std::uint32_t length) {
  auto arc = client_.arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_block(std::move(block));
  *put.mutable_from() = part_of(client_.arc_of_block(from), from, offset, length);
  CO_TRY(auto reply, co_await call(request, put));
  co_return reply.header.block().crc();
}

awaitable<Result<void>> BlockClient::drop_blocks(ArcNumber arc, std::vector<std::string> blocks) {
  Request request;
  request.header.mutable_drop_block()->set_arc(arc);
  for (auto& block : blocks) request.header.mutable_drop_block()->add_blocks(std::move(block));
  CO_TRY_VOID(co_await router_.call_arc(arc, std::move(request)));
  co_return Result<void>();
}

}  // namespace chordfs
