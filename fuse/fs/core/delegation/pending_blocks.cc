#include "fuse/fs/core/delegation/pending_blocks.h"

#include <utility>

#include "proto/wire/steps.h"

namespace chordfs::fs {

std::size_t PendingBlocks::bytes() const {
  std::size_t sum = 0;
  for (const auto& [block, contents] : contents_) sum += contents.size();
  return sum;
}

void PendingBlocks::end(bool stored) {
  if (has_ended()) return;
  state_ = stored ? State::stored : State::failed;
  ended_.notify_all();
}

awaitable<void> PendingBlocks::wait() {
  while (!has_ended()) co_await ended_.wait();
}

wire::Transaction PendingBlocks::without_blocks(wire::Transaction transaction) const {
  auto& commit = *transaction.mutable_parts(0)->mutable_steps(0)->mutable_commit();
  for (auto& extent : std::exchange(*commit.mutable_extents(), {})) {
    const auto found = contents_.find(extent.block());
    if (found == contents_.end())
      *commit.add_extents() = std::move(extent);
    else
      add_loose_extents(commit, extent.offset(), found->second.view().substr(extent.block_offset(), extent.length()));
  }
  return transaction;
}

}  // namespace chordfs::fs
