#include "proto/client/block_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/limits.h"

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
/// A call must outlast the ping beside it. Otherwise a frozen holder passes for a slow one, and the request waits for
/// it again at the arc's leader.
constexpr Duration kHolderTimeoutMin = Suspects::kPingAfter + Suspects::kPingPatience + 250ms;
/// A read of this size is cheaper with a second request than through a leader that has to fetch it.
TUNABLE(std::uint32_t, kReferredBytesMin, 256U << 10, 2048);
constexpr Duration kFullNodeAvoidedFor = 10s, kUnheardNodeAvoidedFor = 1s;
constexpr std::size_t kTableBytesPerNode = sizeof(std::shared_ptr<void>);

/// Returns true for an error that another node would report as well.
bool is_verdict(Errc code) {
  return code == Errc::no_block || code == Errc::corrupt || code == Errc::stale || code == Errc::disk_full ||
         code == Errc::exists || code == Errc::session_closed || code == Errc::cancelled;
}

bool describes_another_block(const wire::BlockReply& reply, const BlockFacts& known) {
  // Nodes before version 0.3 send only the length.
  return (known.length != 0 && reply.block_length() != known.length) ||
         (known.crc && reply.block_crc() != 0 && reply.block_crc() != *known.crc);
}
}  // namespace

BlockClient::BlockClient(const Client& client, Router& router)
    : client_(client), router_(router), suspects_(router.runtime(), std::bind_front(&Router::call, &router)) {}

void BlockClient::learn(const wire::Reply& reply) {
  for (const auto& node : reply.full()) full_until_[node.node()] = router_.runtime().now() + kFullNodeAvoidedFor;
  for (const auto& node : reply.leases().unheard())
    unheard_until_[node] = router_.runtime().now() + kUnheardNodeAvoidedFor;
  if (!reply.has_placement()) return;
  auto table = PlacementTable::parse(reply.placement());
  if (!table) return;
  is_erasure_coded_ = table->layout.is_coded();
  table_nodes_.share(table->nodes);
  const auto arc = table->arc;
  const auto bytes = sizeof(PlacementTable) + table->nodes.size() * kTableBytesPerNode +
                     2 * sizeof(NodeIndex) * kBuckets * table->layout.width();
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
  const auto is_in_the_way = [&](NodeIndex node) {
    const auto& peer = table->nodes[node].peer();
    return full_until_.contains(peer.node()) || suspects_.has(peer);
  };
  const auto& row = table->row_of(block);
  // If every node has a fragment of each block, no identifier avoids any of them.
  const auto slots = row.slots().size() < table->nodes.size() ? std::ranges::count_if(row.slots(), is_in_the_way) : 0;
  return 2 * static_cast<int>(std::ranges::count_if(row.holders(), is_in_the_way) + slots);
}

/// The Router and the Suspects share what they learn, so that a frozen node costs a call one wait and not two.
bool BlockClient::is_silent(const wire::Peer& node) {
  return suspects_.has(node) || router_.is_silent(endpoint_of(node));
}

BlockClient::Route BlockClient::route_for(ArcNumber arc, std::string_view block, std::size_t block_length) {
  Route route{table_of(arc)};
  if (!route.table) return route;
  const auto& row = route.table->row_of(block);
  const auto holders = route.table->layout.codes(block_length) ? row.slots() : row.holders();
  // The hash spreads the load over the holders, and keeps each block in the cache of one of them.
  std::ranges::rotate_copy(holders,
                           holders.begin() + static_cast<std::ptrdiff_t>(hash_of_block(block) % holders.size()),
                           std::back_inserter(route.nodes));
  return route;
}

template <class Wanted>
awaitable<Result<Reply>> BlockClient::call(Request& request, Wanted& wanted, Route route) {
  wanted.set_version(route.table ? route.table->version : 0);
  wanted.set_direct(true);
  // Mounts that write one file wait for one another, so each must not find a dead node by a timeout of its own.
  std::erase_if(unheard_until_, [now = router_.runtime().now()](const auto& one) { return one.second <= now; });
  const auto is_heard = [&](NodeIndex node) {
    return !unheard_until_.contains(route.table->nodes[node].peer().node());
  };
  if (!unheard_until_.empty()) {
    REACHED("block request avoids a node that a leader does not hear");
    std::ranges::rotate(route.nodes, std::ranges::find_if(route.nodes, is_heard));
  }
  for (std::size_t i = 0, tried = 0; i < route.nodes.size() && tried < kHoldersTried; ++i) {
    const auto& holder = route.table->nodes[route.nodes[i]].peer();
    if (is_silent(holder)) continue;
    ++tried;
    ++router_.runtime().counts().of("requests to arcs");
    const auto began = router_.runtime().now();
    auto reply = co_await suspects_.call(holder, request, std::max(timeout_.get(), kHolderTimeoutMin));
    if (reply || reply.code() == Errc::timed_out) timeout_.observe(router_.runtime().now() - began);
    if (reply || is_verdict(reply.code())) co_return reply;
    if (reply.code() != Errc::unreachable) break;
    REACHED("block request tries the next holder");
    router_.was_silent(endpoint_of(holder));
  }
  REACHED_IF(route.table, "block request falls back to the leader");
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
  CO_TRY_VOID(co_await call(request, put, route_for(arc, put.block(), request.payload.size())));
  co_return Result<void>();
}

