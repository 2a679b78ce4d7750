// This part of the BlockStore reads, writes, moves and erases block files, and keeps the index in step with them.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/store/blocks/block_store.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/rpc/os/io_threads.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"

namespace chordfs {
namespace {

constexpr std::size_t kErasuresAtOnce = 64;
constexpr int kChecksPerReadMax = 2;

Result<void> check_id(std::string_view id) {
  if (id.size() == kBlockIdBytes) return {};
  return {Errc::bad_message, fmt::format("a block ID cannot have {} bytes", id.size())};
}

bool is_small(std::size_t length) {
  return block_header_bytes(length) + length <= Disk::kSmallFileBytesMax;
}

/// Only repairs and conversions to a code may use the space that is kept free.
Room purpose_of(Priority priority) {
  return priority == Priority::user || priority == Priority::move ? Room::blocks : Room::copies;
}

bool is_rate_limited(Priority priority) {
  return priority != Priority::user && priority != Priority::scrub;
}

awaitable<void> run_change(awaitable<Result<void>> change, OneShot<Result<void>> done) {
  const AtEnd cancelled([&] { done.set(Error{Errc::cancelled, "the node is stopping"}); });
  done.set(co_await std::move(change));
}

}  // namespace

awaitable<BlockStore::Lock> BlockStore::lock(std::vector<BlockName> names) {
  std::vector<std::string> positions;
  positions.reserve(names.size());
  for (const auto& name : names) positions.push_back(block_index::position_of(name));
  while (std::ranges::any_of(positions, [this](const auto& one) { return locked_.contains(one); }))
    co_await unlocked_.wait();
  co_return Lock(*this, std::move(positions));
}

awaitable<Result<void>> BlockStore::to_the_end(awaitable<Result<void>> change) {
  if (tasks_.stopping()) co_return Error{Errc::cancelled, "the node is stopping"};
  const OneShot<Result<void>> done;
  tasks_.spawn("change blocks", run_change(std::move(change), done));
  co_return co_await done.wait();
}

// ---- Writing ----

awaitable<Result<void>> BlockStore::put(BlockName name, Part shard, Priority priority) {
  CO_TRY_VOID(check_id(name.id));
  CO_TRY_VOID(disks_.check_known(name.table));
  Result<BlockHeader> checked;
  co_await IoThreads::compute(shard.bytes.size(), [&] { checked = BlockHeader::of(name, shard); });
  CO_TRY(auto header, std::move(checked));
  if (priority == Priority::encode ? !disks_.has_space_to_convert() : header.length > disks_.left_below_limit())
    co_return Error{Errc::disk_full, "this node has reached its --capacity"};
  if (is_rate_limited(priority)) CO_TRY_VOID(co_await rate_limit_.take(header.length));
  while (quarantined_ > 0) {
    const auto purges = purges_;
    const auto written = co_await to_the_end(write(name, shard.bytes, header, priority));
    if (written.code() != Errc::disk_full) co_return written;
    std::ignore = co_await to_the_end(give_way());
    if (purges == purges_) co_return written;
  }
  co_return co_await to_the_end(write(std::move(name), std::move(shard.bytes), std::move(header), priority));
}

/// A bucket stays on one disk, which keeps the combinations of failed disks few that lose data.
std::vector<BlockDisk*> BlockStore::targets(const BlockName& name, std::size_t length, Priority priority) const {
  if (is_small(length)) return {&disks_.first()};
  auto disks = disks_.targets(disks_.tag_of(name.table), purpose_of(priority));
  if (disks.size() < 2) return disks;
  const auto bytes_on = [&](const BlockDisk* disk) {
    const auto tally = tallies_.find({name.table, bucket_of(name.id), disk->number(), false, name.shard});
    const bool is_home =
        tally != tallies_.end() && !is_small(tally->second.bytes / std::max<std::uint64_t>(tally->second.blocks, 1));
    return is_home ? tally->second.bytes : 0;
  };
  const auto home = std::ranges::max_element(disks, {}, bytes_on);
  std::rotate(disks.begin(), home, home + 1);
  return disks;
}

awaitable<Result<bool>> BlockStore::is_written(BlockName name, BlockHeader header, Priority priority) {
  CO_TRY(const auto entry, co_await find(name));
  if (!entry || !disks_.is_readable(entry->disk) || planted(Defect::block_ids_repeat)) co_return false;
  auto& disk = *disks_.find(entry->disk);
  auto stored = co_await reader_.read(disk, name, entry->length, 0, entry->length);
  const bool is_sound = stored.has_value();
  // A repair replaces a damaged shard whatever it was. A user's put must not take what is left of another block.
  if (!is_sound && priority == Priority::user) stored = co_await reader_.read(disk, name, entry->length, 0, 0);
  if (!stored) co_return is_unreadable(stored.code()) ? Result<bool>(false) : stored.error();
  if (stored->block_length != header.block_length || stored->block_crc != header.block_crc)
    co_return Error{Errc::exists,
                    fmt::format("block {} of arc {} is already stored with different contents, which are kept",
                                hex(name.id), name.table)};
  // A parity fragment of the right block may still have been computed wrongly.
  co_return is_sound&& is_held(entry->disk, entry->damaged) && stored->checksum() == header.crc;
}

awaitable<Result<void>> BlockStore::write(BlockName name, Bytes contents, BlockHeader header, Priority priority) {
  const auto locked = co_await lock({name});
  CO_TRY(const bool is_there, co_await is_written(name, header, priority));
  if (is_there) {
    REACHED("put finds its block stored");
    co_return Result<void>();
  }
  Result<void> written = Error{Errc::disk_full, "no disk of this node can store more blocks"};
  const auto candidates = targets(name, contents.size(), priority);
  for (auto* disk : candidates) {
    written = co_await write_to(*disk, name, contents, header, priority);
    if (written.code() != Errc::disk_full && !(written.code() == Errc::io_error && disk->failure())) break;
  }
  // An absent disk is no shortage of space, for which the trash would be purged, and no error that a retry may pass.
  if ((candidates.empty() || written.code() == Errc::io_error) && !disks_.has_disk_for(disks_.tag_of(name.table)))
    co_return Error{Errc::read_only, "this node has no working disk for the block's class"};
  co_return written;
}

awaitable<Result<void>> BlockStore::write_to(BlockDisk& disk, BlockName name, Bytes contents, BlockHeader header,
                                             Priority priority) {
  if (disk.number() != 0 && disks_.first().last_space().room > Room::copies)
    co_return Error{Errc::disk_full, disks_.first().record().path() + " has no free space for the block index"};
  ++disk.contents().incoming;
  const AtEnd arrived([&disk] { --disk.contents().incoming; });
  const BlockEntry entry{.length = static_cast<std::uint32_t>(contents.size()), .disk = disk.number()};
  const auto before = std::make_shared<std::optional<BlockEntry>>();
  const auto enter = [name, entry, before, has_quarantine = quarantined_ > 0](IndexEdit& index) {
    *before = index.find(name);
    index.set(name, entry);
    if (!*before) index.set_unconfirmed(name, true);
    if (!*before && has_quarantine) *before = index.end_quarantine(name);
  };
  {
    CO_TRY(const auto turn, co_await disk.scheduler().turn(priority));
    if (planted(Defect::entry_before_file)) CO_TRY_VOID(co_await edit(enter, Sync::yes));
    auto head = Bytes::take(header.encode(name));
    reader_.forget(name);
    CO_TRY_VOID(co_await disk.put_file(name.file(), {std::move(head), std::move(contents)}, purpose_of(priority)));
    reader_.forget(name);
    if (const auto entered = co_await edit(enter, Sync::yes); !entered) {
      if (entered.code() == Errc::disk_full && !tasks_.stopping())
        tasks_.spawn("index a block file later", adopt_later(disk.number(), name.file()));
      co_return entered;
    }
    forget_stale_entry(name);
  }
  traffic_.written += entry.length;
  if (const auto& old = *before; old && old->disk != entry.disk && disks_.is_readable(old->disk))
    std::ignore = co_await disks_.find(old->disk)->erase_file(name.file());
  co_return Result<void>();
}

awaitable<Result<void>> BlockStore::relocate(BlockName name, DiskNumber to, Priority priority) {
  return to_the_end(move(std::move(name), to, priority));
}

awaitable<Result<void>> BlockStore::move(BlockName name, DiskNumber to, Priority priority) {
  CO_TRY(const auto entry, co_await find(name));
  if (!entry || entry->disk == to || !is_held(entry->disk, entry->damaged)) co_return Result<void>();
  if (is_small(entry->length) && to != 0)
    co_return Error{Errc::invalid, "small blocks cannot be moved off the disk that holds the metadata"};
  CO_TRY(auto whole, co_await get(name, 0, entry->length, priority));
  const auto locked = co_await lock({name});
  // The block may have been erased while it was read.
  CO_TRY(const auto now, co_await find(name));
  if (now != entry) co_return Result<void>();
  CO_TRY(auto header, BlockHeader::of(name, whole));
  co_return co_await write_to(*disks_.find(to), std::move(name), std::move(whole.bytes), std::move(header), priority);
}

// ---- Erasing ----

awaitable<Result<void>> BlockStore::erase(TableId table, std::vector<std::string> ids, Tombstone tombstone,
                                          Disposal disposal) {
  std::vector<BlockName> names;
  for (const auto& id : ids) {
    CO_TRY_VOID(check_id(id));
    std::ranges::move(possible_shards(table, id), std::back_inserter(names));
  }
  if (names.empty()) co_return Result<void>();
  if (quarantine_time_.value_or(0s) == 0s) disposal = Disposal::erase;
  CO_TRY_VOID(co_await to_the_end(remove(std::move(names), tombstone, disposal)));
  if (disposal == Disposal::quarantine) co_return Result<void>();
  // Garbage collection may have found the blocks of a removed file before its outbox.
  CO_TRY(auto kept, co_await quarantined_shards(table, std::move(ids)));
  if (kept.empty()) co_return Result<void>();
  co_return co_await to_the_end(purge(std::move(kept)));
}

awaitable<Result<std::vector<BlockStore::Listed>>> BlockStore::erase_files(std::vector<Listed> blocks) {
  std::vector<Listed> erased;
  CO_TRY_VOID(co_await at_once(runtime_, blocks.size(), kErasuresAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
    const auto& block = blocks[i];
    reader_.forget(block.name);
    // A file that stays is adopted after the next start, and is then collected as garbage.
    if (disks_.is_readable(block.entry.disk) && co_await disks_.find(block.entry.disk)->erase_file(block.name.file()))
      erased.push_back(block);
    co_return Result<void>();
  }));
  co_return erased;
}

