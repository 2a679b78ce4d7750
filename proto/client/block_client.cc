#include "proto/client/block_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>

#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/io_threads.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {

wire::GetBlock part_of(TableId id, const std::string& block, std::uint32_t offset, std::uint32_t length) {
  wire::GetBlock part;
  part.set_table(id.number());
  part.set_block(block);
  part.set_offset(offset);
  part.set_length(length);
  return part;
}

constexpr std::size_t kHoldersTried = 2;
/// A call must outlast the ping beside it. Otherwise a frozen holder passes for a slow one, and the request waits for
/// it again at the arc's leader.
constexpr Duration kHolderTimeoutMin = kSlowCallAfter + kPingPatience + 250ms;
constexpr Duration kHedgeAfterMin = 30ms;
constexpr int kHedgeAfterTimes = 4;
/// A transfer of this size is cheaper with a second request than through a leader that lacks the block.
TUNABLE(std::uint32_t, kReferredBytesMin, 256U << 10, 2048);
constexpr Duration kFullNodeAvoidedFor = 10s, kUnheardNodeAvoidedFor = 1s;
constexpr std::size_t kTableBytesPerNode = sizeof(std::shared_ptr<void>);

/// Returns true for an error that another node would report as well.
bool is_verdict(Errc code) {
  return code == Errc::no_block || code == Errc::corrupt || code == Errc::stale || code == Errc::disk_full ||
         code == Errc::exists || code == Errc::session_closed || code == Errc::cancelled;
}

PeerHealth::Transfer transfer_of(const Request& request) {
  return request.header.has_put_block() ? PeerHealth::Transfer::put : PeerHealth::Transfer::read;
}

bool describes_another_block(const wire::BlockReply& reply, const BlockFacts& known) {
  // Nodes before version 0.3 send only the length.
  return (known.length != 0 && reply.block_length() != known.length) ||
         (known.crc && reply.block_crc() != 0 && reply.block_crc() != *known.crc);
}
}  // namespace

BlockClient::BlockClient(const Client& client, Router& router)
    : client_(client), router_(router), health_(router.health()), calls_(router.runtime()) {}

void BlockClient::learn(const wire::Reply& reply) {
  for (const auto& node : reply.full())
    full_until_[{reply.full_class(), node.node()}] = router_.runtime().now() + kFullNodeAvoidedFor;
  for (const auto& node : reply.leases().unheard()) health_.note_unheard(node, kUnheardNodeAvoidedFor);
  if (reply.has_placement()) take_table(reply.placement());
}

void BlockClient::take_table(const wire::Placement& placement) {
  auto table = PlacementTable::parse(placement);
  if (!table || !table->id.is_among(client_.arcs().count())) return;
  is_erasure_coded_[table->id.storage_class()] = table->layout.is_coded();
  table_nodes_.share(table->nodes);
  const auto id = table->id;
  const auto bytes = sizeof(PlacementTable) + table->nodes.size() * kTableBytesPerNode +
                     2 * sizeof(NodeIndex) * kBuckets * table->layout.width();
  tables_.put(id, std::make_shared<const PlacementTable>(*std::move(table)), bytes);
}

BlockClient::Table BlockClient::table_of(TableId id) {
  const auto* known = tables_.find(id);
  return known == nullptr ? nullptr : *known;
}

int BlockClient::placement_cost(std::string_view block) {
  std::erase_if(full_until_, [now = router_.runtime().now()](const auto& one) { return one.second <= now; });
  if (full_until_.empty() && health_.suspects().empty()) return 0;
  const auto table = table_of(client_.table_of_block(block));
  if (!table) return 1;
  const auto is_in_the_way = [&](NodeIndex node) {
    const auto& peer = table->nodes[node].peer();
    return full_until_.contains({table->id.storage_class(), peer.node()}) || health_.silent_for(peer);
  };
  const auto& row = table->row_of(block);
  // If every node has a fragment of each block, no identifier avoids any of them.
  const auto slots = row.slots().size() < table->nodes.size() ? std::ranges::count_if(row.slots(), is_in_the_way) : 0;
  return 2 * static_cast<int>(std::ranges::count_if(row.holders(), is_in_the_way) + slots);
}

