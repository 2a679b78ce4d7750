#include "daemon/store/blocks/disks.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <functional>

#include "daemon/store/blocks/forgotten_disks.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_once.h"
#include "proto/base/recent_times.h"
#include "proto/base/text/printable.h"
#include "proto/id/id.h"
#include "proto/id/random_uuid.h"

namespace chordfs {
namespace {

constexpr std::string_view kDisksKey = "z";
constexpr Duration kWatchSpaceEvery = 250ms, kLookForDiskEvery = 2s, kTestDiskEvery = 30s;
constexpr std::uint64_t kQuarantineMarginMax = std::uint64_t{1} << 30;
constexpr std::uint64_t kMetadataMarginMin = std::uint64_t{64} << 20;
/// A sound hard disk stays below this, and gets its share of the blocks also beside an SSD.
constexpr Duration kAvoidedSyncMin = 50ms;

void drop_slow_disks(std::vector<BlockDisk*>& disks) {
  std::optional<Duration> best;
  for (const auto* disk : disks)
    if (const auto& space = disk->last_space();
        space.free > std::max<std::uint64_t>(space.total / 20, 2 * kBlockBytesMax))
      best = std::min(best.value_or(Duration::max()), disk->sync_time());
  std::erase_if(disks, [best](const BlockDisk* disk) {
    return best && disk->sync_time() > kAvoidedSyncMin && is_slow_disk(disk->sync_time(), *best);
  });
}

wire::DiskRecord new_record(Runtime& runtime, std::string path) {
  wire::DiskRecord record;
  record.set_identity(random_uuid(runtime).bytes());
  record.set_path(std::move(path));
  return record;
}

}  // namespace

Disks::Disks(Runtime& runtime, Disk& first, std::function<void()> changed)
    : runtime_(runtime), records_(first), changed_(std::move(changed)), tasks_(runtime) {
  disks_[0] = std::make_unique<BlockDisk>(runtime, tasks_, first);
}

std::unique_ptr<BlockDisk> Disks::make(wire::DiskRecord record) {
  auto volume = records_.extra_volume(record.path());
  return std::make_unique<BlockDisk>(runtime_, tasks_, std::move(record), std::move(volume), changed_);
}

BlockDisk& Disks::candidate(const std::string& path) {
  auto& disk = candidates_[path];
  if (!disk) disk = make(new_record(runtime_, path));
  return *disk;
}

// ---- Starting ----

awaitable<Result<void>> begin_with_forgotten_disks(Runtime& runtime, Disk& records, std::vector<std::string> paths) {
  wire::DiskRecords list;
  for (auto& path : paths) {
    auto& record = *list.add_disks() = new_record(runtime, std::move(path));
    record.set_number(static_cast<DiskNumber>(list.disks_size()));
    record.set_use(wire::DiskRecord::FORGOTTEN);
  }
  return records.update([sealed = seal_record(kDisksKey, list.SerializeAsString())](const RecordView& view) {
    Batch batch;
    if (!view.get(kDisksKey)) batch.put(std::string(kDisksKey), sealed);
    return batch;
  });
}

awaitable<Result<std::vector<std::string>>> Disks::load(std::vector<std::string> paths) {
  auto stored = std::make_shared<std::optional<std::string>>();
  CO_TRY_VOID(co_await records_.read([stored](const RecordView& view) { *stored = view.get(kDisksKey); }));
  wire::DiskRecords known;
  if (*stored) {
    CO_TRY(const auto value, open_record(kDisksKey, **stored));
    if (!known.ParseFromArray(value.data(), static_cast<int>(value.size())))
      co_return Error{Errc::corrupt, "the node's list of disks is damaged"};
  }
  if (known.has_first_tag()) *first().record().mutable_tag() = known.first_tag();
  std::set<std::string> remembered;
  for (const auto& record : known.disks()) {
    disks_[static_cast<DiskNumber>(record.number())] = make(record);
    if (record.use() == wire::DiskRecord::FORGOTTEN) continue;
    remembered.insert(record.path());
    if (std::ranges::count(paths, record.path()) == 0) paths.push_back(record.path());
  }
  std::vector<Result<VolumeProbe>> found(paths.size());
  CO_TRY_VOID(co_await at_once(runtime_, paths.size(), kDisksMax, [&](std::size_t i) -> awaitable<Result<void>> {
    found[i] = co_await candidate(paths[i]).probe();
    co_return Result<void>();
  }));

  bool has_changed = false;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    auto* disk = found[i] ? with_marker(found[i]->marker) : nullptr;
    if (disk != nullptr && disk->record().is_pending()) {
      set_active(*disk);
      has_changed = true;
    }
    if (disk == nullptr || disk->is_forgotten()) continue;
    if (disk->is_readable())
      co_return Error{Errc::invalid,
                      fmt::format("{} and {} are the same disk: give it once", disk->record().path(), paths[i])};
    if (disk->record().path() != paths[i]) {
      disk = &move_to(*disk, paths[i]);
      has_changed = true;
    }
    remembered.insert(paths[i]);
    std::ignore = co_await disk->open(BlockDisk::Opens::known, owner_);
  }
  std::vector<std::string> fresh;
  std::map<std::uint64_t, std::string> filesystems;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    // A remembered path is never taken as new: the disk that belongs there may only be unmounted.
    if (remembered.contains(paths[i]) || is_left_out(paths[i], found[i])) continue;
    CO_TRY(const auto probe, found[i]);
    const bool may_adopt = probe.marker && !owner_.node.empty() && owner_.ring.empty();
    CO_TRY_VOID(may_adopt ? check_filesystem(paths[i], probe, nullptr) : check_new(paths[i], probe));
    if (const auto [other, is_first] = filesystems.emplace(probe.filesystem, paths[i]); !is_first)
      co_return Error{Errc::invalid,
                      fmt::format("{} is on the same filesystem as {}: give each disk once", paths[i], other->second)};
    fresh.push_back(paths[i]);
  }
  std::erase_if(candidates_, [](const auto& one) { return !one.second->is_busy(); });
  // Sizes and tags must be known at a start without the disks. A node must also start on a disk that is full.
  const bool has_news = std::ranges::any_of(known.disks(), [this](const auto& record) {
    const auto& now = disks_.at(static_cast<DiskNumber>(record.number()))->record();
    return (record.size() == 0 && now.size() != 0) || record.has_tag() != now.has_tag() ||
           record.is_claimed() != now.is_claimed();
  });
  if (has_changed || has_news || !known.has_first_tag())
    if (const auto saved = co_await save(); !saved && has_changed) co_return saved.error();
  CO_TRY_VOID(co_await first().space());
  co_return fresh;
}

