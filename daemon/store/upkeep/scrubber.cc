#include "daemon/store/upkeep/scrubber.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/base/text/printable.h"

namespace chordfs {
namespace {

constexpr std::string_view kScrubCursorKey = "y";
constexpr Duration kScrubPauseMin = 20ms, kScrubPauseMax = std::chrono::hours(1);
constexpr std::size_t kScrubPage = 16;
/// A comparison of files and index takes at most about a hundredth of a processor.
constexpr Duration kPausePerFile = 500us;
constexpr Duration kWatchDisksEvery = 1s, kExpireTombstonesEvery = std::chrono::hours(24), kReconcileRetry = 10s;

}  // namespace

void Scrubber::start() {
  tasks_.spawn("scrub blocks", scrub());
  tasks_.spawn("compare files and index", watch_disks());
  tasks_.spawn("check adopted disks", check_adopted_disks());
  tasks_.spawn("read damaged blocks again", recheck_marks());
}

awaitable<void> Scrubber::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

// ---- Contents ----

awaitable<void> Scrubber::scrub() {
  const auto cursor = std::make_shared<std::string>();
  std::ignore = co_await blocks_.records().read(
      [cursor](const RecordView& view) { *cursor = view.get(kScrubCursorKey).value_or(""); });
  for (;;) {
    const auto scrubbed = co_await scrub_page(*cursor);
    if (!scrubbed || cursor->empty()) co_await runtime_.sleep(runtime_.jitter(kScrubPauseMax));
  }
}

awaitable<Result<void>> Scrubber::scrub_page(std::string& cursor) {
  CO_TRY(const auto page, co_await blocks_.list_all(cursor, kScrubPage));
  if (page.blocks.empty() && cursor.empty()) co_return Result<void>();
  std::uint64_t blocks = 1, disks = 0;
  for (const auto* disk : blocks_.disks().all()) {
    blocks += disk->stored().blocks;
    disks += disk->stored().blocks > 0 ? 1 : 0;
  }
  const auto even = std::clamp(Duration(kScrubTime / blocks), kScrubPauseMin, kScrubPauseMax);
  for (const auto& block : page.blocks) {
    const Duration by_rate =
        Duration(1s) * block.entry.length / (kScrubBytesPerSecond * std::max<std::uint64_t>(disks, 1));
    co_await runtime_.sleep(runtime_.jitter(std::max(even, by_rate)));
    // The store itself notes a block that it cannot read.
    std::ignore = co_await blocks_.get(block.name, 0, block.entry.length, Priority::scrub);
  }
  // The garbage collection then asks about these blocks again, which finds those whose deletion this node has missed.
  CO_TRY_VOID(co_await blocks_.annotate([page](IndexEdit& index) {
    for (const auto& block : page.blocks)
      if (index.find(block.name)) index.set_unconfirmed(block.name, true);
  }));
  cursor = page.more ? block_index::position_of(page.blocks.back().name) : "";
  Batch batch;
  batch.put(std::string(kScrubCursorKey), cursor);
  co_return co_await blocks_.records().commit(std::move(batch), Sync::no);
}

awaitable<Result<wire::ScrubReply>> Scrubber::scrub_some(std::string after, CrossCheck check_parity) {
  wire::ScrubReply reply;
  const auto width = 2 * blocks_.disks().all().size();
  for (const auto until = runtime_.now() + 1s; runtime_.now() < until;) {
    CO_TRY(const auto page, co_await blocks_.list_all(after, 2 * width));
    CO_TRY_VOID(co_await at_once(runtime_, page.blocks.size(), width, [&](std::size_t i) -> awaitable<Result<void>> {
      const auto& [name, entry, is_held] = page.blocks[i];
      // The comparison of buckets reports the blocks of a failed disk.
      if (!blocks_.disks().is_readable(entry.disk)) co_return Result<void>();
      auto read = co_await blocks_.get(name, 0, entry.length, Priority::scrub);
      if (read && name.shard.is_parity())
        if (const auto checked = co_await check_parity(name, *read); !checked) read = checked.error();
      if (read.code() == Errc::busy || read.code() == Errc::cancelled) co_return read.error();
      if (read) {
        reply.set_blocks(reply.blocks() + 1);
        reply.set_bytes(reply.bytes() + entry.length);
        co_return Result<void>();
      }
      if (read.code() == Errc::no_block) {
        // A deletion removes the entry too. If that is still there, the file has vanished.
        CO_TRY(const auto left, co_await blocks_.find(name));
        if (!left || !is_held) co_return Result<void>();
      }
      auto& damaged = *reply.add_damaged();
      damaged.set_table(name.table.number());
      damaged.set_id(name.id);
      co_return Result<void>();
    }));
    if (!page.more) co_return reply;
    after = block_index::position_of(page.blocks.back().name);
  }
  reply.set_after(std::move(after));
  co_return reply;
}

awaitable<void> Scrubber::recheck_marks() {
  std::uint64_t marked_before = 0, draining_before = 0;
  Duration pause{};
  for (Time last{};; co_await runtime_.sleep(kWatchDisksEvery)) {
    std::uint64_t marked = 0, draining = 0;
    for (const auto* disk : blocks_.disks().all()) {
      const auto count = disk->is_readable() ? disk->contents().damaged.blocks : 0;
      marked += count;
      draining += disk->is_active() ? 0 : count;
    }
    if (std::exchange(marked_before, marked) < marked) pause = {};
    if (std::exchange(draining_before, draining) < draining) pause = {};
    if (marked == 0 || runtime_.now() < last + pause) continue;
    std::ignore = co_await read_marked_blocks();
    last = runtime_.now();
    pause = std::clamp(2 * pause, kWatchDisksEvery, kScrubPauseMax);
  }
}

awaitable<Result<void>> Scrubber::read_marked_blocks() {
  std::map<TableId, Buckets> marked;
  for (const auto& [key, tally] : blocks_.tallies())
    if (key.damaged && blocks_.disks().is_readable(key.disk)) marked[key.table].set(key.bucket);
  for (const auto& [table, buckets] : marked) {
    for (std::string after;;) {
      CO_TRY(const auto page, co_await blocks_.list(table, buckets, after));
      // The store itself clears the mark of a block that it can read.
      for (const auto& block : page.blocks)
        if (block.entry.damaged) std::ignore = co_await blocks_.get(block.name, 0, block.entry.length, Priority::scrub);
      co_await runtime_.sleep(kPausePerFile * std::ssize(page.blocks));
      if (!page.more) break;
      after = position_in_arc(page.blocks.back().name.id);
    }
  }
  co_return Result<void>();
}

awaitable<void> Scrubber::check_adopted_disks() {
  auto& disks = blocks_.disks();
  for (;; co_await runtime_.sleep(runtime_.jitter(kWatchDisksEvery))) {
    std::set<DiskNumber> adopted;
    for (const auto* disk : disks.all())
      if (disk->is_readable() && disk->record().adoption() == wire::DiskRecord::CHECKING)
        adopted.insert(disk->number());
    if (adopted.empty() || !co_await read_blocks_on(adopted)) continue;
    for (const auto number : adopted)
      if (disks.is_readable(number) && disks.find(number)->record().adoption() == wire::DiskRecord::CHECKING)
        std::ignore = co_await disks.set_adoption(number, wire::DiskRecord::DONE);
  }
}

awaitable<Result<void>> Scrubber::read_blocks_on(std::set<DiskNumber> disks) {
  constexpr std::size_t kBlocksPerPage = 256;
  for (std::string after;;) {
    CO_TRY(const auto page, co_await blocks_.list_all(after, kBlocksPerPage));
    const auto read = [&](std::size_t i) -> awaitable<Result<void>> {
      const auto& [name, entry, is_held] = page.blocks[i];
      if (!disks.contains(entry.disk)) co_return Result<void>();
      // The store itself notes a block that it cannot read.
      while ((co_await blocks_.get(name, 0, entry.length, Priority::scrub)).code() == Errc::busy)
        co_await runtime_.sleep(kWatchDisksEvery);
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime_, page.blocks.size(), 2 * disks.size(), read));
    if (!page.more) co_return Result<void>();
    after = block_index::position_of(page.blocks.back().name);
  }
}

