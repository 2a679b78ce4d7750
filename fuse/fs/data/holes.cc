#include "fuse/fs/data/holes.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

namespace {

/// How many bytes of the file the first question about its map covers, and how many times more each further one, while
/// the program goes on from there.
TUNABLE(std::uint64_t, kMapBytesFirst, 4U << 20, 4096);
constexpr std::uint64_t kMapBytesMore = 8;
constexpr int kMapPagesMax = 1000;
/// Runs that are remembered of one file. At more, those before the place where the program is are forgotten.
TUNABLE(std::size_t, kRunsMax, 50'000, 2);
constexpr std::size_t kBytesPerRun = 64;
}  // namespace

awaitable<Result<void>> Holes::allocate(std::shared_ptr<InodeState> inode, std::uint64_t offset, std::uint64_t length,
                                        Allocate how, CallNumber call) {
  if (offset > kFileBytesMax || length > kFileBytesMax - offset)
    co_return Error{Errc::file_too_large, "the range ends beyond 2^63 bytes"};
  const Purpose purpose{.call = call, .epoch = core_.errors.epoch()};
  CO_TRY_VOID(co_await writes_.commit(inode));
  Replacement change{.range = {offset, offset + length}};
  if (how != Allocate::hole) change.filled = {change.range};
  CO_TRY_VOID(co_await check_free_space(inode, change));
  CO_TRY(const auto charge, co_await quotas_.charge_change(inode, std::move(change)));
  // No commit may run meanwhile: it could put what was written before back into the hole.
  auto turn = co_await inode->committing.acquire();
  wire::Step step;
  auto& allocate = *step.mutable_allocate();
  allocate.set_ino(inode->ino);
  allocate.set_offset(offset);
  allocate.set_length(length);
  allocate.set_keep_size(how != Allocate::extend && how != Allocate::zero);
  allocate.set_hole(how != Allocate::extend && how != Allocate::keep);
  allocate.set_preallocate(how != Allocate::hole);
  const auto before = inode->attr;
  auto sent = co_await core_.metadata.transact_step(std::move(step), inode->ino, purpose);
  inode->resize_ended(sent.code());
  CO_TRY(auto answer, std::move(sent));
  core_.attrs.note_change(answer);
  writes_.compactor().note_cut(before, inode->attr, {offset, offset + length});
  co_return Result<void>();
}

awaitable<Result<void>> Holes::check_free_space(std::shared_ptr<InodeState> inode, Replacement change) {
  const auto bound = added_at_most(*inode, change);
  if (bound == 0) co_return Result<void>();
  const auto number = class_of(inode->attr);
  if (auto fits = co_await attributes_.check_free_space(number, bound); fits.code() != Errc::disk_full) co_return fits;
  CO_TRY(const auto added, co_await quotas_.added_by(std::move(inode), std::move(change)));
  co_return co_await attributes_.check_free_space(number, added);
}

awaitable<Result<std::optional<std::uint64_t>>> Holes::seek(std::shared_ptr<InodeState> inode, std::uint64_t offset,
                                                            Seek what) {
  CO_TRY_VOID(co_await writes_.commit(inode));
  const auto first = offset;
  for (int page = 0; page < kMapPagesMax; ++page) {
    if (const auto* known = known_at(*inode, offset)) {
      const auto found = known->runs.find(offset, what);
      // Data that was passed over may have reached to the end of the file, which is a hole.
      if (found.known && !found.at && what == Seek::hole && offset > first)
        co_return std::max(first, inode->attr.size());
      if (found.known) co_return found.at;
      // What was passed over is not read again if another mount changes the file meanwhile, or the search might not
      // end.
      offset = std::max(offset, known->runs.known_to());
    }
    CO_TRY_VOID(co_await read_map(inode, offset));
  }
  co_return Error{Errc::io_error,
                  fmt::format("cannot read the extents of inode {:x}: other mounts keep changing it", inode->ino)};
}

Holes::Known* Holes::known_at(const InodeState& inode, std::uint64_t offset) {
  auto* known = known_.find(inode.ino);
  return known && known->version == inode.attr.version() && known->runs.reaches(offset) ? known : nullptr;
}

awaitable<Result<void>> Holes::read_map(std::shared_ptr<InodeState> inode, std::uint64_t offset) {
  Known next{.runs = DataRuns(offset)};
  if (const auto* known = known_at(*inode, offset)) {
    next.asked_for = known->asked_for;
    REACHED_IF(known->runs.size() >= kRunsMax, "seek forgets earlier runs");
    if (known->runs.size() < kRunsMax) next = *known;
  }
  const auto from = next.runs.known_to();
  const auto room = kFileBytesMax - std::min(from, kFileBytesMax);
  next.asked_for = next.asked_for > 0 ? next.asked_for * kMapBytesMore : kMapBytesFirst;
  next.asked_for = std::min(next.asked_for, kFileBytesMax / kMapBytesMore);
  const auto length = std::min(room, next.asked_for);
  wire::Query query;
  auto& read = *query.mutable_read_map();
  read.set_ino(inode->ino);
  read.set_offset(from);
  read.set_length(length);
  CO_TRY(const auto answer, co_await core_.metadata.ask(inode->ino, std::move(query)));
  const auto& attr = answer.inode().attr();
  core_.attrs.update(attr);
  // The file has changed since the first part of its map was read. The parts do not belong together, and the caller
  // begins anew.
  if (next.version != 0 && next.version != attr.version()) co_return Result<void>();
  next.version = attr.version();
  if (const auto held = answer.inode().inline_data().size(); held > 0) next.runs.add_data(0, held);
  for (const auto& extent : answer.extents()) next.runs.add_data(extent.offset(), extent.length());
  if (answer.end()) next.runs.add_hole(from + length);
  if (answer.end() && from + length >= attr.size()) next.runs.add_end(attr.size());
  const auto cost = next.runs.size() * kBytesPerRun + sizeof(Known);
  known_.put(inode->ino, std::move(next), cost);
  co_return Result<void>();
}

}  // namespace chordfs::fs