/// The configuration may go on naming a disk that was forgotten, and that must not keep the node from starting.
bool Disks::is_left_out(const std::string& path, const Result<VolumeProbe>& found) {
  const auto* forgotten = found ? with_marker(found->marker) : nullptr;
  if (forgotten == nullptr && !has_had_path(path)) return false;
  auto usable = found ? check_new(path, *found) : found.error();
  if (usable && found->is_on_root_filesystem)
    usable = Error{Errc::invalid, "it is on the root filesystem, so it may be the mount point of a missing disk"};
  if (forgotten != nullptr) usable = Error{Errc::not_permitted, "it was removed with chordfs disk forget"};
  if (!usable) left_out_.push_back(fmt::format("{} is not used: {}", path, usable.error().context));
  return !usable;
}

Result<void> Disks::set_owner(DiskOwner owner) {
  for (const auto* disk : all())
    if (const auto ring = disk->owner().ring; !ring.empty() && !owner.ring.empty() && ring != owner.ring)
      return {Errc::not_permitted, fmt::format("{} has blocks of ring {}, and this node is in ring {}",
                                               disk->record().path(), ring.brief(), owner.ring.brief())};
  owner_ = owner;
  return {};
}

/// Some record keeps the vacated path, because the node's options may still name it.
BlockDisk& Disks::move_to(BlockDisk& disk, const std::string& path) {
  const auto vacated = disk.record().path();
  auto* const displaced = with_path(path);
  auto& moved = set_path(disk, path);
  if (displaced != nullptr && displaced->number() != 0)
    set_path(*displaced, vacated);
  else if (!has_had_path(vacated))
    add_record(new_record(runtime_, vacated));
  return moved;
}

BlockDisk& Disks::set_path(BlockDisk& disk, const std::string& path) {
  auto record = disk.record();
  record.set_path(path);
  auto moved = make(std::move(record));
  moved->contents() = disk.contents();
  moved->contents().incoming = 0;
  auto& place = disks_.at(disk.number());
  replaced_.push_back(std::exchange(place, std::move(moved)));
  return *place;
}

