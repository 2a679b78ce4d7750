#include "daemon/node/background/garbage.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "proto/wire/block_id.h"

namespace chordfs {

Garbage::Garbage(Runtime& runtime, BlockStore& blocks, RingClient& client, Duration every,
                 std::function<bool(ArcNumber)> has_table)
    : runtime_(runtime),
      blocks_(blocks),
      client_(client),
      every_(every),
      has_table_(std::move(has_table)),
      tasks_(runtime) {}

void Garbage::start() {
  tasks_.spawn("look for garbage", run());
}

awaitable<void> Garbage::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> Garbage::run() {
  for (;;) {
    co_await runtime_.sleep(runtime_.jitter(every_));
    co_await walk();
  }
}

awaitable<void> Garbage::walk() {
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
    co_await ask_all(std::move(questions));
  }
}

awaitable<void> Garbage::ask_all(Questions questions) {
  for (auto& [arc, blocks] : questions) {
    if (arc >= client_.arcs().count()) continue;
    for (std::size_t from = 0; from < blocks.size(); from += kBlocksAsked) {
      const auto first = blocks.begin() + static_cast<std::ptrdiff_t>(from);
      const auto count = std::min(kBlocksAsked, blocks.size() - from);
      auto asked = co_await ask(arc, {first, first + static_cast<std::ptrdiff_t>(count)});
      if (!asked) spdlog::debug("arc {}: not asked for garbage: {}", arc, asked.error().text());
      co_await runtime_.sleep(kQuestionPause);
    }
  }
}

awaitable<Result<void>> Garbage::ask(ArcNumber arc, std::vector<std::string> blocks) {
  wire::Query query;
  auto& wanted = *query.mutable_find_garbage()->mutable_blocks();
  for (auto& block : blocks) *wanted.Add() = std::move(block);
  CO_TRY(auto answer, co_await client_.query(arc, std::move(query)));
  std::vector<BlockName> named;
  for (const auto& block : answer.named())
    if (const auto of = client_.arc_of_block(block); block.size() == kBlockIdBytes && has_table_(of))
      std::ranges::move(blocks_.possible_shards(of, block), std::back_inserter(named));
  if (!named.empty())
    CO_TRY_VOID(co_await blocks_.annotate([named = std::move(named)](IndexEdit& index) {
      for (const auto& block : named) index.set_unconfirmed(block, false);
    }));
  std::map<ArcNumber, std::vector<std::string>> drops;
  for (auto& block : *answer.mutable_garbage()) {
    const auto holder = client_.arc_of_block(block);
    drops[holder].push_back(std::move(block));
  }
  for (auto& [holder, garbage] : drops) {
    const auto count = garbage.size();
    CO_TRY_VOID(co_await client_.drop_blocks(holder, garbage));
    // The arc's leader does not tell a node that it does not list.
    CO_TRY_VOID(co_await blocks_.erase(holder, std::move(garbage)));
    spdlog::info("arc {}: {} blocks that no file names are deleted", holder, count);
  }
  co_return Result<void>();
}

}  // namespace chordfs
