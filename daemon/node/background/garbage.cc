#include "daemon/node/background/garbage.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>
#include <utility>

#include "daemon/node/shared/delete_blocks.h"
#include "proto/base/reached.h"
#include "proto/wire/block_id.h"

namespace chordfs {

namespace {
constexpr int kWalksOfNewBlocks = 20;
constexpr Duration kWalkPauseMin = 5s;
}  // namespace

Garbage::Garbage(Runtime& runtime, BlockStore& blocks, RingClient& client, Duration every,
                 std::function<std::uint64_t(TableId)> epoch_of)
    : runtime_(runtime),
      blocks_(blocks),
      client_(client),
      every_(every),
      epoch_of_(std::move(epoch_of)),
      tasks_(runtime) {}

void Garbage::start() {
  tasks_.spawn("look for garbage", run());
}

awaitable<void> Garbage::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> Garbage::run() {
  for (auto next_look = runtime_.now() + every_;;) {
    // Without placement tables all blocks are unconfirmed.
    const auto pause =
        epoch_of_(0) == 0 ? every_ : std::max(every_ / kWalksOfNewBlocks, std::min(every_, kWalkPauseMin));
    co_await runtime_.sleep(runtime_.jitter(pause));
    co_await walk_unconfirmed();
    if (runtime_.now() < next_look) continue;
    std::ignore = co_await walk_changed_arcs();
    next_look = runtime_.now() + every_;
  }
}

awaitable<void> Garbage::walk_unconfirmed() {
  for (std::string after;;) {
    const auto found = std::make_shared<std::vector<BlockName>>();
    const auto read = co_await blocks_.records().read([found, after](const RecordView& view) {
      block_index::scan_unconfirmed(view, after, [&](BlockName name) {
        found->push_back(std::move(name));
        return found->size() < kBlocksCollected;
      });
    });
    if (!read || found->empty()) co_return;
    after = block_index::position_of(found->back());
    Questions questions;
    for (auto& block : *found) questions[client_.arc_of_ino(ino_of_block(block.id))].push_back(std::move(block.id));
    std::ignore = co_await ask_all(std::move(questions), Blocks::unconfirmed);
  }
}

awaitable<Result<void>> Garbage::walk_changed_arcs() {
  std::map<TableId, std::uint64_t> changed;
  for (const auto table : blocks_.tables())
    if (epoch_of_(table) != 0 && epoch_of_(table) != walked_[table]) changed[table] = epoch_of_(table);
  Questions questions;
  std::size_t collected = 0;
  Result<void> all;
  for (const auto& [table, epoch] : changed) {
    std::string after;
    for (bool more = true; more;) {
      CO_TRY(const auto page, co_await blocks_.list(table, Buckets().set(), after));
      for (const auto& block : page.blocks)
        questions[client_.arc_of_ino(ino_of_block(block.name.id))].push_back(block.name.id);
      more = page.more;
      if (more) after = position_in_arc(page.blocks.back().name.id);
      collected += page.blocks.size();
      if (collected < kBlocksCollected) continue;
      collected = 0;
      if (auto asked = co_await ask_all(std::exchange(questions, {}), Blocks::all); !asked) all = std::move(asked);
    }
  }
  CO_TRY_VOID(co_await ask_all(std::move(questions), Blocks::all));
  if (all)
    for (const auto& [table, epoch] : changed) walked_[table] = epoch;
  co_return all;
}

awaitable<Result<void>> Garbage::ask_all(Questions questions, Blocks which) {
  Result<void> all;
  for (auto& [arc, blocks] : questions) {
    if (arc >= client_.arcs().count()) continue;
    for (std::size_t from = 0; from < blocks.size(); from += kBlocksAsked) {
      const auto first = blocks.begin() + static_cast<std::ptrdiff_t>(from);
      const auto count = std::min(kBlocksAsked, blocks.size() - from);
      if (auto asked = co_await ask(arc, {first, first + static_cast<std::ptrdiff_t>(count)}, which); !asked) {
        spdlog::debug("arc {}: cannot check for unreferenced blocks: {}", arc, asked.error().text());
        all = std::move(asked);
      }
      co_await runtime_.sleep(kQuestionPause);
    }
  }
  co_return all;
}

awaitable<Result<void>> Garbage::ask(ArcNumber arc, std::vector<std::string> blocks, Blocks which) {
  wire::Query query;
  query.mutable_find_garbage()->mutable_blocks()->Add(blocks.begin(), blocks.end());
  CO_TRY(auto answer, co_await client_.query(arc, std::move(query)));
  // Of unconfirmed blocks the named ones are confirmed. Of all blocks the others are asked about again.
  const bool is_recheck = which == Blocks::all;
  const std::set<std::string_view> named(answer.named().begin(), answer.named().end());
  std::vector<BlockName> shards;
  for (const auto& block : blocks)
    if (const auto of = client_.table_of_block(block); named.contains(block) != is_recheck && epoch_of_(of) != 0)
      std::ranges::move(blocks_.possible_shards(of, block), std::back_inserter(shards));
  if (!shards.empty())
    CO_TRY_VOID(co_await blocks_.annotate([shards = std::move(shards), is_recheck](IndexEdit& index) {
      for (const auto& shard : shards) index.set_unconfirmed(shard, is_recheck && index.find(shard));
    }));
  REACHED_IF(is_recheck && !answer.garbage().empty(), "garbage is found after a change of holders");
  std::map<TableId, std::vector<std::string>> drops;
  for (auto& block : *answer.mutable_garbage()) {
    const auto holder = client_.table_of_block(block);
    drops[holder].push_back(std::move(block));
  }
  for (auto& [holder, garbage] : drops) {
    const auto count = garbage.size();
    REACHED("garbage collection deletes blocks");
    CO_TRY_VOID(co_await delete_dead_blocks(client_, holder, garbage, Disposal::quarantine));
    // The arc's leader does not tell a node that it does not list.
    CO_TRY_VOID(co_await blocks_.erase(holder, std::move(garbage), BlockStore::Tombstone::no, Disposal::quarantine));
    spdlog::info("arc {}: deleting {} blocks that no file refers to", holder, count);
  }
  co_return Result<void>();
}

}  // namespace chordfs
