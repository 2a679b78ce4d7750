#include "fuse/fs/data/copying.h"

#include <algorithm>

#include "proto/client/under_way.h"

namespace chordfs::fs {

namespace {
const Error kElsewise{Errc::not_supported, "to be read and written"};
}

awaitable<Result<std::uint64_t>> Copying::copy(std::shared_ptr<InodeState> from, std::uint64_t from_offset,
                                               std::shared_ptr<InodeState> to, std::uint64_t to_offset,
                                               std::uint64_t length) {
  CO_TRY_VOID(co_await writes_.commit(from));
  CO_TRY(auto contents, co_await contents_of(*from, from_offset, std::min(length, kCopyBytesMax)));
  const auto copied = contents.end - contents.begin;
  if (copied < kCopyBytesMin) co_return kElsewise;
  std::uint64_t held = 0;
  for (const auto& extent : contents.extents) held += extent.length();
  const auto charge = co_await quotas_.charge_bytes(to, to_offset, held);
  // Small writes still find room where all of this does not.
  if (!charge) co_return charge.code() == Errc::over_quota ? kElsewise : charge.error();
  CO_TRY_VOID(co_await copy_blocks(to->ino, contents.extents));
  CO_TRY_VOID(co_await pack_loose(to->ino, contents.extents));
  for (auto& extent : contents.extents) extent.set_offset(extent.offset() - from_offset + to_offset);
  contents.begin = to_offset;
  contents.end = to_offset + copied;
  // What programs wrote to the target before this call is committed first: the copy must lie on top of it.
  CO_TRY_VOID(co_await writes_.commit(to));
  CO_TRY_VOID(co_await commit(std::move(to), std::move(contents)));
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

/// If the loose extents are too large for a commit, their bytes go into a block.
awaitable<Result<void>> Copying::pack_loose(Ino to, std::vector<wire::Extent>& extents) {
  std::string loose;
  std::size_t cost = 0;
  for (const auto& extent : extents) {
    if (!extent.block().empty()) continue;
    loose += extent.data();
    cost += extent.length() + kLooseExtentCost;
  }
  if (cost <= kLooseExtentBytesMax) co_return Result<void>();
  const auto block = core_.client.new_block(to);
  const auto crc = crc32c(loose);
  const auto length = static_cast<std::uint32_t>(loose.size());
  CO_TRY_VOID(co_await core_.client.put_block(block, Bytes::take(std::move(loose)), crc));
  std::uint32_t offset = 0;
  for (auto& extent : extents) {
    if (!extent.block().empty()) continue;
    extent.clear_data();
    extent.set_block(block);
    extent.set_block_offset(std::exchange(offset, offset + static_cast<std::uint32_t>(extent.length())));
    extent.set_block_length(length);
    extent.set_block_crc(crc);
  }
  co_return Result<void>();
}

awaitable<Result<void>> Copying::copy_blocks(Ino to, std::vector<wire::Extent>& extents) {
  auto job = std::make_shared<Job>();
  for (const auto& extent : extents) {
    if (extent.block().empty()) continue;
    const auto end = extent.block_offset() + static_cast<std::uint32_t>(extent.length());
    auto& part =
        job->parts.try_emplace(extent.block(), Part{.begin = extent.block_offset(), .block = {}}).first->second;
    part.begin = std::min(part.begin, extent.block_offset());
    part.end = std::max(part.end, end);
  }
  for (auto& [block, part] : job->parts) {
    part.block = core_.client.new_block(to);
    core_.tasks.spawn("copy a block", copy_part(job, block));
  }
  while (job->under_way > 0) co_await job->progress.wait();
  for (auto& extent : extents) {
    if (extent.block().empty()) continue;
    const auto& part = job->parts.at(extent.block());
    // no_block: the source was written over meanwhile. The program that asked then copies by reading and writing, and
    // finds what is there by then.
    // disk_full: writes wait while the trash makes room.
    const bool elsewise = part.crc.code() == Errc::no_block || part.crc.code() == Errc::disk_full;
    if (!part.crc) co_return elsewise ? kElsewise : part.crc.error();
    extent.set_block_offset(extent.block_offset() - part.begin);
    extent.set_block_length(part.end - part.begin);
    extent.set_block_crc(*part.crc);
    extent.set_block(part.block);
  }
  co_return Result<void>();
}

awaitable<void> Copying::copy_part(std::shared_ptr<Job> job, std::string block) {
  const UnderWay counted(job->under_way, job->progress);
  auto place = co_await places_.acquire();
  auto& part = job->parts.at(block);
  part.crc = co_await core_.client.copy_block(part.block, std::move(block), part.begin, part.end - part.begin);
}

awaitable<Result<void>> Copying::commit(std::shared_ptr<InodeState> inode, Contents contents) {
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
  }
  auto& commit = *part.add_steps()->mutable_commit();
  commit.set_ino(inode->ino);
  commit.set_size_at_least(contents.end);
  commit.set_mtime(core_.runtime().wall_now());
  // If this mount is the file's writer, it stays so: programs may have been told meanwhile that more is written.
  commit.set_goes_on(inode->writer.since() != 0);
  for (auto& extent : contents.extents) *commit.add_extents() = std::move(extent);
  const bool in_blocks = commit.extents_size() > 0;
  const auto asked = core_.writers.begin_request();
  CO_TRY(auto answer, co_await core_.metadata.transact_data(std::move(transaction)));
  // Stale: this mount's session was replaced meanwhile, and the blocks belong to the old one.
  if (static_cast<Errc>(answer.error()) == Errc::stale) co_return kElsewise;
  core_.attrs.note_change(answer);
  if (const auto* attr = attr_in(answer, inode->ino)) core_.writers.note_writer(*inode, *attr, asked);
  if (in_blocks)
    inode->contents.are(Layout::in_blocks);
  else
    inode->contents.forget_map();
  co_return Result<void>();
}

}  // namespace chordfs::fs