awaitable<Result<void>> BlockStore::remove(std::vector<BlockName> names, Tombstone tombstone, Disposal disposal) {
  const auto locked = co_await lock(names);
  const auto files = std::make_shared<std::vector<Listed>>();
  const auto dropped_at = tombstone == Tombstone::yes ? std::optional(clock_.now()) : std::nullopt;
  const auto change = [names, files, dropped_at](IndexEdit& index) {
    files->clear();
    for (const auto& name : names) {
      if (const auto entry = index.find(name)) files->push_back({.name = name, .entry = *entry});
      index.set(name, std::nullopt);
      if (dropped_at && !name.shard.is_fragment()) index.set_tombstone(name, dropped_at);
    }
  };
  const auto removed = co_await edit(
      [change, files, disposal, now = clock_.now()](IndexEdit& index) {
        change(index);
        if (disposal == Disposal::quarantine)
          for (const auto& block : *files) index.quarantine({block.name, block.entry, now});
      },
      Sync::yes);
  // On a disk that is full to the last byte the files must go first, to make space for the change of the index.
  if (removed.code() != Errc::disk_full) CO_TRY_VOID(removed);
  if (removed)
    for (const auto& name : names) forget_stale_entry(name);
  if (removed && disposal == Disposal::quarantine) co_return removed;
  CO_TRY(const auto erased, co_await erase_files(*files));
  if (removed) co_return removed;
  REACHED("full disk erases files before their entries");
  if (const auto again = co_await edit(change, Sync::no); !again) {
    for (const auto& block : erased) add_stale_entry(block);
    co_return again;
  }
  for (const auto& name : names) forget_stale_entry(name);
  co_return co_await disk_.commit({}, Sync::yes);
}

