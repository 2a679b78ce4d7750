#include "fuse/fs/core/delegation/pending_blocks.h"

#include <utility>

#include "proto/wire/limits.h"

namespace chordfs::fs {

namespace {
void add_loose(wire::Commit& commit, std::uint64_t offset, std::string_view bytes) {
  for (std::size_t done = 0; done < bytes.size(); done += kLooseExtentBytesMax) {
    auto& extent = *commit.add_extents();
    extent.set_offset(offset + done);
    extent.set_data(std::string(bytes.substr(done, kLooseExtentBytesMax)));
    extent.set_length(extent.data().size());
  }
}
}  // namespace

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
      add_loose(commit, extent.offset(), found->second.view().substr(extent.block_offset(), extent.length()));
  }
  return transaction;
}

}  // namespace chordfs::fs
