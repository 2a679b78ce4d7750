#include "proto/snapshots/map_cursor.h"

#include <algorithm>
#include <utility>

#include "proto/wire/limits.h"
#include "proto/wire/map_pages.h"

namespace chordfs {

wire::Extent head_of(wire::Extent run, std::uint64_t length_max) {
  run.set_length(std::min(run.length(), length_max));
  if (!run.data().empty()) run.mutable_data()->resize(run.length());
  return run;
}

bool shares_bytes(const wire::Extent& run, const wire::Extent& shorter) {
  return run.block() == shorter.block() && run.block_crc() == shorter.block_crc() &&
         run.block_offset() == shorter.block_offset() && run.data().starts_with(shorter.data());
}

awaitable<Result<void>> MapCursor::load(std::uint64_t offset) {
  MapPages pages(ino_, {offset, size_});
  CO_TRY(const auto answer, co_await view_.ask_existing(ino_, pages.next()));
  page_.assign(answer.extents().begin(), answer.extents().end());
  pages.advance(answer);
  is_at_end_ = !pages.has_next();
  if (const auto& data = answer.inode().inline_data(); data.size() > offset) {
    page_.emplace_back().set_data(data);
    page_.back().set_length(data.size());
  }
  co_return Result<void>();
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

}  // namespace chordfs
