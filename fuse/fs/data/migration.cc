#include "fuse/fs/data/migration.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {

namespace {

/// A file is given up after so many passes in a row that have moved nothing.
constexpr int kIdlePassesMax = 3;
/// The holders of one identifier may be full while the class has space.
constexpr int kCopiesTried = 4;
constexpr Duration kPassPause = 100ms;

/// A node can copy such a block by itself. Shorter ones are packed, so that the copy has fewer and larger blocks.
bool is_large_whole_block(const wire::Extent& extent) {
  return extent.length() == extent.block_length() && extent.length() >= kWriteBlockBytes / 2;
}

std::uint64_t bytes_in(const Compactor::Extents& extents) {
  std::uint64_t bytes = 0;
  for (const auto& extent : extents) bytes += extent.length();
  return bytes;
}

std::vector<Compactor::Extents> batches_to_move(const wire::QueryAnswer& page) {
  Compactor::Extents whole, parts;
  for (const auto& extent : page.extents())
    if (!extent.block().empty() && class_of_block(extent.block()) != class_of(page.inode().attr()))
      (is_large_whole_block(extent) ? whole : parts).push_back(extent);
  auto batches = Compactor::batches_of(parts, kStreamBlockBytes);
  for (auto& extent : whole) batches.emplace_back(1, std::move(extent));
  return batches;
}

}  // namespace

awaitable<Result<BytesByClass>> Migration::count(Ino ino) {
  BytesByClass bytes{};
  for (MapPages pages(ino, {}); pages.has_next();) {
    CO_TRY(const auto page, co_await compactor_.read_page(pages));
    for (const auto& extent : page.extents())
      if (!extent.block().empty()) bytes.at(class_of_block(extent.block())) += extent.length();
  }
  co_return bytes;
}

awaitable<Result<void>> Migration::migrate(Ino ino, MigrationHooks hooks) {
  // In the journal, a lost rewrite would be reported as a loss.
  if (core_.delegations.covers_contents(ino)) core_.delegations.release_file(ino);
  File file{.ino = ino, .hooks = std::move(hooks)};
  for (int idle = 0; idle < kIdlePassesMax;) {
    file.found = file.moved = 0;
    if (const auto passed = co_await pass(file); passed.code() != Errc::would_block) CO_TRY_VOID(passed);
    if (file.found == 0) co_return Result<void>();
    idle = file.moved == 0 ? idle + 1 : 0;
    if (file.moved < file.found) co_await core_.runtime().sleep(core_.runtime().jitter(kPassPause));
  }
  REACHED("migration gives up a file that keeps changing");
  co_return Error{Errc::would_block, "it is being written"};
}

awaitable<Result<void>> Migration::pass(File& file) {
  for (MapPages pages(file.ino, {}); pages.has_next();) {
    CO_TRY(const auto page, co_await compactor_.read_page(pages));
    const auto& attr = page.inode().attr();
    const auto batches = batches_to_move(page);
    if (!batches.empty() && (attr.flags() & kFlagImmutable) != 0)
      co_return Error{Errc::not_permitted, "it is immutable"};
    for (const auto& batch : batches) file.found += bytes_in(batch);
    CO_TRY_VOID(co_await at_once(core_.runtime(), batches.size(), kBlocksInFlight,
                                 [&](std::size_t i) { return move(file, class_of(attr), batches[i]); }));
  }
  co_return Result<void>();
}

awaitable<Result<wire::Extent>> Migration::copy(Ino ino, ClassNumber to, const Compactor::Extents& extents) {
  if (const auto& first = extents.front(); is_large_whole_block(first)) {
    const auto block = co_await compactor_.copy_block(ino, to, first);
    // After a damaged source the mount's own read tries all holders.
    if (!block && block.code() != Errc::corrupt) co_return block.error();
    if (block && block->has_value()) {
      wire::Extent whole;
      whole.set_block(block->value_or(""));
      whole.set_block_length(first.block_length());
      whole.set_block_crc(first.block_crc());
      co_return whole;
    }
  }
  co_return co_await compactor_.pack(ino, to, extents);
}

awaitable<Result<void>> Migration::move(File& file, ClassNumber to, const Compactor::Extents& extents) {
  const auto place = co_await places_.acquire();
  if (file.hooks.before_copy) CO_TRY_VOID(co_await file.hooks.before_copy(to));
  const auto hold = core_.client.hold_blocks();
  auto copied = co_await copy(file.ino, to, extents);
  for (int tried = 1; copied.code() == Errc::disk_full && tried < kCopiesTried; ++tried)
    copied = co_await copy(file.ino, to, extents);
  for (const auto since = core_.runtime().now(); copied.code() == Errc::disk_full;) {
    if (!co_await core_.trash.wait(to, since)) break;
    copied = co_await copy(file.ino, to, extents);
  }
  if (copied.code() == Errc::no_block) {
    // The source was overwritten meanwhile, unless the map still names it.
    MapPages pages(file.ino, {extents.front().offset(), extents.back().offset() + extents.back().length()});
    CO_TRY(const auto now, co_await compactor_.read_page(pages));
    const auto is_named = [&](const wire::Extent& source) {
      return std::ranges::count(now.extents(), source.block(), &wire::Extent::block) > 0;
    };
    if (!std::ranges::all_of(extents, is_named)) co_return Result<void>();
    co_return Error{Errc::corrupt, "some of its blocks are lost: see chordfs verify"};
  }
  CO_TRY_VOID(copied);
  const auto turn = co_await file.committing.acquire();
  CO_TRY(const bool is_replaced, co_await compactor_.replace(file.ino, extents, *copied, Compactor::Writers::recalled));
  if (!is_replaced) co_return Result<void>();
  REACHED("block moves to another class");
  file.moved += bytes_in(extents);
  if (file.hooks.moved) file.hooks.moved(bytes_in(extents));
  co_return Result<void>();
}

}  // namespace chordfs::fs
