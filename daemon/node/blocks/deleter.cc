#include "daemon/node/blocks/deleter.h"

#include <fmt/core.h>

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/block_id.h"

namespace chordfs {

namespace {
constexpr Duration kDeleteTimeout = 3s;
constexpr std::size_t kNodesToldAtOnce = 32;
}  // namespace

awaitable<std::set<NodeIndex>> Deleter::tell(TablePtr table, Orders orders, bool remember, Disposal disposal) {
  std::vector<NodeIndex> nodes;
  nodes.reserve(orders.size());
  for (const auto& [node, blocks] : orders) nodes.push_back(node);
  std::set<NodeIndex> failed;
  std::ignore =
      co_await at_once(runtime_, nodes.size(), kNodesToldAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
        Request request;
        auto& drop = *request.header.mutable_drop_block();
        drop.set_table(table->id.number());
        drop.set_passed_on(true);
        drop.set_remember(remember);
        drop.set_quarantine(disposal == Disposal::quarantine);
        drop.set_to(table->nodes[nodes[i]].peer().node());
        drop.mutable_blocks()->Add(orders[nodes[i]].begin(), orders[nodes[i]].end());
        if (!co_await peers_.call(*table, nodes[i], std::move(request), kDeleteTimeout)) failed.insert(nodes[i]);
        co_return Result<void>();
      });
  co_return failed;
}

void Deleter::note_deleted(TableId table, const std::string& block, Disposal disposal) {
  recent_.add(table, block, runtime_.now());
  if (disposal == Disposal::quarantine) collected_.add(table, block, runtime_.now());
}

Disposal Deleter::disposal_of(TableId table, const std::string& block) const {
  return collected_.has(table, block, runtime_.now()) ? Disposal::quarantine : Disposal::erase;
}

awaitable<Result<void>> Deleter::delete_everywhere(TablePtr table, std::vector<std::string> blocks, Disposal disposal) {
  Orders orders;
  bool remember = false;
  for (const auto& block : blocks) {
    note_deleted(table->id, block, disposal);
    const auto& row = table->row_of(block);
    for (const auto node : row.listed()) orders[node].push_back(block);
    remember = remember || !row.hints().empty();
  }
  for (const auto& [node, some] : orders) remember = remember || peers_.is_suspect(*table, node);
  auto failed = co_await tell(table, orders, remember, disposal);
  if (!failed.empty() && !remember) failed = co_await tell(table, std::move(orders), true, disposal);
  // A former holder's tombstone is not enough: holders that agree with each other never list the bucket.
  for (const auto& block : blocks)
    for (const auto holders : {table->row_of(block).holders(), table->row_of(block).slots()})
      if (!holders.empty() && std::ranges::all_of(holders, [&](NodeIndex node) { return failed.contains(node); }))
        co_return Error{Errc::unavailable, fmt::format("no holder of block {} answers", hex(block))};
  co_return Result<void>();
}

awaitable<Result<void>> Deleter::delete_here(TableId table, std::vector<std::string> blocks,
                                             BlockStore::Tombstone tombstone, Disposal disposal) {
  for (const auto& block : blocks) note_deleted(table, block, disposal);
  if (planted(Defect::drop_without_tombstone)) tombstone = BlockStore::Tombstone::no;
  return store_.erase(table, std::move(blocks), tombstone, disposal);
}

