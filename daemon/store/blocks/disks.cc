#include "daemon/store/blocks/disks.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/store/records/log_record.h"
#include "proto/base/at_once.h"
#include "proto/base/text/printable.h"
#include "proto/id/id.h"

namespace chordfs {
namespace {

constexpr std::string_view kDisksKey = "z";
constexpr Duration kWatchSpaceEvery = 250ms, kLookForDiskEvery = 2s;

std::uint64_t capacity_of(const BlockDisk& disk) {
  return disk.stored().bytes + disk.last_space().free;
}

bool is_forgotten(const BlockDisk& disk) {
  return disk.record().use() == wire::DiskRecord::FORGOTTEN;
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
  if (disk) return *disk;
  wire::DiskRecord record;
  const auto high = runtime_.random();
  record.set_identity(Uuid(high, runtime_.random()).bytes());
  record.set_path(path);
  disk = make(std::move(record));
  return *disk;
}

// ---- Starting ----

awaitable<Result<std::vector<std::string>>> Disks::load(std::vector<std::string> paths) {
  auto stored = std::make_shared<std::optional<std::string>>();
  CO_TRY_VOID(co_await records_.read([stored](const RecordView& view) { *stored = view.get(kDisksKey); }));
  wire::DiskRecords known;
  if (*stored) {
    CO_TRY(const auto value, open_record(kDisksKey, **stored));
    if (!known.ParseFromArray(value.data(), static_cast<int>(value.size())))
      co_return Error{Errc::corrupt, "the node's list of disks is damaged"};
  }
  std::set<std::string> remembered;
  for (const auto& record : known.disks()) {
    disks_[static_cast<DiskNumber>(record.number())] = make(record);
    remembered.insert(record.path());
    if (record.use() != wire::DiskRecord::FORGOTTEN && std::ranges::count(paths, record.path()) == 0)
      paths.push_back(record.path());
  }
  std::vector<Result<VolumeProbe>> found(paths.size());
  CO_TRY_VOID(co_await at_once(runtime_, paths.size(), kDisksMax, [&](std::size_t i) -> awaitable<Result<void>> {
    found[i] = co_await candidate(paths[i]).probe();
    co_return Result<void>();
  }));

  bool has_moved = false;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    auto* disk = found[i] ? with_marker(found[i]->marker) : nullptr;
    if (disk == nullptr || is_forgotten(*disk)) continue;
    if (disk->is_readable())
      co_return Error{Errc::invalid,
                      fmt::format("{} and {} are the same disk: give it once", disk->record().path(), paths[i])};
    if (disk->record().path() != paths[i]) {
      disk = &move_to(*disk, paths[i]);
      has_moved = true;
    }
    remembered.insert(paths[i]);
    std::ignore = co_await disk->open(false);
  }
  std::vector<std::string> fresh;
  std::map<std::uint64_t, std::string> filesystems;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    // A remembered path is never taken as new: the disk that belongs there may only be unmounted.
    if (remembered.contains(paths[i])) continue;
    CO_TRY(const auto probe, found[i]);
    CO_TRY_VOID(check_new(paths[i], probe));
    if (const auto [other, is_first] = filesystems.emplace(probe.filesystem, paths[i]); !is_first)
      co_return Error{Errc::invalid,
                      fmt::format("{} is on the same filesystem as {}: give each disk once", paths[i], other->second)};
    fresh.push_back(paths[i]);
  }
  std::erase_if(candidates_,
                [](const auto& one) { return one.second->failure().value_or(BlockDisk::Failure()).may_return; });
  if (has_moved) CO_TRY_VOID(co_await save());
  CO_TRY_VOID(co_await first().space());
  co_return fresh;
}

BlockDisk& Disks::move_to(BlockDisk& disk, const std::string& path) {
  auto record = disk.record();
  record.set_path(path);
  auto moved = make(std::move(record));
  moved->count(disk.stored());
  auto& place = disks_.at(disk.number());
  replaced_.push_back(std::exchange(place, std::move(moved)));
  return *place;
}

void Disks::start() {
  is_started_ = true;
  for (const auto& [number, disk] : disks_) {
    if (number != 0) tasks_.spawn("watch a disk", watch(number));
    if (disk->failure() && !is_forgotten(*disk))
      spdlog::error("the node is running without its disk {}: {}. See chordfs disk ls",
                    printable(disk->record().path()), disk->failure()->why);
  }
}

awaitable<void> Disks::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> Disks::watch(DiskNumber number) {
  for (;;) {
    auto& disk = *disks_.at(number);
    if (disk.is_readable()) {
      std::ignore = co_await disk.space();
    } else if (!is_forgotten(disk) && disk.failure()->may_return && co_await disk.open(false)) {
      spdlog::info("the disk {} is back", printable(disk.record().path()));
      changed_();
    }
    co_await runtime_.sleep(runtime_.jitter(disk.is_readable() ? kWatchSpaceEvery : kLookForDiskEvery));
  }
}