void Disks::start() {
  is_started_ = true;
  for (const auto& why : left_out_)
    spdlog::error("{}. Take it out of the node's options, or run chordfs disk add", printable(why));
  for (const auto& [number, disk] : disks_) {
    if (number != 0) tasks_.spawn("watch a disk", watch(number));
    if (disk->failure() && !disk->is_forgotten())
      spdlog::error("the node is running without its disk {}: {}. See chordfs disk ls",
                    printable(disk->record().path()), disk->failure()->why);
  }
}

awaitable<void> Disks::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> Disks::watch(DiskNumber number) {
  for (auto test_at = runtime_.now() + kTestDiskEvery;;) {
    auto& disk = *disks_.at(number);
    if (disk.is_forgotten()) {
      // A read that was running may have left its file open.
      disk.close_files();
    } else if (!disk.failure()) {
      const auto space = co_await disk.space();
      if (space && number != 0 && runtime_.now() >= test_at) {
        test_at = runtime_.now() + kTestDiskEvery;
        co_await disk.test();
      }
    } else if (co_await disk.recover(owner_)) {
      spdlog::info("the disk {} is back", printable(disk.record().path()));
      changed_();
    }
    const auto pause = disk.is_readable() && !disk.failure() ? kWatchSpaceEvery : kLookForDiskEvery;
    co_await runtime_.sleep(runtime_.jitter(pause));
  }
}

BlockDisk* Disks::with_path(const std::string& path) const {
  for (const auto& [number, disk] : disks_)
    if (disk->record().path() == path && !disk->is_forgotten()) return disk.get();
  return nullptr;
}

bool Disks::has_had_path(const std::string& path) const {
  return std::ranges::any_of(disks_, [&](const auto& one) { return one.second->record().path() == path; });
}

BlockDisk* Disks::with_marker(const std::optional<std::string>& marker) const {
  for (const auto& [number, disk] : disks_)
    if (number != 0 && disk->marker() == marker) return disk.get();
  return nullptr;
}

awaitable<Result<void>> Disks::save() {
  wire::DiskRecords records;
  *records.mutable_first_tag() = first().record().tag();
  for (const auto& [number, disk] : disks_)
    if (number != 0) *records.add_disks() = disk->record();
  Batch batch;
  batch.put(std::string(kDisksKey), seal_record(kDisksKey, records.SerializeAsString()));
  return records_.commit(std::move(batch), Sync::yes);
}

// ---- Space ----

BlockDisk* Disks::find(DiskNumber number) const {
  const auto found = disks_.find(number);
  return found == disks_.end() ? nullptr : found->second.get();
}

bool Disks::is_readable(DiskNumber number) const {
  const auto* disk = find(number);
  return disk != nullptr && disk->is_readable();
}

std::vector<BlockDisk*> Disks::all() const {
  std::vector<BlockDisk*> disks;
  for (const auto& [number, disk] : disks_)
    if (!disk->is_forgotten()) disks.push_back(disk.get());
  return disks;
}

bool Disks::is_for_metadata(const BlockDisk& disk) const {
  if (disk.number() != 0) return false;
  // Failed disks count too, because their blocks would flood this one.
  auto total = disk.last_space().total;
  for (const auto& [number, other] : disks_) total += other->record().size() / sharers_of(*other);
  return disk.last_space().total < total / 10;
}

Result<void> Disks::check_known(TableId table) const {
  if (table.storage_class() < count_classes(classes_)) return {};
  return {Errc::busy, fmt::format("this node has not heard of storage class {} yet", table.storage_class())};
}

bool Disks::takes_blocks(const BlockDisk& disk, std::string_view tag) const {
  const auto fits = [&](const BlockDisk& one) { return one.is_active() && (tag.empty() || one.tag() == tag); };
  return fits(disk) && (!is_for_metadata(disk) || std::ranges::none_of(disks_, [&](const auto& one) {
           return one.first != 0 && fits(*one.second);
         }));
}

bool Disks::has_disk_for(std::string_view tag) const {
  return std::ranges::any_of(disks_, [&](const auto& one) { return takes_blocks(*one.second, tag); });
}

std::uint64_t Disks::sharers_of(const BlockDisk& disk) const {
  const auto pool = disk.last_space().pool;
  const auto shares = [&](const auto& one) {
    return one.second.get() == &disk || (pool != 0 && one.second->is_active() && one.second->last_space().pool == pool);
  };
  return static_cast<std::uint64_t>(std::ranges::count_if(disks_, shares));
}

