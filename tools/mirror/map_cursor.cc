#include "tools/mirror/map_cursor.h"

#include <algorithm>
#include <utility>

#include "proto/wire/limits.h"
#include "tools/mirror/tree_walk.h"

namespace chordfs::mirror {

wire::Extent head_of(wire::Extent run, std::uint64_t length_max) {
  run.set_length(std::min(run.length(), length_max));
  if (!run.data().empty()) run.mutable_data()->resize(run.length());
  return run;
}

awaitable<Result<void>> MapCursor::load(std::uint64_t offset) {
  wire::Query query;
  auto& read = *query.mutable_read_map();
  read.set_ino(ino_);
  read.set_offset(offset);
  read.set_length(size_ - offset);
  CO_TRY(const auto answer, co_await ask_existing(view_, ino_, std::move(query)));
  page_.assign(answer.extents().begin(), answer.extents().end());
  is_at_end_ = answer.end() || page_.empty();
  if (const auto& data = answer.inode().inline_data(); data.size() > offset) {
    page_.emplace_back().set_data(data);
    page_.back().set_length(data.size());
  }
  co_return co_await transfer_.charge(answer.ByteSizeLong());
}

awaitable<Result<wire::Extent>> MapCursor::at(std::uint64_t offset) {
  while (!page_.empty() && page_.front().offset() + page_.front().length() <= offset) page_.pop_front();
  if (page_.empty() && !is_at_end_ && offset < size_) CO_TRY_VOID(co_await load(offset));
  wire::Extent run;
  if (page_.empty() || page_.front().offset() > offset) {
    run.set_length((page_.empty() ? kFileBytesMax : page_.front().offset()) - offset);
  } else {
    run = page_.front();
    const auto skipped = offset - run.offset();
    run.set_length(run.length() - skipped);
    if (run.block().empty())
      run.mutable_data()->erase(0, skipped);
    else
      run.set_block_offset(run.block_offset() + static_cast<std::uint32_t>(skipped));
  }
  run.set_offset(offset);
  co_return run;
}

}  // namespace chordfs::mirror