void BlockStore::add_stale_entry(const Listed& block) {
  if (!stale_entries_.emplace(block_index::position_of(block.name), block).second) return;
  Tallies change;
  count_entry(change, block.name, block.entry, -1);
  count(change);
  if (!tasks_.stopping() && !std::exchange(is_erasing_stale_entries_, true))
    tasks_.spawn("erase stale index entries", erase_stale_entries());
}

void BlockStore::forget_stale_entry(const BlockName& name) {
  const auto stale = stale_entries_.extract(block_index::position_of(name));
  if (!stale) return;
  // The change of the index has subtracted the entry a second time.
  Tallies change;
  count_entry(change, name, stale.mapped().entry, 1);
  count(change);
}

awaitable<void> BlockStore::erase_stale_entries() {
  while (!stale_entries_.empty()) {
    co_await runtime_.sleep(kRetryOnFullDiskEvery);
    std::vector<BlockName> names;
    for (auto at = stale_entries_.begin(); at != stale_entries_.end() && names.size() < kPageMax; ++at)
      names.push_back(at->second.name);
    const auto locked = co_await lock(names);
    // A block may have been stored again before the lock was free.
    std::erase_if(names, [this](const auto& name) { return !stale_entries_.contains(block_index::position_of(name)); });
    const auto change = [names](IndexEdit& index) {
      for (const auto& name : names) index.set(name, std::nullopt);
    };
    if (co_await edit(change, Sync::no))
      for (const auto& name : names) forget_stale_entry(name);
  }
  is_erasing_stale_entries_ = false;
}