/// A class that fills the first disk must leave space for the metadata, or writers of all classes would stop.
std::uint64_t Disks::kept_free_on(const BlockDisk& disk, std::string_view tag) const {
  const auto total = disk.last_space().total;
  if (is_for_metadata(disk)) return total / 2;
  return disk.number() == 0 && !tag.empty() ? std::min(total / 8, kMetadataMarginMin + (total / 200)) : 0;
}

std::uint64_t Disks::unused_of(const BlockDisk& disk, std::string_view tag) const {
  const auto free = disk.last_space().free;
  return free - std::min(free, kept_free_on(disk, tag));
}

std::uint64_t Disks::free_of(const BlockDisk& disk, std::string_view tag) const {
  return takes_blocks(disk, tag) ? unused_of(disk, tag) / sharers_of(disk) + disk.contents().quarantined.bytes : 0;
}

std::uint64_t Disks::stored_on(const BlockDisk& disk, std::string_view tag) const {
  std::uint64_t bytes = 0;
  for (ClassNumber number = 0; number < kClassesMax; ++number)
    bytes += class_tag(classes_, number) == tag ? disk.contents().bytes_of_class.at(number) : 0;
  return bytes;
}

std::uint64_t Disks::wanted_from_quarantine(const BlockDisk& disk) const {
  const auto own = disk.contents().quarantined.bytes;
  if (own == 0 || disk.failure()) return 0;
  if (!disk.is_active()) return own;
  std::uint64_t of_all = 0;
  for (const auto* one : all()) of_all += one->failure() ? 0 : one->contents().quarantined.bytes;
  // Records, and other nodes on the same filesystem, cannot ask for space. So it is freed ahead of them.
  const auto margin = std::min(disk.last_space().total / 16, kQuarantineMarginMax);
  return std::max(margin - std::min(margin, unused_of(disk)), of_all - std::min(of_all, left_below_limit()));
}

/// The capacity must not change as blocks come and go, or the planner would move them to and fro.
std::uint64_t Disks::capacity_of(const BlockDisk& disk, std::string_view tag) const {
  if (!takes_blocks(disk, tag)) return 0;
  const auto& stored = disk.stored();
  const auto spare = disk.last_space().free_without_inodes;
  return free_of(disk, tag) + std::min(stored.bytes + spare, std::max(stored.bytes, stored.blocks * kBytesPerInode));
}

std::vector<BlockDisk*> Disks::targets(std::string_view tag, Room purpose) const {
  auto disks = all();
  std::erase_if(disks, [&](const BlockDisk* disk) {
    if (!takes_blocks(*disk, tag)) return true;
    if (is_for_metadata(*disk)) return free_of(*disk, tag) == 0;
    const auto kept = kept_free_on(*disk, tag) / (purpose == Room::blocks ? 1 : 2);
    return kept > 0 && disk->last_space().free + disk->contents().quarantined.bytes <= kept;
  });
  if (disks.size() < 2) return disks;
  const auto is_prompt = [](const BlockDisk* disk) { return !disk->is_stalled() && disk->last_space().free > 0; };
  if (std::ranges::any_of(disks, is_prompt)) std::erase_if(disks, std::mem_fn(&BlockDisk::is_stalled));
  drop_slow_disks(disks);

  std::ranges::sort(disks, std::greater(),
                    [](const BlockDisk* disk) { return std::pair(disk->last_space().free, disk->number()); });
  std::uint64_t free = 0;
  for (const auto* disk : disks) free += disk->last_space().free;
  if (free == 0) return disks;
  auto drawn = disks.begin();
  for (auto left = runtime_.below(free); left >= (*drawn)->last_space().free; ++drawn)
    left -= (*drawn)->last_space().free;
  std::rotate(disks.begin(), drawn, drawn + 1);
  return disks;
}

std::uint64_t Disks::capacity(std::string_view tag) const {
  std::uint64_t capacity = 0;
  for (const auto* disk : all()) capacity += capacity_of(*disk, tag);
  return std::min(capacity, limit_);
}

std::uint64_t Disks::free(std::string_view tag) const {
  std::uint64_t free = 0;
  for (const auto* disk : all()) free += free_of(*disk, tag);
  return std::min(free, left_below_limit());
}

