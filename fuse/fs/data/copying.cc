#include "fuse/fs/data/copying.h"

#include <algorithm>
#include <map>
#include <string>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs::fs {

namespace {
const Error kElsewise{Errc::not_supported, "server-side copy is not possible for this range"};
}

awaitable<Result<std::uint64_t>> Copying::copy(std::shared_ptr<InodeState> from, std::uint64_t from_offset,
                                               std::shared_ptr<InodeState> to, std::uint64_t to_offset,
                                               std::uint64_t length, CallNumber call) {
  const auto epoch = core_.errors.epoch();
  CO_TRY_VOID(co_await writes_.commit(from));
  CO_TRY(auto contents, co_await contents_of(*from, from_offset, std::min(length, kCopyBytesMax)));
  const auto copied = contents.end - contents.begin;
  if (copied < kCopyBytesMin) co_return kElsewise;
  if (to_offset > kFileBytesMax - copied) co_return Error{Errc::file_too_large, "the range ends beyond 2^63 bytes"};
  RangeSet data;
  for (auto& extent : contents.extents) {
    extent.set_offset(extent.offset() - from_offset + to_offset);
    data.add({extent.offset(), extent.offset() + extent.length()});
  }
  contents.begin = to_offset;
  contents.end = to_offset + copied;
  const auto charge = co_await quotas_.charge_copy(to, {contents.begin, contents.end}, std::move(data));
  REACHED_IF(charge.code() == Errc::over_quota, "copy exceeds a quota");
  // Small writes still find room where all of this does not.
  if (!charge) co_return charge.code() == Errc::over_quota ? kElsewise : charge.error();
  const auto hold = core_.client.hold_blocks();
  CO_TRY_VOID(co_await copy_blocks(*to, contents.extents));
  // What programs wrote to the target before this call is committed first: the copy must lie on top of it.
  CO_TRY_VOID(co_await writes_.commit(to));
  CO_TRY_VOID(co_await commit(std::move(to), std::move(contents), {.call = call, .copied = copied, .epoch = epoch}));
  co_return copied;
}

awaitable<Result<Copying::Contents>> Copying::contents_of(const InodeState& inode, std::uint64_t offset,
                                                          std::uint64_t length) {
  CO_TRY_VOID(co_await core_.delegations.flush_pending_blocks(inode.ino));
  wire::Query query;
  auto& read = *query.mutable_read_map();
  read.set_ino(inode.ino);
  read.set_offset(offset);
  read.set_length(length);
  CO_TRY(auto answer, co_await core_.metadata.ask(inode.ino, std::move(query)));
  Contents found{.begin = offset, .end = offset};
  if (answer.has_inline()) co_return found;
  for (auto& extent : *answer.mutable_extents()) {
    REACHED_IF(found.extents.size() == kExtentsPerCommit, "copy ends at the extent limit");
    if (found.extents.size() == kExtentsPerCommit) co_return found;
    found.holes |= extent.offset() > found.end;
    found.end = extent.offset() + extent.length();
    found.extents.push_back(std::move(extent));
  }
  const auto end = std::min(offset + length, answer.inode().attr().size());
  if (!answer.end() || end <= found.end) co_return found;
  found.holes = true;
  found.end = end;
  co_return found;
}

std::vector<Copying::Group> Copying::groups_of(std::vector<wire::Extent>& extents) {
  std::map<std::string, std::vector<wire::Extent*>> by_block;
  for (auto& extent : extents) by_block[extent.block()].push_back(&extent);
  std::vector<Group> groups;
  std::vector<wire::Extent*> to_pack;
  for (auto& [block, users] : by_block) {
    std::uint64_t live = 0;
    for (const auto* extent : users) live += extent->length();
    if (block.empty() && fits_commit(live + users.size() * kLooseExtentCost)) continue;
    REACHED_IF(block.empty(), "copy packs loose extents");
    if (!block.empty() &&
        live * (100 + Compactor::kDeadPercentMax) >= std::uint64_t{users.front()->block_length()} * 100)
      groups.push_back({std::move(users), true});
    else
      to_pack.insert(to_pack.end(), users.begin(), users.end());
  }
  std::ranges::sort(to_pack, {}, &wire::Extent::offset);
  for (std::uint64_t bytes = 0; auto* extent : to_pack) {
    if (bytes == 0 || bytes + extent->length() > kWriteBlockBytes) {
      groups.emplace_back();
      bytes = 0;
    }
    groups.back().extents.push_back(extent);
    bytes += extent->length();
  }
  return groups;
}