// ---- Reading ----

awaitable<Result<BlockStore::Part>> BlockStore::read(BlockName name, BlockEntry entry, std::uint32_t offset,
                                                     std::uint32_t length, Priority priority) {
  auto* disk = disks_.find(entry.disk);
  if (disk == nullptr) co_return Error{Errc::io_error, fmt::format("block {} is on an unknown disk", hex(name.id))};
  if (is_rate_limited(priority) && disk->is_readable())
    CO_TRY_VOID(co_await rate_limit_.take(std::min(length, entry.length)));
  CO_TRY(const auto turn, co_await disk->scheduler().turn(priority));
  const auto bad_file = entry.damaged ? name.file() : "";
  auto part = co_await reader_.read(*disk, std::move(name), entry.length, offset, length);
  if (entry.damaged) disk->ignore_read_error(bad_file);
  co_return part;
}

awaitable<Result<BlockStore::Part>> BlockStore::get(BlockName name, std::uint32_t offset, std::uint32_t length,
                                                    Priority priority) {
  CO_TRY_VOID(check_id(name.id));
  CO_TRY(const auto entry, co_await find(name));
  co_return co_await get(std::move(name), entry, offset, length, priority);
}

awaitable<Result<BlockStore::Part>> BlockStore::get(BlockName name, std::optional<BlockEntry> entry,
                                                    std::uint32_t offset, std::uint32_t length, Priority priority) {
  for (int checks = 0; entry;) {
    auto part = co_await read(name, *entry, offset, length, priority);
    if (part) traffic_.read += part->bytes.size();
    if (entry->damaged && part && part->bytes.size() == entry->length) co_await check(name);
    if (!is_unreadable(part.code())) co_return part;
    // The block may have moved to another disk meanwhile.
    CO_TRY(const auto now, co_await find(name));
    if (std::exchange(entry, now) != now) continue;
    if (!is_held(now->disk, now->damaged) || ++checks > kChecksPerReadMax) co_return part;
    co_await check(name);
    // The read is repeated if its error has passed.
    CO_TRY(entry, co_await find(name));
    if (entry && !is_held(entry->disk, entry->damaged)) co_return part;
  }
  co_return Error{Errc::no_block, fmt::format("this node does not have block {} of arc {}", hex(name.id), name.table)};
}

awaitable<Result<bool>> BlockStore::may_be_partly_readable(BlockName name) {
  CO_TRY(const auto entry, co_await find(name));
  if (!entry || !disks_.is_readable(entry->disk)) co_return false;
  const auto header = co_await reader_.read(*disks_.find(entry->disk), std::move(name), entry->length, 0, 0);
  co_return header.code() != Errc::no_block&& header.code() != Errc::corrupt;
}

awaitable<void> BlockStore::check(BlockName name) {
  std::ignore = co_await to_the_end(update_mark(std::move(name)));
}

awaitable<Result<void>> BlockStore::update_mark(BlockName name) {
  {
    const auto locked = co_await lock({name});
    CO_TRY(auto entry, co_await find(name));
    if (!entry || !disks_.is_readable(entry->disk)) co_return Result<void>();
    auto& disk = *disks_.find(entry->disk);
    reader_.forget(name);
    const auto whole = co_await reader_.read(disk, name, entry->length, 0, entry->length);
    if (entry->damaged) {
      if (!whole) co_return Result<void>();
      spdlog::info("block {} of arc {} can be read again, and no longer counts as damaged", hex(name.id), name.table);
    } else {
      // The blocks of an unmounted disk are not damaged: they come back with it.
      if (!is_unreadable(whole.code()) || !co_await disk.space()) co_return Result<void>();
      spdlog::error("block {} of arc {} is damaged or missing, and will be fetched from another node: {}", hex(name.id),
                    name.table, whole.error().text());
    }
    entry->damaged = !whole;
    CO_TRY_VOID(co_await edit(
        [name, entry](IndexEdit& index) {
          index.set(name, entry);
          index.set_unconfirmed(name, true);
        },
        Sync::no));
  }
  changed_(name.table);
  co_return Result<void>();
}

}  // namespace chordfs