bool BlockClient::is_avoided(const wire::Peer& node) {
  return health_.has_faults() && (health_.is_suspect(node) || health_.is_slow(endpoint_of(node)));
}

BlockClient::Route BlockClient::route_for(TableId id, std::string_view block, std::size_t block_length) {
  Route route{table_of(id)};
  if (!route.table) return route;
  const auto& row = route.table->row_of(block);
  const auto holders = route.table->layout.codes(block_length) ? row.slots() : row.holders();
  // The hash spreads the load over the holders, and keeps each block in the cache of one of them.
  std::ranges::rotate_copy(holders,
                           holders.begin() + static_cast<std::ptrdiff_t>(hash_of_block(block) % holders.size()),
                           std::back_inserter(route.nodes));
  return route;
}

BlockClient::Route BlockClient::ranked(Route route, PeerHealth::Transfer kind, std::size_t bytes) {
  if (route.table) rank_holders(router_, *route.table, route.nodes, kind, bytes, putting_);
  return route;
}

awaitable<Result<Reply>> BlockClient::call_holder(wire::Peer holder, Request request) {
  auto& runtime = router_.runtime();
  ++runtime.counts().of("requests to arcs");
  const auto kind = transfer_of(request);
  const auto sent = request.payload.size() + request.header.put_block().from().length();
  const auto began = runtime.now();
  auto reply = co_await router_.call_holder(holder, std::move(request), std::max(timeout_.get(), kHolderTimeoutMin));
  if (reply || reply.code() == Errc::timed_out) {
    const auto now = runtime.now();
    timeout_.observe(now - began);
    auto& times = health_.times(endpoint_of(holder), kind);
    if (reply) times.note_success(now);
    times.add(sent + (reply ? reply->payload.size() : 0), now - began, now);
  }
  co_return reply;
}

/// The calls of one hedged request. It succeeds with the first of them, and fails with the last or with a final
/// refusal.
struct BlockClient::Race {
  int running = 0;
  OneShot<Result<Reply>> done;
};

awaitable<void> BlockClient::run_in(std::shared_ptr<Race> race, wire::Peer holder, Request request) {
  Result<Reply> reply = Error{Errc::cancelled, "the program is stopping"};
  ++race->running;
  const AtEnd end([&, is_put = request.header.has_put_block()] {
    if (is_put) putting_.erase(putting_.find(holder.node()));
    if (--race->running == 0 || reply || (is_put && is_verdict(reply.code()))) race->done.set(std::move(reply));
  });
  reply = co_await call_holder(holder, std::move(request));
}

awaitable<Result<Reply>> BlockClient::call_hedged(const wire::Peer& first, const wire::Peer& second,
                                                  const Request& request) {
  auto& runtime = router_.runtime();
  const auto times_of = [&](const wire::Peer& node) -> auto& {
    return health_.times(endpoint_of(node), transfer_of(request));
  };
  const bool is_put = request.header.has_put_block();
  const auto bytes =
      request.payload.size() + std::min<std::size_t>(request.header.get_block().length(), kBlockBytesMax);
  hedges_.earn(bytes);
  const auto race = std::make_shared<Race>();
  const auto waiting = waits_for(runtime, co_await asio::this_coro::cancellation_state, [&] {
    return (is_put ? "a block to reach node " : "a block from node ") + endpoint_of(first).text();
  });
  const auto start = [&](const wire::Peer& holder) {
    if (is_put) putting_.insert(holder.node());
    calls_.spawn("ask a holder", run_in(race, holder, request));
  };
  start(first);
  for (auto wait = is_put ? kSlowCallAfter : kHedgeAfterMin; !calls_.stopping();
       wait = std::min(2 * wait, kSlowCallAfter)) {
    if (auto reply = co_await race->done.wait_for(runtime, wait)) co_return *std::move(reply);
    const auto now = runtime.now();
    const auto waited = now - waiting.begun();
    // A second put loads all holders again, so the other one must have proved faster meanwhile.
    if (is_put && times_of(second).succeeded_at() <= waiting.begun()) continue;
    // If the other holder's speed is unknown, this node's past stands in for it.
    const auto usual =
        times_of(second).expected(bytes, now).or_else([&] { return times_of(first).expected(bytes, now); });
    // If the other holder is late too, the bottleneck is here.
    if (!usual || waited < kHedgeAfterTimes * *usual || health_.is_moving(endpoint_of(second)) || !hedges_.spend(bytes))
      continue;
    REACHED_IF(!is_put, "slow read is hedged");
    REACHED_IF(is_put, "slow put is hedged");
    ++runtime.counts().of(is_put ? "hedged puts" : "hedged reads");
    times_of(first).add(bytes, waited, now);
    start(second);
    co_return co_await race->done.wait();
  }
  co_return Error{Errc::cancelled, "the program is stopping"};
}

