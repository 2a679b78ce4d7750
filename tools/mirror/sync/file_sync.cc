#include "tools/mirror/sync/file_sync.h"

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/wire/limits.h"
#include "tools/tree/holes.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kRunsPerSegment = 1024, kReadsAtOnce = 64;
}  // namespace

awaitable<Result<void>> FileSync::run(Ino copy) {
  CO_TRY(offset_, co_await parts_.staging.checkpoint(copy));
  CO_TRY(const auto opened, co_await parts_.files.open(copy));
  auto done = co_await update(opened);
  co_await parts_.files.release(opened.handle);
  co_return done;
}

awaitable<Result<void>> FileSync::update(const Opened& copy) {
  while (offset_ < size_) {
    CO_TRY(auto runs, co_await next_segment());
    const auto would_fill_hole = [this](const wire::Extent& run) {
      return run.offset() >= first_hole_ && run.offset() < kInlineBytesMax;
    };
    if (std::ranges::any_of(runs, would_fill_hole))
      CO_TRY_VOID(co_await cli::force_extents(parts_.files, copy.handle, size_));
    CO_TRY_VOID(co_await write_segment(copy, std::move(runs)));
  }
  CO_TRY(const auto now, co_await parts_.files.get_attributes(copy.attr.ino()));
  SetAttributes set;
  set.size = size_;
  if (now.size() != size_) CO_TRY_VOID(co_await parts_.files.set_attributes(now.ino(), set));
  co_return Result<void>();
}

awaitable<Result<std::vector<wire::Extent>>> FileSync::next_segment() {
  std::vector<wire::Extent> runs;
  for (std::uint64_t bytes = 0; offset_ < size_ && bytes < kMirrorSegmentBytes && runs.size() < kRunsPerSegment;) {
    CO_TRY(auto run, co_await newer_.at(offset_));
    CO_TRY(const auto before, co_await older_.at(offset_));
    const auto length_max = std::min(size_ - offset_, is_hole(run) ? UINT64_MAX : before.length());
    run = head_of(std::move(run), length_max);
    const bool differs = is_hole(run) ? !is_hole(before) || before.length() < run.length() : !shares_bytes(before, run);
    if (differs && !is_hole(run)) {
      run = head_of(std::move(run), kMirrorReadBytes);
      bytes += run.length();
    }
    if (is_hole(run)) first_hole_ = std::min(first_hole_, offset_);
    offset_ += run.length();
    if (differs) runs.push_back(std::move(run));
  }
  co_return runs;
}

awaitable<Result<void>> FileSync::write_segment(const Opened& copy, std::vector<wire::Extent> runs) {
  auto& files = parts_.files;
  std::uint64_t bytes = 0;
  for (const auto& run : runs) bytes += is_hole(run) ? 0 : run.length();
  const auto reservation = co_await parts_.transfer.reserve(bytes);
  std::vector<Bytes> contents(runs.size());
  CO_TRY_VOID(co_await at_once(
      files.client().runtime(), runs.size(), kReadsAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
        auto read = co_await parts_.transfer.read(parts_.source, runs[i]);
        if (!read) co_return Error{read.code(), "cannot read it from its snapshot: " + read.error().context};
        contents[i] = *std::move(read);
        co_return Result<void>();
      }));
  // Holes go first, because each commits what was written before it.
  for (const auto& run : runs)
    if (is_hole(run)) CO_TRY_VOID(co_await files.allocate(copy.handle, run.offset(), run.length(), Allocate::hole));
  for (std::size_t i = 0; i < runs.size(); ++i)
    if (!is_hole(runs[i])) CO_TRY_VOID(co_await files.write(copy.handle, runs[i].offset(), std::move(contents[i])));
  if (offset_ == size_) co_return co_await files.close(copy.handle, 0);
  CO_TRY_VOID(co_await files.sync(copy.handle, copy.attr.ino()));
  co_return co_await parts_.staging.set_checkpoint(copy.attr.ino(), offset_);
}

}  // namespace chordfs::mirror
