// This part of the BlockStore restores and purges quarantined blocks.
#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "daemon/store/blocks/block_store.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs {
namespace {

TUNABLE(std::size_t, kQuarantinePage, 256, 1);
constexpr Duration kWatchQuarantineEvery = 100ms;
/// Each search for expired files reads the whole quarantine, so there are only so many within its time.
constexpr int kExpirySearches = 32;

}  // namespace

awaitable<Result<void>> BlockStore::load_quarantine() {
  const auto tallies = std::make_shared<Tallies>();
  CO_TRY_VOID(co_await disk_.read([tallies](const RecordView& view) {
    block_index::scan_quarantine(view, {}, [&](const Quarantined& block) {
      count_entry(*tallies, block.name, block.entry, 1);
      return true;
    });
  }));
  count_quarantined(*tallies);
  co_return Result<void>();
}

void BlockStore::count_quarantined(const Tallies& changes) {
  for (const auto& [key, change] : changes) {
    quarantined_ += change.blocks;
    if (auto* disk = disks_.find(key.disk)) disk->contents().quarantined.add(change);
  }
  if (quarantined_ > 0) quarantine_filled_.notify_all();
}

awaitable<Result<std::vector<Quarantined>>> BlockStore::list_quarantine(std::string after) {
  const auto page = std::make_shared<std::vector<Quarantined>>();
  CO_TRY_VOID(co_await disk_.read([page, after = std::move(after)](const RecordView& view) {
    block_index::scan_quarantine(view, after, [&](Quarantined block) {
      // The next page begins after all shards of the last block.
      if (page->size() >= kQuarantinePage && page->back().name.id != block.name.id) return false;
      page->push_back(std::move(block));
      return true;
    });
  }));
  co_return std::move(*page);
}

awaitable<Result<std::vector<BlockName>>> BlockStore::quarantined_shards(TableId table, std::vector<std::string> ids) {
  const auto names = std::make_shared<std::vector<BlockName>>();
  if (quarantined_ > 0)
    CO_TRY_VOID(co_await disk_.read([names, table, ids = std::set(ids.begin(), ids.end())](const RecordView& view) {
      for (const auto& id : ids)
        std::ranges::move(block_index::quarantined_shards(view, table, id), std::back_inserter(*names));
    }));
  co_return std::move(*names);
}

// ---- Restoring ----

awaitable<Result<void>> BlockStore::restore(TableId table, std::vector<std::string> ids) {
  CO_TRY_VOID(co_await annotate([table, ids](IndexEdit& index) {
    for (const auto& id : ids) index.set_tombstone({table, id}, std::nullopt);
  }));
  CO_TRY(const auto names, co_await quarantined_shards(table, std::move(ids)));
  if (!names.empty()) CO_TRY_VOID(co_await to_the_end(readmit(names)));
  co_return Result<void>();
}

awaitable<Result<void>> BlockStore::readmit(std::vector<BlockName> names) {
  {
    const auto locked = co_await lock(names);
    const auto change = [names](IndexEdit& index) {
      for (const auto& name : names) {
        const auto entry = index.end_quarantine(name);
        if (!entry) continue;
        index.set(name, entry);
        index.set_unconfirmed(name, true);
      }
    };
    CO_TRY_VOID(co_await edit(change, Sync::yes));
  }
  spdlog::warn("arc {}: restored {} blocks from the quarantine, because files refer to them: run chordfs verify",
               names.front().table, names.size());
  // The scrub has not read these files, and a crash may have interrupted their purge.
  for (const auto& name : names) std::ignore = co_await update_mark(name);
  changed_(names.front().table);
  co_return Result<void>();
}

// ---- Purging ----

void BlockStore::set_quarantine_time(Duration time) {
  if (!std::exchange(quarantine_time_, time)) tasks_.spawn("purge the quarantine", watch_quarantine());
}