template <class Wanted>
awaitable<Result<Reply>> BlockClient::call(Request& request, Wanted& wanted, Route route) {
  wanted.set_version(route.table ? route.table->version : 0);
  wanted.set_direct(true);
  const auto peer_at = [&](std::size_t i) -> const wire::Peer& { return route.table->nodes[route.nodes[i]].peer(); };
  for (std::size_t i = 0, tried = 0; i < route.nodes.size() && tried < kHoldersTried; ++i) {
    const auto& holder = peer_at(i);
    if (health_.is_suspect(holder)) continue;
    ++tried;
    const bool may_hedge =
        (request.header.has_get_block() || request.payload.size() >= kReferredBytesMin) && i + 1 < route.nodes.size();
    auto reply =
        may_hedge ? co_await call_hedged(holder, peer_at(i + 1), request) : co_await call_holder(holder, request);
    if (reply || is_verdict(reply.code())) co_return reply;
    if (reply.code() != Errc::unreachable && !is_avoided(holder)) break;
    REACHED("block request tries the next holder");
  }
  REACHED_IF(route.table, "block request falls back to the leader");
  wanted.set_direct(false);
  co_return co_await router_.call_arc(table_in(wanted).arc(), request);
}

awaitable<Result<Reply>> BlockClient::call_put(Request& request, std::size_t bytes) {
  auto& put = *request.header.mutable_put_block();
  return call(request, put, ranked(route_for(table_in(put), put.block(), bytes), PeerHealth::Transfer::put, bytes));
}

awaitable<Result<void>> BlockClient::put_block(std::string block, Bytes contents, KnownCrc crc) {
  const auto id = client_.table_of_block(block);
  if (contents.size() >= kReferredBytesMin && !table_of(id)) {
    // Otherwise the block might go to a former leader first, and from the leader to a holder.
    Request question;
    question.header.mutable_query()->set_arc(id.arc());
    question.header.mutable_query()->mutable_query()->mutable_get_placement()->set_storage_class(id.storage_class());
    auto reply = co_await router_.call_arc(id.arc(), std::move(question));
    if (reply.code() == Errc::unavailable) co_return reply.error();
    if (reply && reply->header.query().has_placement()) take_table(reply->header.query().placement());
  }
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_table(id.number());
  put.set_crc(crc ? *crc : crc32c(contents.view()));
  put.set_block(std::move(block));
  request.payload = std::move(contents);
  CO_TRY_VOID(co_await call_put(request, request.payload.size()));
  co_return Result<void>();
}

