#include "daemon/store/blocks/block_disk.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include "proto/base/text/printable.h"

namespace chordfs {
namespace {

constexpr std::string_view kNotMounted = "its marker file is missing: the disk is not mounted, or was replaced";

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
}

BlockDisk::BlockDisk(Runtime& runtime, TaskGroup& tasks, wire::DiskRecord record, std::unique_ptr<ExtraVolume> volume,
                     std::function<void()> failed)
    : runtime_(runtime),
      tasks_(tasks),
      record_(std::move(record)),
      extra_(std::move(volume)),
      volume_(*extra_),
      failed_(std::move(failed)),
      failure_(Failure{std::string(kNotMounted), runtime.now(), true}) {}

std::string BlockDisk::marker() const {
  return "ChordFS disk " + hex(record_.identity());
}

template <class T>
awaitable<Result<T>> BlockDisk::with_timeout(awaitable<Result<T>> request) {
  const OneShot<Result<T>> done;
  tasks_.spawn("wait for a disk", deliver(std::move(request), done));
  // The time is counted in steps, because a process that was suspended must not blame the disk.
  for (Duration waited{}; waited < kRequestTimeout; waited += 1s) {
    if (auto result = co_await done.wait_for(runtime_, 1s)) co_return std::move(*result);
    if (tasks_.stopping()) co_return Error{Errc::cancelled, "the node is stopping"};
  }
  const auto why = fmt::format("an I/O request did not finish within {} s", kRequestTimeout / 1s);
  fail(why, false);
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

void BlockDisk::fail(std::string why, bool may_return) {
  if (failure_) {
    if (!may_return) failure_ = Failure{std::move(why), failure_->since, false};
    return;
  }
  spdlog::error("the disk {} has failed, and the node continues without it: {}. See chordfs disk ls",
                printable(record_.path()), why);
  failure_ = Failure{std::move(why), runtime_.now(), may_return};
  failed_();
}

awaitable<Result<VolumeProbe>> BlockDisk::probe() {
  return with_timeout(extra_->probe());
}

awaitable<Result<void>> BlockDisk::open(bool is_new) {
  CO_TRY(const auto found, co_await probe());
  if (found.marker != marker() && !(is_new && found.is_empty))
    co_return Error{Errc::not_found, fmt::format("{}: {}", record_.path(), kNotMounted)};
  CO_TRY_VOID(co_await with_timeout(extra_->open(marker())));
  CO_TRY(space_, co_await with_timeout(extra_->space()));
  filesystem_ = found.filesystem;
  failure_.reset();
  co_return Result<void>();
}

awaitable<Result<void>> BlockDisk::put_file(std::string name, std::vector<Bytes> pieces, Room purpose) {
  auto put =
      co_await unless_failed<void>([&] { return volume_.put_file(std::move(name), std::move(pieces), purpose); });
  if (put.code() == Errc::disk_full) space_.free = 0;
  // space() tells an unmounted disk from a broken one.
  if (put.code() == Errc::io_error && extra_ && co_await space()) fail(put.error().context, false);
  co_return put;
}

awaitable<Result<Bytes>> BlockDisk::read_file(std::string name, std::uint64_t offset, std::size_t size) {
  return unless_failed<Bytes>([&] { return volume_.read_file(std::move(name), offset, size); });
}

awaitable<Result<void>> BlockDisk::erase_file(std::string name) {
  return unless_failed<void>([&] { return volume_.erase_file(std::move(name)); });
}

awaitable<Result<FilePage>> BlockDisk::list_files(std::string cursor) {
  return unless_failed<FilePage>([&] { return volume_.list_files(std::move(cursor)); });
}

awaitable<Result<Volume::Sizes>> BlockDisk::sizes_of(std::vector<std::string> names) {
  return unless_failed<Sizes>([&] { return volume_.sizes_of(std::move(names)); });
}

awaitable<Result<DiskSpace>> BlockDisk::space() {
  auto found = co_await unless_failed<DiskSpace>([&] { return volume_.space(); });
  if (found) space_ = *found;
  if (found.code() == Errc::io_error && extra_) fail(found.error().context, true);
  co_return found;
}

}  // namespace chordfs