std::uint64_t Disks::stored_bytes() const {
  std::uint64_t stored = 0;
  for (const auto& [number, disk] : disks_)
    stored += disk->is_readable() && !disk->failure() ? disk->stored().bytes : 0;
  return stored;
}

std::uint64_t Disks::left_below_limit() const {
  return limit_ - std::min(limit_, stored_bytes());
}

bool Disks::has_space_to_convert() const {
  const auto stored = stored_bytes();
  return stored <= limit_ || stored - limit_ < std::max<std::uint64_t>(limit_ / 100, kBlockBytesMax);
}

bool Disks::has_just_failed(DiskNumber number, Duration time) const {
  const auto* disk = find(number);
  if (disk == nullptr || disk->is_forgotten()) return false;
  const auto& failure = disk->failure();
  return failure && runtime_.now() < failure->since + time;
}

DiskSpace Disks::space_for(std::string_view tag) const {
  DiskSpace sum;
  for (const auto* disk : all())
    if (takes_blocks(*disk, tag))
      sum.total += (disk->last_space().total - kept_free_on(*disk, tag)) / sharers_of(*disk);
  sum.total = std::min(sum.total, limit_);
  // Each block needs an entry in the records.
  sum.free = left_below_limit() < kBlockBytesMax || first().last_space().room > Room::copies ? 0 : free(tag);
  return sum;
}

TagSpaces Disks::tag_spaces() const {
  TagSpaces spaces;
  for (const auto* disk : all()) {
    const auto& tag = disk->tag();
    if (tag.empty() || find_tag(spaces, tag) != nullptr) continue;
    const auto sum = space_for(tag);
    auto& space = *spaces.Add();
    space.set_tag(tag);
    space.set_weight(std::max<std::uint64_t>(capacity(tag), has_disk_for(tag) ? 1 : 0));
    space.set_total(sum.total);
    space.set_free(sum.free);
  }
  return spaces;
}

awaitable<Result<DiskSpace>> Disks::space() {
  CO_TRY_VOID(co_await first().space());
  co_return last_space();
}

DiskSpace Disks::last_space() const {
  const auto& records = first().last_space();
  auto sum = space_for({});
  sum.used = records.used;
  for (const auto* disk : all()) sum.used += disk->is_readable() ? disk->stored().bytes : 0;
  sum.room = sum.free > 0 ? Room::blocks : std::max(records.room, Room::copies);
  return sum;
}

std::string_view Disks::state_of(const BlockDisk& disk) const {
  if (disk.failure()) return "failed";
  if (!disk.is_active())
    return disk.stored().blocks + disk.contents().damaged.blocks + disk.contents().incoming > 0 ? "draining"
                                                                                                : "drained";
  const auto uses_it = [&](const wire::StorageClass& one) { return takes_blocks(disk, one.tag()); };
  return takes_blocks(disk) || std::ranges::any_of(classes_, uses_it) ? "active" : "records";
}

void Disks::add_status(wire::BlockStatus& status) const {
  *status.mutable_tags() = tag_spaces();
  for (const auto* disk : all()) {
    auto& row = *status.add_disks();
    row.set_path(disk->record().path());
    row.set_state(std::string(state_of(*disk)));
    if (const auto& failure = disk->failure()) row.set_failure(failure->why);
    row.set_total(disk->last_space().total / sharers_of(*disk));
    const auto& quarantined = disk->contents().quarantined;
    row.set_free(disk->failure() ? 0 : disk->last_space().free / sharers_of(*disk) + quarantined.bytes);
    row.set_quarantined_blocks(quarantined.blocks);
    row.set_quarantined_bytes(quarantined.bytes);
    row.set_read_only(disk->is_read_only());
    row.set_pool(disk->last_space().pool);
    row.set_identity(disk->record().identity());
    row.set_adoption(disk->record().adoption());
    *row.mutable_tag() = disk->record().tag();
    row.set_blocks(disk->stored().blocks);
    row.set_block_bytes(disk->stored().bytes);
    row.set_damaged(disk->contents().damaged.blocks);
    if (disk->record().use() == wire::DiskRecord::DRAINING)
      if (const auto space = check_space_to_drain(); !space) row.set_drain_error(space.error().context);
    row.set_recent_sync_microseconds(static_cast<std::uint64_t>(disk->sync_time() / 1us));
  }
}

}  // namespace chordfs