awaitable<Result<Bytes>> BlockClient::get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                                BlockFacts known) {
  const auto id = client_.table_of_block(block);
  ++router_.runtime().counts().of(kBlocksAskedFor);
  const auto attempt = [&](bool may_be_referred) {
    auto route = ranked(route_for(id, block, known.length), PeerHealth::Transfer::read, length);
    const bool is_coded = route.table && route.table->layout.codes(known.length) && length > 0 && offset < known.length;
    auto get = part_of(id, block, offset, length);
    get.set_may_refer(may_be_referred);
    return is_coded ? read_fragments(std::move(get), std::move(route), known)
                    : read(std::move(get), std::move(route), known);
  };
  const bool may_be_referred = !table_of(id) && std::min(length, known.length) >= kReferredBytesMin;
  CO_TRY(auto range, co_await attempt(may_be_referred));
  if (range.is_referral) {
    REACHED("block read is referred to a holder");
    CO_TRY(range, co_await attempt(false));
  }
  const bool is_whole = offset == 0 && length >= known.length;
  if (!range.is_foreign && (!is_whole || !known.crc || *known.crc == range.crc)) co_return std::move(range.bytes);
  CO_TRY(const auto whole, co_await find_matching(id, std::move(block), known));
  co_return whole.slice(offset, length);
}

/// The whole block is read because only then does a node notice that its fragments do not belong together.
awaitable<Result<Bytes>> BlockClient::find_matching(TableId id, std::string block, BlockFacts known) {
  const auto holders = route_for(id, block, known.length);
  for (const auto node : holders.nodes) {
    auto whole = co_await read(part_of(id, block, 0, kBlockBytesMax), {holders.table, std::vector(1, node)}, known);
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
  std::uint32_t crc = 0;
  co_await IoThreads::compute(reply.payload.size(), [&] { crc = crc32c(reply.payload.view()); });
  if (crc != reply.header.block().crc())
    co_return Error{Errc::corrupt,
                    fmt::format("block {} of arc {} was corrupted in transit", hex(wanted.block()), table_in(wanted))};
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
      std::ranges::any_of(holders, [&](NodeIndex node) { return is_avoided(table.nodes[node].peer()); }))
    co_return co_await read(std::move(get), std::move(route), known);
  std::vector<Bytes> runs(holders.size());
  std::vector<std::uint32_t> crcs(holders.size());
  bool is_foreign = false;
  const auto read_one = [&](std::size_t i) -> awaitable<Result<void>> {
    const auto begin = static_cast<std::uint32_t>(first + i) * each, from = std::max(begin, get.offset());
    auto own = route;
    if (const auto holder = std::ranges::find(own.nodes, holders[i]);
        holder != own.nodes.end() && !is_avoided(table.nodes[*holder].peer()))
      std::rotate(own.nodes.begin(), holder, holder + 1);
    CO_TRY(auto part, co_await read(part_of(table_in(get), get.block(), from, std::min(begin + each, end) - from),
                                    std::move(own), known));
    is_foreign = is_foreign || part.is_foreign;
    runs[i] = std::move(part.bytes);
    crcs[i] = part.crc;
    co_return Result<void>();
  };
  CO_TRY_VOID(holders.size() == 1 ? co_await read_one(0)
                                  : co_await at_once(router_.runtime(), holders.size(), holders.size(), read_one));
  Checked all{.bytes = concatenated(runs), .crc = crcs.front(), .is_foreign = is_foreign};
  for (std::size_t i = 1; i < runs.size(); ++i) all.crc = Crc32cJoiner(runs[i].size()).join(all.crc, crcs[i]);
  co_return all;
}

awaitable<Result<std::uint32_t>> BlockClient::copy_block(std::string block, std::string from, std::uint32_t offset,
                                                         std::uint32_t length) {
  const auto id = client_.table_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_table(id.number());
  put.set_block(std::move(block));
  *put.mutable_from() = part_of(client_.table_of_block(from), from, offset, length);
  CO_TRY(const auto reply, co_await call_put(request, length));
  co_return reply.header.block().crc();
}

awaitable<Result<void>> BlockClient::drop_blocks(TableId id, std::vector<std::string> blocks) {
  Request request;
  request.header.mutable_drop_block()->set_table(id.number());
  for (auto& block : blocks) request.header.mutable_drop_block()->add_blocks(std::move(block));
  CO_TRY_VOID(co_await router_.call_arc(id.arc(), std::move(request)));
  co_return Result<void>();
}

}  // namespace chordfs