// ---- Files and index ----

awaitable<void> Scrubber::watch_disks() {
  struct Due {
    Time at{};
    std::uint64_t opens = 0;
  };
  std::map<DiskNumber, Due> due;
  for (auto expire_at = runtime_.now();; co_await runtime_.sleep(runtime_.jitter(kWatchDisksEvery))) {
    for (const auto* disk : blocks_.disks().all()) {
      const auto number = disk->number();
      const auto opens = disk->opens();
      const bool is_adopted = disk->is_readable() && disk->record().adoption() == wire::DiskRecord::INDEXING;
      // A read-only disk keeps the files of blocks that have moved away, and they must not be entered again.
      if (!is_adopted && (disk->failure() || (due[number].opens == opens && runtime_.now() < due[number].at))) continue;
      const auto skipped = co_await reconcile(number);
      if (!skipped)
        spdlog::debug("cannot compare the block files on disk {} with the block index: {}", number,
                      skipped.error().text());
      if (skipped && is_adopted) {
        if (*skipped > 0)
          spdlog::error("{} folders or files of the adopted disk {} cannot be read: check dmesg", *skipped,
                        printable(disk->record().path()));
        std::ignore = co_await blocks_.disks().set_adoption(number, wire::DiskRecord::CHECKING);
      }
      due[number] = {runtime_.now() + (skipped && *skipped == 0 ? kScrubTime : kReconcileRetry), opens};
    }
    if (runtime_.now() >= expire_at && co_await expire_tombstones())
      expire_at = runtime_.now() + kExpireTombstonesEvery;
  }
}