// ---- Commands ----

BlockDisk* Disks::with_path(const std::string& path) const {
  for (const auto& [number, disk] : disks_)
    if (disk->record().path() == path && !is_forgotten(*disk)) return disk.get();
  return nullptr;
}

BlockDisk* Disks::with_marker(const std::optional<std::string>& marker) const {
  for (const auto& [number, disk] : disks_)
    if (number != 0 && disk->marker() == marker) return disk.get();
  return nullptr;
}

Result<BlockDisk*> Disks::further_disk(const std::string& path) const {
  auto* disk = with_path(path);
  if (disk == nullptr) return {Errc::not_found, path + " is not a disk of this node: see chordfs disk ls"};
  if (disk->number() == 0)
    return {Errc::not_permitted,
            path + " holds the node's metadata: to replace it, run chordfs leave, then join again"};
  return disk;
}

Result<void> Disks::check_filesystem(const std::string& path, const VolumeProbe& found, const BlockDisk* known) const {
  for (const auto& [number, other] : disks_)
    if (other.get() != known && other->is_readable() && other->filesystem() == found.filesystem)
      return {Errc::invalid, fmt::format("{} is on the same filesystem as {}: is its disk mounted? Give each disk once",
                                         path, other->record().path())};
  return {};
}

Result<void> Disks::check_new(const std::string& path, const VolumeProbe& found) const {
  if (found.marker)
    return {Errc::not_permitted,
            path + " is a disk of another node. If that node is permanently gone, empty the disk first"};
  TRY_VOID(check_filesystem(path, found, nullptr));
  if (!found.is_empty) return {Errc::not_permitted, path + " is not empty: name an empty directory on that disk"};
  if (all().size() >= kDisksMax) return {Errc::invalid, fmt::format("a node can have at most {} disks", kDisksMax)};
  return {};
}

awaitable<Result<void>> Disks::add(std::string path) {
  const auto turn = co_await one_command_.acquire();
  if (!path.starts_with('/') || path.contains('\0'))
    co_return Error{Errc::invalid, "the path of a disk must be absolute"};
  const auto* there = with_path(path);
  if (there != nullptr && there->is_active()) co_return Error{Errc::exists, path + " is a disk of this node already"};
  const auto probed = co_await candidate(path).probe();
  if (const auto& failure = candidate(path).failure(); failure && failure->may_return) candidates_.erase(path);
  CO_TRY(const auto found, probed);
  auto* disk = with_marker(found.marker);
  if (there != nullptr && there != disk)
    co_return Error{
        Errc::not_permitted,
        fmt::format("the disk that belongs at {} is missing. Mount it, or remove it with chordfs disk forget", path)};
  if (disk != nullptr && disk != there && disk->is_readable())
    co_return Error{Errc::exists,
                    fmt::format("{} is already in use as the disk {} of this node", path, disk->record().path())};
  CO_TRY_VOID(disk != nullptr ? check_filesystem(path, found, disk) : check_new(path, found));
  if (disk == nullptr) {
    auto record = candidate(path).record();
    candidates_.erase(path);
    record.set_number(disks_.rbegin()->first + 1U);
    // The record is durable before the marker, so that a crash leaves no disk that seems to be another node's.
    record.set_use(wire::DiskRecord::FORGOTTEN);
    disk = (disks_[static_cast<DiskNumber>(record.number())] = make(record)).get();
    if (is_started_) tasks_.spawn("watch a disk", watch(disk->number()));
    CO_TRY_VOID(co_await save());
  } else if (disk->record().path() != path) {
    disk = &move_to(*disk, path);
  }
  CO_TRY_VOID(co_await disk->open(true));
  disk->set_use(wire::DiskRecord::ACTIVE);
  CO_TRY_VOID(co_await save());
  spdlog::info("the disk {} was added and now stores blocks", printable(path));
  changed_();
  co_return Result<void>();
}

awaitable<Result<void>> Disks::drain(std::string path) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(auto* disk, further_disk(path));
  if (const auto& failure = disk->failure())
    co_return Error{Errc::io_error,
                    fmt::format("{} has failed ({}): remove it with chordfs disk forget", path, failure->why)};
  const auto before = disk->record().use();
  disk->set_use(wire::DiskRecord::DRAINING);
  std::uint64_t needed = 0, free = 0;
  for (const auto* other : all()) {
    if (other->record().use() == wire::DiskRecord::DRAINING) needed += other->stored().bytes;
    if (takes_blocks(*other)) free += other->last_space().free;
  }
  if (needed > free) {
    disk->set_use(before);
    co_return Error{
        Errc::disk_full,
        fmt::format("{} MiB would have to move, and the node's other disks have {} MiB free: add a disk first",
                    needed >> 20U, free >> 20U)};
  }
  co_return co_await save();
}

