#include "daemon/node/shared/delete_blocks.h"

#include <spdlog/spdlog.h>

#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"

namespace chordfs {

awaitable<Result<void>> delete_dead_blocks(RingClient& client, TableId table, std::vector<std::string> blocks,
                                           Disposal disposal) {
  Request request;
  auto& drop = *request.header.mutable_drop_block();
  drop.set_table(table.number());
  drop.set_decided(true);
  drop.set_quarantine(disposal == Disposal::quarantine);
  for (auto& block : blocks) drop.add_blocks(std::move(block));
  CO_TRY_VOID(co_await client.call_arc(table.arc(), std::move(request)));
  co_return Result<void>();
}

awaitable<Result<std::vector<std::string>>> propose_deletion(Client& client, std::vector<std::string> blocks) {
  CO_TRY(const auto named, co_await named_among(client, blocks, OtherBlocks::die));
  // Before feature::kFinalBlockDeath an open session's blocks are never `garbage`, so all that are not named may go.
  std::erase_if(blocks, [&named](const std::string& block) { return named.contains(block); });
  REACHED_IF(!blocks.empty(), "proposed block is deleted");
  if (!named.empty())
    spdlog::warn("a client asked to delete {} blocks that files still refer to: they are kept", named.size());
  co_return blocks;
}

}  // namespace chordfs