awaitable<Result<Bytes>> BlockClient::get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                                BlockFacts known) {
  auto arc = client_.arc_of_block(block);
  ++router_.runtime().counts().of(kBlocksAskedFor);
  const auto attempt = [&](bool may_be_referred) {
    auto route = route_for(arc, block, known.length);
    // A node on this machine is read without the network.
    const auto is_local = [&](NodeIndex node) {
      return router_.is_local(endpoint_of(route.table->nodes[node].peer()));
    };
    std::ranges::rotate(route.nodes, std::ranges::find_if(route.nodes, is_local));
    const bool is_coded = route.table && route.table->layout.codes(known.length) && length > 0 && offset < known.length;
    auto get = part_of(arc, block, offset, length);
    get.set_may_refer(may_be_referred);
    return is_coded ? read_fragments(std::move(get), std::move(route), known)
                    : read(std::move(get), std::move(route), known);
  };
  const bool may_be_referred = !table_of(arc) && std::min(length, known.length) >= kReferredBytesMin;
  CO_TRY(auto range, co_await attempt(may_be_referred));
  if (range.is_referral) {
    REACHED("block read is referred to a holder");
    CO_TRY(range, co_await attempt(false));
  }
  const bool is_whole = offset == 0 && length >= known.length;
  if (!range.is_foreign && (!is_whole || !known.crc || *known.crc == range.crc)) co_return std::move(range.bytes);
  CO_TRY(const auto whole, co_await find_matching(arc, std::move(block), known));
  co_return whole.slice(offset, length);
}

/// The whole block is read because only then does a node notice that its fragments do not belong together.
awaitable<Result<Bytes>> BlockClient::find_matching(ArcNumber arc, std::string block, BlockFacts known) {
  const auto holders = route_for(arc, block, known.length);
  for (const auto node : holders.nodes) {
    auto whole = co_await read(part_of(arc, block, 0, kBlockBytesMax), {holders.table, std::vector(1, node)}, known);
    if (whole.code() == Errc::cancelled) co_return whole.error();
    if (whole && !whole->is_foreign && known.crc.value_or(whole->crc) == whole->crc) co_return std::move(whole->bytes);
  }
  co_return Error{Errc::corrupt,
                  fmt::format("no holder has block {} with the size and checksum in the file's metadata", hex(block))};
}

awaitable<Result<BlockClient::Checked>> BlockClient::read(wire::GetBlock get, Route route, BlockFacts known) {
  Request request;
  auto& wanted = *request.header.mutable_get_block() = std::move(get);
  CO_TRY(auto reply, co_await call(request, wanted, std::move(route)));
  if (crc32c(reply.payload.view()) != reply.header.block().crc())
    co_return Error{Errc::corrupt,
                    fmt::format("block {} of arc {} was corrupted in transit", hex(wanted.block()), wanted.arc())};
  co_return Checked{std::move(reply.payload), reply.header.block().crc(),
                    wanted.may_refer() && reply.header.block().referred(),
                    describes_another_block(reply.header.block(), known)};
}

awaitable<Result<BlockClient::Checked>> BlockClient::read_fragments(wire::GetBlock get, Route route, BlockFacts known) {
  const auto& table = *route.table;
  const auto block_length = known.length;
  const auto each = table.layout.fragment_length(block_length);
  const auto end = get.offset() + std::min(get.length(), block_length - get.offset()), first = get.offset() / each;
  const auto holders = table.row_of(get.block()).slots().subspan(first, (end - 1) / each - first + 1);
  // A node that decodes reads a whole stripe anyway, so it is asked for all of it.
  if (end - get.offset() > each &&
      std::ranges::any_of(holders, [&](NodeIndex node) { return is_silent(table.nodes[node].peer()); }))
    co_return co_await read(std::move(get), std::move(route), known);
  std::vector<Bytes> runs(holders.size());
  std::vector<std::uint32_t> crcs(holders.size());
  bool is_foreign = false;
  const auto read_one = [&](std::size_t i) -> awaitable<Result<void>> {
    const auto begin = static_cast<std::uint32_t>(first + i) * each, from = std::max(begin, get.offset());
    auto own = route;
    std::ranges::iter_swap(own.nodes.begin(), std::ranges::find(own.nodes, holders[i]));
    CO_TRY(auto part, co_await read(part_of(get.arc(), get.block(), from, std::min(begin + each, end) - from),
                                    std::move(own), known));
    is_foreign = is_foreign || part.is_foreign;
    runs[i] = std::move(part.bytes);
    crcs[i] = part.crc;
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await (holders.size() == 1 ? read_one(0)
                                            : at_once(router_.runtime(), holders.size(), holders.size(), read_one)));
  Checked all{.bytes = concatenated(runs), .crc = crcs.front(), .is_foreign = is_foreign};
  for (std::size_t i = 1; i < runs.size(); ++i) all.crc = Crc32cJoiner(runs[i].size()).join(all.crc, crcs[i]);
  co_return all;
}

awaitable<Result<std::uint32_t>> BlockClient::copy_block(std::string block, std::string from, std::uint32_t offset,
                                                         std::uint32_t length) {
  auto arc = client_.arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_block(std::move(block));
  *put.mutable_from() = part_of(client_.arc_of_block(from), from, offset, length);
  CO_TRY(auto reply, co_await call(request, put, route_for(arc, put.block(), length)));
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
