#include "daemon/node/blocks/block_finder.h"

#include <fmt/core.h>

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kHedgeAfter = 300ms, kReplicaReadTimeout = 3s;
}

awaitable<Result<BlockPart>> read_replica(BlockPeers& peers, TablePtr table, NodeIndex node, wire::GetBlock get,
                                          Duration timeout) {
  Request request;
  auto& wanted = *request.header.mutable_get_block() = get;
  wanted.set_here(true);
  wanted.set_to(table->nodes[node].peer().node());
  CO_TRY(auto reply, co_await peers.call(*table, node, std::move(request), timeout));
  const auto& header = reply.header.block();
  if (crc32c(reply.payload.view()) != header.crc())
    co_return Error{Errc::corrupt,
                    fmt::format("block {} of arc {} was altered on its way", hex(get.block()), get.arc())};
  co_return BlockPart{std::move(reply.payload), header.block_length(), header.crc()};
}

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
  auto part = co_await read_replica(peers_, search->table, node, search->get, kReplicaReadTimeout);
  if (part)
    search->found = *std::move(part);
  else if (part.code() == Errc::corrupt || part.code() == Errc::io_error)
    search->damage = part.error();
  else if (part.code() != Errc::no_block)
    search->silent.insert(node);
}

awaitable<void> BlockFinder::ask_all(std::shared_ptr<Search> search, std::span<const NodeIndex> nodes) {
  for (const auto node : nodes) {
    if (search->found) co_return;
    const auto before = search->asking;
    tasks_.spawn("look for a block", ask_node(search, node));
    if (search->asking > before) co_await search->changed.wait_for(runtime_, kHedgeAfter);
  }
  while (!search->found && search->asking > 0) co_await search->changed.wait();
}

Result<void> BlockFinder::check_answers(const Search& search) {
  const auto& table = *search.table;
  const auto& silent = search.silent;
  const bool only_out = std::ranges::all_of(silent, [&](NodeIndex node) { return table.is_out(node); });
  if (only_out && silent.size() < table.row_of(search.get.block()).min_copies() && !tasks_.stopping()) return {};
  const bool all_down = std::ranges::all_of(silent, [&](NodeIndex node) { return peers_.is_down(table, node); });
  return {
      all_down ? Errc::unavailable : Errc::busy,
      fmt::format("block {} of arc {}: the nodes that may have it do not answer", hex(search.get.block()), table.arc)};
}

awaitable<Result<BlockPart>> BlockFinder::find(TablePtr table, wire::GetBlock get) {
  for (;;) {
    const auto search = std::make_shared<Search>(table, get);
    const auto& row = table->row_of(get.block());
    co_await ask_all(search, row.listed());
    // A former holder deletes a block only after the holders have it, so they are asked once more after it.
    if (!row.formers().empty() && !planted(Defect::miss_against_flow)) co_await ask_all(search, row.holders());
    if (search->found) co_return *search->found;

    if (!planted(Defect::miss_not_confirmed)) {
      CO_TRY(auto newest, co_await tables_.fetch(table->arc));
      if (newest && newest->version != table->version) {
        table = std::move(newest);
        continue;
      }
    }
    CO_TRY_VOID(check_answers(*search));
    if (search->damage)
      co_return Error{Errc::corrupt, fmt::format("block {} of arc {} has no sound replica: {}", hex(get.block()),
                                                 table->arc, search->damage->context)};
    co_return Error{Errc::no_block, fmt::format("no node has block {} of arc {}", hex(get.block()), table->arc)};
  }
}

}  // namespace chordfs