awaitable<Result<void>> Disks::forget(std::string path) {
  const auto turn = co_await one_command_.acquire();
  CO_TRY(auto* disk, further_disk(path));
  if (!disk->failure() && (disk->is_active() || disk->stored().blocks > 0))
    co_return Error{Errc::not_permitted,
                    fmt::format("{} is working and holds {} blocks: empty it with chordfs disk drain first", path,
                                disk->stored().blocks)};
  disk->set_use(wire::DiskRecord::FORGOTTEN);
  CO_TRY_VOID(co_await save());
  spdlog::info("the disk {} is forgotten: the node no longer uses it", printable(path));
  changed_();
  co_return Result<void>();
}

awaitable<Result<void>> Disks::save() {
  wire::DiskRecords records;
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
    if (!is_forgotten(*disk)) disks.push_back(disk.get());
  return disks;
}

bool Disks::takes_blocks(const BlockDisk& disk) const {
  if (disk.number() != 0) return disk.is_active();
  std::uint64_t total = 0;
  for (const auto& [number, other] : disks_) total += other->is_active() ? other->last_space().total : 0;
  return disk.last_space().total >= total / 10;
}

std::vector<BlockDisk*> Disks::targets() const {
  auto disks = all();
  std::erase_if(disks, [this](const BlockDisk* disk) { return !takes_blocks(*disk); });
  std::ranges::sort(disks, std::greater(),
                    [](const BlockDisk* disk) { return std::pair(disk->last_space().free, disk->number()); });
  std::uint64_t free = 0;
  for (const auto* disk : disks) free += disk->last_space().free;
  if (disks.size() < 2 || free == 0) return disks;
  auto drawn = disks.begin();
  for (auto left = runtime_.below(free); left >= (*drawn)->last_space().free; ++drawn)
    left -= (*drawn)->last_space().free;
  std::rotate(disks.begin(), drawn, drawn + 1);
  return disks;
}

std::uint64_t Disks::capacity() const {
  std::uint64_t capacity = 0;
  for (const auto* disk : all()) capacity += takes_blocks(*disk) ? capacity_of(*disk) : 0;
  return std::min(capacity, limit_);
}

std::uint64_t Disks::left_below_limit() const {
  std::uint64_t stored = 0;
  for (const auto& [number, disk] : disks_) stored += disk->is_readable() ? disk->stored().bytes : 0;
  return limit_ - std::min(limit_, stored);
}

bool Disks::has_just_failed(DiskNumber number, Duration time) const {
  const auto* disk = find(number);
  if (disk == nullptr || is_forgotten(*disk)) return false;
  const auto& failure = disk->failure();
  return failure && runtime_.now() < failure->since + time;
}

awaitable<Result<DiskSpace>> Disks::space() {
  CO_TRY(const auto records, co_await first().space());
  DiskSpace sum{.total = 0, .free = 0, .used = records.used, .room = Room::copies};
  for (const auto* disk : all()) {
    sum.used += disk->is_readable() ? disk->stored().bytes : 0;
    if (!takes_blocks(*disk)) continue;
    sum.total += disk->last_space().total;
    sum.free += disk->last_space().free;
  }
  sum.total = std::min(sum.total, limit_);
  const auto left = left_below_limit();
  sum.free = left < kBlockBytesMax ? 0 : std::min(sum.free, left);
  // Each block needs an entry in the records.
  if (records.room > Room::copies) sum.free = 0;
  sum.room = sum.free > 0 ? Room::blocks : std::max(records.room, Room::copies);
  co_return sum;
}

std::string_view Disks::state_of(const BlockDisk& disk) const {
  if (disk.failure()) return "failed";
  if (!disk.is_active()) return disk.stored().blocks > 0 ? "draining" : "drained";
  return takes_blocks(disk) ? "active" : "records";
}

void Disks::add_status(wire::BlockStatus& status) const {
  for (const auto* disk : all()) {
    auto& row = *status.add_disks();
    row.set_path(disk->record().path());
    row.set_state(std::string(state_of(*disk)));
    if (const auto& failure = disk->failure()) row.set_failure(failure->why);
    row.set_total(disk->last_space().total);
    row.set_free(disk->failure() ? 0 : disk->last_space().free);
    row.set_blocks(disk->stored().blocks);
    row.set_block_bytes(disk->stored().bytes);
  }
}

}  // namespace chordfs
