#include "daemon/node/blocks/block_finder.h"

#include <fmt/core.h>

#include <algorithm>

#include "daemon/store/blocks/reed_solomon.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kHedgeAfter = 300ms, kShardReadTimeout = 3s;

/// A shard is deleted only after its successor is complete. Within one epoch a block takes at most two such steps, to
/// the holders of replicas and then into the code, and each can make one search miss it.
int searches_needed(const PlacementTable& table) {
  if (planted(Defect::miss_against_flow)) return 1;
  return table.layout.is_coded() ? 3 : 2;
}
}  // namespace

awaitable<void> BlockFinder::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> BlockFinder::ask_node(std::shared_ptr<Search> search, NodeIndex node) {
  ++search->asking;
  const AtEnd end([&] {
    --search->asking;
    search->changed.notify_all();
  });
  const auto& table = *search->table;
  const auto reply =
      co_await peers_.call(table, node, {inventory_request(table, node, search->get.block()), {}}, kShardReadTimeout);
  if (!reply) {
    search->silent.insert(node);
    co_return;
  }
  for (const auto& stored : inventory_in(reply->header, node)) {
    search->range.offer(stored);
    search->has_seen_shards = true;
    search->has_seen_fragments = search->has_seen_fragments || stored.shard.is_fragment();
  }
}

awaitable<void> BlockFinder::read_shard(std::shared_ptr<Search> search, RangeRead::Step step) {
  ++search->reading;
  const AtEnd end([&] {
    --search->reading;
    search->changed.notify_all();
  });
  auto get = search->get;
  get.set_here(true);
  get.set_shard(step.from.shard.number());
  get.set_offset(step.offset);
  get.set_length(step.length);
  const bool is_paced = get.priority() != 0;
  const auto began = runtime_.now();
  const auto timeout = is_paced ? background_timeout_.get() : kShardReadTimeout;
  auto part = co_await peers_.read(search->table, step.from.node, std::move(get), timeout);
  if (is_paced && (part || part.code() == Errc::timed_out)) background_timeout_.observe(runtime_.now() - began);
  if (search->found) co_return;
  if (part) {
    search->found = search->range.received(step, *std::move(part));
    co_return;
  }
  search->range.failed(step);
  if (part.code() == Errc::corrupt || part.code() == Errc::io_error)
    search->damage = part.error();
  else if (part.code() != Errc::no_block)
    search->silent.insert(step.from.node);
}

awaitable<std::shared_ptr<BlockFinder::Search>> BlockFinder::search_once(TablePtr table, wire::GetBlock get) {
  const auto search = std::make_shared<Search>(table, get, RangeRead(get.offset(), get.length()));
  // Slow nodes are asked only if the others do not suffice.
  std::vector<NodeIndex> slow;
  for (const auto node : table->row_of(get.block()).listed())
    if (peers_.is_slow(*table, node))
      slow.push_back(node);
    else
      tasks_.spawn("look for a block", ask_node(search, node));
  for (const auto began = runtime_.now(); !search->found && !tasks_.stopping();) {
    const auto now = runtime_.now();
    const auto means =
        search->asking > 0 && now < began + kHedgeAfter ? RangeRead::Means::cheap : RangeRead::Means::any;
    // Background reads wait their turn at the disk, so a slow one is no sign of trouble.
    const auto steps = search->range.next(means, now, get.priority() == 0 ? now + kHedgeAfter : Time::max());
    for (const auto& step : steps) tasks_.spawn("read a shard", read_shard(search, step));
    if (!steps.empty()) continue;
    if (search->reading == 0 && means == RangeRead::Means::any && !slow.empty()) {
      for (const auto node : std::exchange(slow, {})) tasks_.spawn("look for a block", ask_node(search, node));
      continue;
    }
    if (search->asking + search->reading == 0) break;
    co_await search->changed.wait_for(runtime_, kHedgeAfter);
  }
  decodings_ += search->range.has_decoded() ? 1 : 0;
  co_return search;
}

Error BlockFinder::failure_of(const Search& search) {
  const auto& table = *search.table;
  // A forgotten node stays a holder if no other can replace it, but nobody waits for it.
  auto silent = search.silent;
  std::erase_if(silent, [&](NodeIndex node) { return table.nodes[node].state() == wire::Roster::FORGOTTEN; });
  const auto block = fmt::format("block {} of arc {}", hex(search.get.block()), table.id);
  const bool only_out = std::ranges::all_of(silent, [&](NodeIndex node) { return table.is_out(node); });
  // One silent node may have the fragment that is missing.
  const auto enough_to_hide = search.has_seen_fragments ? 1 : table.row_of(search.get.block()).min_copies();
  if (!only_out || silent.size() >= enough_to_hide || tasks_.stopping()) {
    const bool all_down = std::ranges::all_of(silent, [&](NodeIndex node) { return peers_.is_down(table, node); });
    return {all_down ? Errc::unavailable : Errc::busy, block + ": the nodes that may hold it do not answer"};
  }
  if (!search.has_seen_shards) return {Errc::no_block, "no node has " + block};
  return {Errc::corrupt, fmt::format("{} has {}{}", block,
                                     search.has_seen_fragments ? "too few intact fragments" : "no intact replica",
                                     search.damage ? ": " + search.damage->context : "")};
}

awaitable<Result<BlockPart>> BlockFinder::find(TablePtr table, wire::GetBlock get) {
  for (int searches = 1;; ++searches) {
    const auto search = co_await search_once(table, get);
    if (auto& found = search->found) co_return *found;
    auto failure = failure_of(*search);
    // The caller tries again after busy, so further searches would only make it wait.
    if (searches < searches_needed(*table) && failure.code != Errc::busy) {
      REACHED("block search is repeated");
      continue;
    }
    if (planted(Defect::miss_not_confirmed)) co_return failure;
    CO_TRY(auto newest, co_await tables_.fetch(table->id));
    if (!newest || newest->version == table->version) co_return failure;
    REACHED("block search restarts with a newer table");
    table = std::move(newest);
    searches = 0;
  }
}

awaitable<Result<std::vector<BlockPart>>> BlockFinder::encode(TablePtr table, std::string block, Layout layout,
                                                              Priority priority) {
  CO_TRY(const auto whole, co_await find(table, whole_block(table->id, std::move(block), priority)));
  co_return encode_block(layout, whole);
}

}  // namespace chordfs