awaitable<void> BlockStore::watch_quarantine() {
  // While clocks disagree, only the monotonic one tells an age: a date below all of a whole period is older than that.
  auto period_began = runtime_.now();
  auto lowest = clock_.now();
  for (Time search_at{};;) {
    while (quarantined_ == 0) co_await quarantine_filled_.wait();
    co_await runtime_.sleep(kWatchQuarantineEvery);
    std::ignore = co_await give_way();
    lowest = std::min(lowest, clock_.now());
    if (runtime_.now() < search_at) continue;
    auto before = clock_.at_least_ago(*quarantine_time_);
    if (runtime_.now() >= period_began + *quarantine_time_) {
      period_began = runtime_.now();
      before = std::max(before, std::exchange(lowest, clock_.now()) - (2 * kWatchQuarantineEvery).count());
    }
    if (before == 0 || co_await purge_expired(before)) search_at = runtime_.now() + *quarantine_time_ / kExpirySearches;
  }
}

awaitable<Result<void>> BlockStore::purge_expired(std::int64_t before) {
  for (std::string after;;) {
    CO_TRY(const auto page, co_await list_quarantine(after));
    if (page.empty()) co_return Result<void>();
    after = block_index::position_of(page.back().name);
    const auto now = clock_.now();
    std::vector<BlockName> expired, postdated;
    for (const auto& block : page) {
      if (block.since <= before) expired.push_back(block.name);
      if (block.since > now + quarantine_time_->count()) postdated.push_back(block.name);
    }
    if (!postdated.empty()) CO_TRY_VOID(co_await restart_quarantine(std::move(postdated), now));
    REACHED_IF(!expired.empty(), "quarantine expires");
    CO_TRY_VOID(co_await purge(std::move(expired)));
  }
}

/// A clock that was far ahead must not keep files for ever, and their true age is unknown.
awaitable<Result<void>> BlockStore::restart_quarantine(std::vector<BlockName> names, std::int64_t now) {
  const auto locked = co_await lock(names);
  const auto change = [names, now](IndexEdit& index) {
    for (const auto& name : names) {
      if (index.find(name)) continue;
      if (const auto entry = index.end_quarantine(name)) index.quarantine({name, *entry, now});
    }
  };
  co_return co_await edit(change, Sync::no);
}

awaitable<Result<void>> BlockStore::give_way() {
  const auto turn = co_await giving_way_.acquire();
  // The scan begins in the middle, so it has seen everything when it reaches the end for the second time.
  for (int ends = 0; ends < 2;) {
    // A write that has failed with ENOSPC is no proof that the disk is still full.
    std::map<DiskNumber, std::uint64_t> wanted;
    for (auto* disk : disks_.all())
      if (disks_.wanted_from_quarantine(*disk) > 0 && co_await disk->space())
        if (const auto bytes = disks_.wanted_from_quarantine(*disk); bytes > 0) wanted[disk->number()] = bytes;
    if (wanted.empty()) break;
    CO_TRY(const auto page, co_await list_quarantine(give_way_after_));
    std::vector<BlockName> names;
    for (const auto& block : page) {
      auto& bytes = wanted[block.entry.disk];
      if (bytes > 0) names.push_back(block.name);
      bytes -= std::min<std::uint64_t>(bytes, block.entry.length);
    }
    const bool is_used_up = names.empty();
    // On a disk that is full to the last byte the records stay, and only more files make space for their erasure.
    const auto purged = co_await purge(std::move(names));
    if (purged.code() != Errc::disk_full) CO_TRY_VOID(purged);
    if (is_used_up || !purged) give_way_after_ = page.empty() ? "" : block_index::position_of(page.back().name);
    ends += page.empty() ? 1 : 0;
  }
  co_return Result<void>();
}

/// The files go first, because the disk may be too full for a change of the index.
awaitable<Result<void>> BlockStore::purge(std::vector<BlockName> names) {
  if (names.empty()) co_return Result<void>();
  const auto locked = co_await lock(names);
  // A block may have been restored or stored again before the lock was free.
  const auto files = std::make_shared<std::vector<Listed>>();
  CO_TRY_VOID(co_await disk_.read([files, names](const RecordView& view) {
    for (const auto& name : names)
      if (const auto disk = block_index::quarantine_disk(view, name); disk && !block_index::find(view, name))
        files->push_back({.name = name, .entry = {.disk = *disk}});
  }));
  CO_TRY_VOID(co_await erase_files(*files));
  const auto change = [names](IndexEdit& index) {
    for (const auto& name : names) index.end_quarantine(name);
  };
  CO_TRY_VOID(co_await edit(change, Sync::no));
  ++purges_;
  co_return Result<void>();
}

}  // namespace chordfs
