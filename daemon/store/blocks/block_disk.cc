#include "daemon/store/blocks/block_disk.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/store/blocks/block_file.h"
#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/wire/block_id.h"
#include "proto/wire/storage_class.h"

namespace chordfs {
namespace {

constexpr std::string_view kNotMounted = "its marker file is missing: the disk is not mounted, or was replaced";

/// No block has a file of this name.
constexpr auto kTestFile = "00";
constexpr Duration kTestPauseMin = 5s, kTestPauseMax = std::chrono::hours(1);
constexpr std::size_t kReadErrorsMax = 8;
/// The file and its directory.
constexpr int kSyncsPerFile = 2;

wire::DiskTag tag_for(DeviceKind kind) {
  wire::DiskTag tag;
  tag.set_name(std::string(kind.rotates ? kHddTag : kSsdTag));
  tag.set_is_guess(kind.is_guess);
  return tag;
}

template <class T>
awaitable<Result<T>> while_pending(PendingRequests& pending, awaitable<Result<T>> request) {
  const auto noted = pending.begin();
  co_return co_await std::move(request);
}

template <class T>
awaitable<void> deliver(awaitable<Result<T>> request, OneShot<Result<T>> done) {
  done.set(co_await std::move(request));
}

template <class T>
awaitable<Result<T>> refuse_request(Error error) {
  co_return error;
}

}  // namespace

BlockDisk::BlockDisk(Runtime& runtime, TaskGroup& tasks, Disk& disk)
    : runtime_(runtime), tasks_(tasks), volume_(disk), filesystem_(disk.filesystem()) {
  record_.set_path(disk.path());
  *record_.mutable_tag() = tag_for(disk.device_kind());
}

BlockDisk::BlockDisk(Runtime& runtime, TaskGroup& tasks, wire::DiskRecord record, std::unique_ptr<ExtraVolume> volume,
                     std::function<void()> failed)
    : runtime_(runtime),
      tasks_(tasks),
      record_(std::move(record)),
      extra_(std::move(volume)),
      volume_(*extra_),
      failed_(std::move(failed)),
      failure_(Failure{std::string(kNotMounted), runtime.now()}) {}

template <class T>
awaitable<Result<T>> BlockDisk::with_timeout(awaitable<Result<T>> request) {
  const OneShot<Result<T>> done;
  tasks_.spawn("wait for a disk", deliver(while_pending(pending_, std::move(request)), done));
  // The time is counted in steps, because a process that was suspended must not blame the disk.
  for (Duration waited{}; waited < kRequestTimeout; waited += 1s) {
    if (auto result = co_await done.wait_for(runtime_, 1s)) co_return std::move(*result);
    if (tasks_.stopping()) co_return Error{Errc::cancelled, "the node is stopping"};
  }
  const auto why = fmt::format("an I/O request did not finish within {} s", kRequestTimeout / 1s);
  fail(why, Failure::Kind::broken);
  co_return Error{Errc::io_error, fmt::format("{}: {}", record_.path(), why)};
}

template <class T, class Start>
awaitable<Result<T>> BlockDisk::unless_failed(Start start) {
  if (!extra_) return start();
  if (is_readable()) return with_timeout<T>(start());
  return refuse_request<T>(
      {Errc::io_error, fmt::format("{}: {}", record_.path(),
                                   failure_ ? failure_->why : "the disk was removed with chordfs disk forget")});
}

void BlockDisk::fail(std::string why, Failure::Kind kind) {
  using enum Failure::Kind;
  if (failure_ && (kind == read_only || failure_->kind == kind || failure_->kind == broken)) return;
  const bool was_readable = !failure_ || is_read_only();
  if (kind != absent) {
    test_pause_ = std::clamp(2 * test_pause_, kTestPauseMin, kTestPauseMax);
    test_at_ = runtime_.now() + test_pause_;
  }
  if (was_readable)
    spdlog::error("the disk {} has failed, and the node {}: {}. See chordfs disk ls", printable(record_.path()),
                  kind == read_only ? "only reads from it" : "continues without it", why);
  failure_ = Failure{std::move(why), failure_ ? failure_->since : runtime_.now(), kind};
  if (kind != read_only) close_files();
  if (was_readable) failed_();
}

awaitable<Result<VolumeProbe>> BlockDisk::probe() {
  return with_timeout(extra_->probe());
}

awaitable<Result<void>> BlockDisk::attach(Opens what, DiskOwner owner) {
  CO_TRY(const auto found, co_await probe());
  if (found.marker != marker() && !(what == Opens::empty && found.is_empty))
    co_return Error{Errc::not_found, fmt::format("{}: {}", record_.path(), kNotMounted)};
  owner_line_ = found.owner;
  if (const auto node = this->owner().node;
      what != Opens::foreign && !node.empty() && !owner.node.empty() && node != owner.node) {
    const auto why = fmt::format("node {} has adopted it: to take it back, run chordfs disk adopt", node.brief());
    if (failure_) failure_->why = why;
    co_return Error{Errc::not_permitted, fmt::format("{}: {}", record_.path(), why)};
  }
  CO_TRY_VOID(co_await with_timeout(extra_->open(marker())));
  if (const auto marked = tag_in_marker(found.owner);
      !marked.name().empty() && (tag().empty() || what == Opens::foreign))
    *record_.mutable_tag() = marked;
  if (tag().empty()) *record_.mutable_tag() = tag_for(found.kind);
  // A read-only disk keeps its old owner line, and is still worth reading.
  if (!owner.ring.empty()) std::ignore = co_await write_owner(owner);
  CO_TRY(space_, co_await with_timeout(extra_->space()));
  filesystem_ = found.filesystem;
  if (record_.use() == wire::DiskRecord::ACTIVE) record_.set_size(space_.total);
  unreadable_.clear();
  co_return Result<void>();
}

awaitable<Result<void>> BlockDisk::open(Opens what, DiskOwner owner) {
  // The owner that the disk was adopted from may still stand in the marker.
  if (what == Opens::known && !record_.adopted_from().empty() && !record_.is_claimed()) {
    CO_TRY(const auto found, co_await probe());
    if (DiskOwner::parse(found.owner).node.bytes() == record_.adopted_from()) what = Opens::foreign;
  }
  CO_TRY_VOID(co_await attach(what, owner));
  failure_.reset();
  ++opens_;
  co_return Result<void>();
}

awaitable<Result<void>> BlockDisk::write_owner(DiskOwner owner) {
  auto line = owner_line(owner, record_.tag());
  if (line != owner_line_) CO_TRY_VOID(co_await with_timeout(extra_->set_owner(line)));
  owner_line_ = std::move(line);
  if (!record_.adopted_from().empty()) record_.set_is_claimed(true);
  co_return Result<void>();
}

awaitable<Result<void>> BlockDisk::test_write() {
  const auto put = co_await with_timeout(extra_->put_file(kTestFile, {Bytes::take(marker())}, Room::upkeep));
  if (!put && put.code() != Errc::disk_full) co_return put;
  co_return co_await with_timeout(extra_->erase_file(kTestFile));
}

/// A filesystem whose device has died turns read-only too, and still answers from its caches.
awaitable<Result<void>> BlockDisk::test_read() {
  const auto cursor = std::exchange(test_cursor_, extra_->cursor_after(test_cursor_));
  CO_TRY(auto page, co_await with_timeout(extra_->list_files(cursor)));
  if (page.names.empty()) co_return Result<void>();
  auto& name = page.names[runtime_.below(page.names.size())];
  if (!BlockName::parse(name)) co_return Result<void>();
  const auto read = co_await count_errors(name, with_timeout(extra_->read_file(name, 0, kBlockBytesMax)));
  co_return read.code() == Errc::io_error ? read.error() : Result<void>();
}

awaitable<void> BlockDisk::test() {
  // A drained disk may be unmounted at any moment.
  if (is_active() && !is_busy()) std::ignore = co_await note_write(co_await test_write());
}

awaitable<bool> BlockDisk::recover(DiskOwner owner) {
  using enum Failure::Kind;
  if (failure_->kind == absent) co_return (co_await open(Opens::known, owner)).has_value();
  if (is_read_only() && co_await space()) std::ignore = co_await test_read();
  // A write or an erasure that hangs must not overtake later ones.
  if (runtime_.now() < test_at_ || (!is_read_only() && !pending_.empty())) co_return false;
  test_at_ = runtime_.now() + std::min<Duration>(test_pause_, 1min);
  if (!is_read_only() && !co_await test_read()) co_return false;
  const auto written = co_await test_write();
  if (written) co_return (co_await open(Opens::known, owner)).has_value();
  // A disk that has hung is often remounted read-only.
  const bool is_attached = !is_read_only() && pending_.empty() && co_await attach(Opens::known, owner);
  if (is_attached && failure_) {
    REACHED("disk that has hung is read again");
    failure_ = Failure{written.error().context, failure_->since, read_only};
    failed_();
  }
  co_return false;
}

/// space() tells an unmounted disk from a broken one.
awaitable<Result<void>> BlockDisk::note_write(Result<void> written) {
  if (written.code() == Errc::io_error && extra_ && co_await space())
    fail(written.error().context, Failure::Kind::read_only);
  co_return written;
}

awaitable<Result<Duration>> BlockDisk::time_sync() {
  // A drained disk may be unmounted at any moment.
  if (!is_active()) co_return Error{Errc::unavailable, "the disk takes no blocks"};
  const auto noted = writes_.begin();
  const auto began = runtime_.now();
  CO_TRY_VOID(co_await test_write());
  co_return (runtime_.now() - began) / kSyncsPerFile;
}

awaitable<Result<void>> BlockDisk::put_now(std::string name, std::vector<Bytes> pieces, Room purpose) {
  const auto noted = writes_.begin();
  const auto began = runtime_.now();
  CO_TRY_VOID(
      co_await unless_failed<void>([&] { return volume_.put_file(std::move(name), std::move(pieces), purpose); }));
  // The LogWriter measures the first disk.
  if (!extra_) co_return Result<void>();
  writes_.note_sync((runtime_.now() - began) / kSyncsPerFile);
  if (!std::exchange(is_measured_, true))
    tasks_.spawn("measure a disk", writes_.keep_measuring([this] { return time_sync(); }));
  co_return Result<void>();
}

awaitable<Result<void>> BlockDisk::put_file(std::string name, std::vector<Bytes> pieces, Room purpose) {
  if (is_read_only()) co_return Error{Errc::io_error, fmt::format("{}: {}", record_.path(), failure_->why)};
  std::uint64_t size = 0;
  for (const auto& piece : pieces) size += piece.size();
  const auto block = purpose == Room::blocks ? BlockName::parse(name) : std::nullopt;
  const WriteThrottle::Write write{
      .session = block ? session_of_block(block->id) : 0, .bytes = size, .syncs = kSyncsPerFile};
  auto put = co_await writes_.throttle().write_block(write, put_now(std::move(name), std::move(pieces), purpose));
  if (put) space_.free -= std::min(space_.free, size);
  if (put.code() == Errc::disk_full) space_.free = 0;
  co_return co_await note_write(std::move(put));
}

awaitable<Result<Bytes>> BlockDisk::read_file(std::string name, std::uint64_t offset, std::size_t size) {
  if (!extra_) return volume_.read_file(std::move(name), offset, size);
  return count_errors(name, unless_failed<Bytes>([&] { return volume_.read_file(name, offset, size); }));
}

/// One bad file says nothing about the disk, however often it is read.
awaitable<Result<Bytes>> BlockDisk::count_errors(std::string name, awaitable<Result<Bytes>> reading) {
  auto bytes = co_await std::move(reading);
  if (bytes) unreadable_.clear();
  if (bytes.code() == Errc::io_error && is_readable()) unreadable_.insert(std::move(name));
  if (unreadable_.size() >= kReadErrorsMax && !bytes) fail(bytes.error().context, Failure::Kind::broken);
  co_return bytes;
}

awaitable<Result<void>> BlockDisk::erase_file(std::string name) {
  co_return co_await note_write(co_await unless_failed<void>([&] { return volume_.erase_file(std::move(name)); }));
}

awaitable<Result<FilePage>> BlockDisk::list_files(std::string cursor) {
  return unless_failed<FilePage>([&] { return volume_.list_files(std::move(cursor)); });
}

awaitable<Result<Volume::Sizes>> BlockDisk::sizes_of(std::vector<std::string> names) {
  return unless_failed<Sizes>([&] { return volume_.sizes_of(std::move(names)); });
}

awaitable<Result<DiskSpace>> BlockDisk::space() {
  const auto noted = space_requests_.begin();
  auto found = co_await unless_failed<DiskSpace>([&] { return volume_.space(); });
  if (found) space_ = *found;
  if (found.code() == Errc::io_error && extra_) fail(found.error().context, Failure::Kind::absent);
  co_return found;
}

}  // namespace chordfs