awaitable<Result<bool>> Deleter::sift(TablePtr table, std::vector<BlockShards>& blocks) {
  const auto self = peers_.self_in(*table);
  std::vector<std::string> absent;
  for (const auto& block : blocks)
    if (!block.is_held_by(self)) absent.push_back(block.id);
  CO_TRY(const auto remembered, co_await store_.with_tombstones(table->id, std::move(absent)));
  std::set deleted(remembered.begin(), remembered.end());
  for (const auto& block : blocks)
    if (is_just_deleted(table->id, block.id)) deleted.insert(block.id);
  if (deleted.empty()) co_return true;
  // `chordfs recover` may have taken back the change that deleted a block. A node that was away then has its last
  // replica.
  const auto named = co_await restore_named({deleted.begin(), deleted.end()});
  REACHED_IF(named && !named->empty(), "file names a block that has a tombstone");
  CO_TRY(const auto kept, co_await store_.quarantined_shards(table->id, {deleted.begin(), deleted.end()}));
  for (const auto& shard : kept) collected_.add(shard.table, shard.id, runtime_.now());
  std::map<Disposal, Orders> orders;
  std::erase_if(blocks, [&](const BlockShards& block) {
    if (!deleted.contains(block.id) || (named && named->contains(block.id))) return false;
    if (named)
      for (const auto& stored : block.shards) orders[disposal_of(table->id, block.id)][stored.node].push_back(block.id);
    return true;
  });
  REACHED_IF(!orders.empty(), "tombstone deletes a replica");
  for (auto& [disposal, some] : orders)
    if (!(co_await tell(table, std::move(some), false, disposal)).empty())
      co_return Error{Errc::busy, "a node has not yet removed its replicas of deleted blocks"};
  co_return named.has_value();
}

awaitable<Result<std::set<std::string>>> Deleter::restore_named(std::vector<std::string> blocks) {
  CO_TRY(auto named, co_await named_among(client_, std::move(blocks)));
  std::map<TableId, std::vector<std::string>> by_table;
  for (const auto& block : named) {
    const auto table = client_.table_of_block(block);
    recent_.erase(table, block);
    collected_.erase(table, block);
    by_table[table].push_back(block);
  }
  for (auto& [table, some] : by_table) CO_TRY_VOID(co_await store_.restore(table, std::move(some)));
  co_return named;
}

awaitable<Result<bool>> Deleter::is_deleted(TableId table, std::string block) {
  if (!is_just_deleted(table, block)) {
    const auto remembered = co_await store_.with_tombstones(table, std::vector(1, block));
    if (!remembered || remembered->empty()) co_return false;
  } else if (disposal_of(table, block) == Disposal::erase) {
    co_return true;
  }
  // Another node may have it in its quarantine.
  const auto named = co_await restore_named(std::vector(1, block));
  if (!named) co_return Error{Errc::busy, named.error().context};
  const bool is_unnamed = named->empty();
  co_return is_unnamed;
}

awaitable<Result<void>> Deleter::look_in_quarantine(TableId table, std::string block) {
  CO_TRY(const auto shards, co_await store_.quarantined_shards(table, std::vector(1, block)));
  if (shards.empty()) co_return Result<void>();
  const auto named = co_await restore_named(std::vector(1, block));
  co_return named ? Result<void>() : Error{Errc::busy, named.error().context};
}

awaitable<Result<wire::ScrubReply>> Deleter::review_quarantine(std::string after) {
  CO_TRY(const auto page, co_await store_.list_quarantine(std::move(after)));
  wire::ScrubReply reply;
  if (page.empty()) co_return reply;
  reply.set_after(block_index::position_of(page.back().name));
  std::map<ArcNumber, std::vector<std::string>> by_inode_arc;
  for (const auto& block : page) by_inode_arc[client_.arc_of_ino(ino_of_block(block.name.id))].push_back(block.name.id);
  auto next = by_inode_arc.begin();
  const auto review = [&](std::size_t) -> awaitable<Result<void>> {
    const auto& blocks = (next++)->second;
    if (const auto named = co_await restore_named(blocks))
      reply.set_restored(reply.restored() + named->size());
    else
      reply.set_blocks(reply.blocks() + blocks.size());
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(runtime_, by_inode_arc.size(), kNodesToldAtOnce, review));
  co_return reply;
}

awaitable<Result<void>> Deleter::store_unless_deleted(BlockName name, BlockPart shard, Priority priority) {
  if (!is_just_deleted(name.table, name.id)) {
    CO_TRY_VOID(co_await store_.put(name, std::move(shard), priority));
    if (!is_just_deleted(name.table, name.id)) co_return Result<void>();
    REACHED("block is deleted while it is stored");
    CO_TRY_VOID(co_await store_.erase(name.table, std::vector(1, name.id), BlockStore::Tombstone::no,
                                      disposal_of(name.table, name.id)));
  }
  co_return Error{Errc::stale, fmt::format("block {} was deleted", hex(name.id))};
}

}  // namespace chordfs