awaitable<Result<std::size_t>> Scrubber::reconcile(DiskNumber number) {
  auto& disk = *blocks_.disks().find(number);
  const auto expected = disk.stored().blocks;
  std::size_t found = 0, skipped = 0;
  // A bad folder or file must not hide the rest of a disk that works.
  const auto skip = [&](Error error) -> awaitable<Result<void>> {
    if (number == 0 || error.code == Errc::cancelled || error.code == Errc::disk_full) co_return error;
    CO_TRY_VOID(co_await disk.space());
    ++skipped;
    co_return Result<void>();
  };
  FilePage page;
  do {
    auto listed = co_await disk.list_files(page.next);
    if (!listed) CO_TRY_VOID(co_await skip(listed.error()));
    page = std::move(listed).value_or(FilePage{.names = {}, .next = disk.cursor_after(page.next)});
    for (std::size_t first = 0, step = BlockStore::kPageMax; first < page.names.size();) {
      const auto some = std::span(page.names).subspan(first, std::min(step, page.names.size() - first));
      const auto entered = co_await blocks_.adopt(number, {some.begin(), some.end()});
      if (!entered && std::exchange(step, 1) > 1) continue;
      if (!entered) CO_TRY_VOID(co_await skip(entered.error()));
      found += entered.value_or(0);
      first += some.size();
      if (!blocks_.disks().is_indexing()) co_await runtime_.sleep(kPausePerFile * std::ssize(some));
    }
  } while (!page.next.empty());
  if (skipped == 0 && found < std::max(expected, disk.stored().blocks)) CO_TRY_VOID(co_await find_lost_files(number));
  co_return skipped;
}

awaitable<Result<void>> Scrubber::find_lost_files(DiskNumber number) {
  constexpr std::size_t kFilesAtOnce = 256;
  auto& disk = *blocks_.disks().find(number);
  for (std::string after;;) {
    CO_TRY(auto page, co_await blocks_.list_all(after, kFilesAtOnce));
    if (page.more) after = block_index::position_of(page.blocks.back().name);
    std::erase_if(page.blocks, [&](const auto& block) { return !block.is_held || block.entry.disk != number; });
    std::vector<std::string> files;
    files.reserve(page.blocks.size());
    for (const auto& block : page.blocks) files.push_back(block.name.file());
    CO_TRY(const auto sizes, co_await disk.sizes_of(std::move(files)));
    for (std::size_t i = 0; i < sizes.size(); ++i)
      if (!sizes[i]) co_await blocks_.check(page.blocks[i].name);
    if (!page.more) co_return Result<void>();
    co_await runtime_.sleep(kPausePerFile * kFilesAtOnce);
  }
}

awaitable<Result<void>> Scrubber::expire_tombstones() {
  struct Found {
    std::vector<BlockName> expired;
    std::string after;
    std::size_t seen = 0;
  };
  const auto before = blocks_.clock().at_least_ago(kTombstoneKeptFor);
  for (auto found = std::make_shared<Found>();; co_await runtime_.sleep(kScrubPauseMin)) {
    *found = {.expired = {}, .after = found->after};
    CO_TRY_VOID(co_await blocks_.records().read([found, before](const RecordView& view) {
      block_index::scan_tombstones(view, std::string(found->after), [&](BlockName name, std::int64_t at) {
        found->after = block_index::position_of(name);
        if (at < before) found->expired.push_back(std::move(name));
        return ++found->seen < BlockStore::kPageMax;
      });
    }));
    if (!found->expired.empty())
      CO_TRY_VOID(co_await blocks_.annotate([found](IndexEdit& index) {
        for (const auto& name : found->expired) index.set_tombstone(name, std::nullopt);
      }));
    if (found->seen < BlockStore::kPageMax) co_return Result<void>();
  }
}

}  // namespace chordfs