awaitable<Result<void>> Copying::copy_blocks(const InodeState& to, std::vector<wire::Extent>& extents) {
  const auto groups = groups_of(extents);
  const auto done = co_await at_once(core_.runtime(), groups.size(), kBlocksInFlight,
                                     [&](std::size_t i) { return copy_group(to, groups[i]); });
  // A block of the source may have been deleted meanwhile: a read finds what is there by then, or reports the damage.
  // On a full disk, writes wait while the trash makes room.
  const bool elsewise = done.code() == Errc::no_block || done.code() == Errc::corrupt || done.code() == Errc::disk_full;
  REACHED_IF(elsewise, "copy falls back to read and write");
  co_return elsewise ? kElsewise : done;
}

awaitable<Result<void>> Copying::copy_group(const InodeState& to, const Group& group) {
  const auto& source = group.extents.back()->block();
  const auto source_class = source.empty() ? class_of(to.attr) : class_of_block(source);
  const auto place = co_await places_.acquire(source_class, class_of(to.attr));
  if (group.is_whole_block) {
    CO_TRY(const auto block,
           co_await writes_.compactor().copy_block(to.ino, class_of(to.attr), *group.extents.front()));
    if (block) {
      for (auto* extent : group.extents) extent->set_block(*block);
      co_return Result<void>();
    }
  }
  REACHED("mount packs the parts of a copy");
  Compactor::Extents sources;
  for (const auto* extent : group.extents) sources.push_back(*extent);
  CO_TRY(const auto packed, co_await writes_.compactor().pack(to.ino, class_of(to.attr), sources));
  for (std::uint32_t at = 0; auto* extent : group.extents) {
    extent->clear_data();
    extent->set_block(packed.block());
    extent->set_block_offset(std::exchange(at, at + static_cast<std::uint32_t>(extent->length())));
    extent->set_block_length(packed.block_length());
    extent->set_block_crc(packed.block_crc());
  }
  co_return Result<void>();
}

awaitable<Result<void>> Copying::commit(std::shared_ptr<InodeState> inode, Contents contents, Purpose purpose) {
  auto turn = co_await inode->committing.acquire();
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(core_.client.arc_of_ino(inode->ino));
  if (contents.holes) {
    auto& hole = *part.add_steps()->mutable_allocate();
    hole.set_ino(inode->ino);
    hole.set_offset(contents.begin);
    hole.set_length(contents.end - contents.begin);
    hole.set_hole(true);
    hole.set_keep_size(true);
    hole.set_keep_preallocated(true);
  }
  auto& commit = *part.add_steps()->mutable_commit();
  commit.set_ino(inode->ino);
  commit.set_size_at_least(contents.end);
  commit.set_mtime(core_.runtime().wall_now());
  // If this mount is the file's writer, it stays so: programs may have been told meanwhile that more is written.
  commit.set_goes_on(inode->writer.since() != 0);
  const auto before = inode->attr;
  auto reached = before.allocated();
  for (auto& extent : contents.extents) {
    reached += extent.length();
    *commit.add_extents() = std::move(extent);
  }
  const bool in_blocks = commit.extents_size() > 0;
  const auto asked = core_.writers.begin_request();
  auto sent = co_await core_.metadata.transact_data(std::move(transaction), std::move(purpose));
  inode->resize_ended(sent.code());
  CO_TRY(auto answer, std::move(sent));
  // Stale: this mount's session was replaced meanwhile, and the blocks belong to the old one.
  if (static_cast<Errc>(answer.error()) == Errc::stale) co_return kElsewise;
  core_.attrs.note_change(answer);
  if (const auto* attr = attr_in(answer, inode->ino)) core_.writers.note_writer(*inode, *attr, asked);
  if (in_blocks)
    inode->contents.are(Layout::in_blocks);
  else
    inode->contents.forget_map();
  const auto after = inode->attr;
  writes_.compactor().note_dead(after, reached - std::min(reached, after.allocated()));
  if (!contents.holes) co_return Result<void>();
  co_return co_await restore_preallocated(before, after, {contents.begin, contents.end});
}

awaitable<Result<void>> Copying::restore_preallocated(const wire::Attr& before, const wire::Attr& after,
                                                      RangeSet::Range range) {
  for (const auto& old : before.preallocated()) {
    const auto from = std::max(old.from(), range.from), to = std::min(old.to(), range.to);
    if (from >= to || preallocated_within(after, from, to) == to - from) continue;
    wire::Step step;
    auto& allocate = *step.mutable_allocate();
    allocate.set_ino(before.ino());
    allocate.set_offset(from);
    allocate.set_length(to - from);
    allocate.set_keep_size(true);
    allocate.set_preallocate(true);
    CO_TRY(const auto answer, co_await core_.metadata.transact_step(std::move(step), before.ino()));
    core_.attrs.note_change(answer);
  }
  co_return Result<void>();
}

}  // namespace chordfs::fs
