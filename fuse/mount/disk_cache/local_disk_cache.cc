#include "fuse/mount/disk_cache/local_disk_cache.h"

#include <spdlog/spdlog.h>

#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <mutex>
#include <tuple>

#include "proto/base/run_queue.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/os/io_threads.h"

namespace chordfs::mount {
namespace {

constexpr std::size_t kReaderThreads = 8;
/// A read that takes longer goes to a node, and so do all others until the disk has caught up.
constexpr Duration kReadTimeout = 1s, kBypassFor = 2s;
constexpr Duration kPauseAfterError = 10s, kFlushWaitMax = 2s;
/// This bounds the length of the queue for small ranges.
constexpr std::size_t kWriteCost = 1024;

}  // namespace

/// A thread that hangs may outlive the cache and its Runtime.
struct LocalDiskCache::Shared {
  Shared(CacheDirectory files, asio::any_io_executor loop) : directory(std::move(files)), executor(std::move(loop)) {}

  CacheDirectory directory;
  std::mutex mutex;
  std::optional<asio::any_io_executor> executor;
};

LocalDiskCache::LocalDiskCache(Runtime& runtime, CacheDirectory directory, std::size_t queued_bytes_max,
                               bool is_new_mount)
    : runtime_(runtime),
      shared_(std::make_shared<Shared>(std::move(directory), runtime.executor())),
      queued_bytes_max_(queued_bytes_max) {
  const SignalsBlocked blocked;
  readers_ = std::make_unique<asio::thread_pool>(kReaderThreads);
  writer_ = std::make_unique<asio::thread_pool>(1);
  // This notes which disk the directory is on. The first write reports a failure.
  ++queued_bytes_;
  submit(
      *writer_,
      [is_new_mount](CacheDirectory& files) {
        if (is_new_mount) files.create();
        return files.prepare().has_value();
      },
      [this](bool /*is_prepared*/) {
        --queued_bytes_;
        written_.notify_all();
      });
}

LocalDiskCache::~LocalDiskCache() {
  {
    const std::scoped_lock lock(shared_->mutex);
    shared_->executor.reset();
  }
  readers_->stop();
  writer_->stop();
  // The process is about to end, and a pool's destructor would join its threads.
  static auto* const abandoned = new (std::nothrow) std::vector<std::unique_ptr<asio::thread_pool>>;
  if (reads_ > 0 && abandoned != nullptr) abandoned->push_back(std::move(readers_));
  if (queued_bytes_ > 0 && abandoned != nullptr) abandoned->push_back(std::move(writer_));
}

template <class Work, class Done>
void LocalDiskCache::submit(asio::thread_pool& pool, Work work, Done done) {
  asio::post(pool, [shared = shared_, work = std::move(work), done = std::move(done)]() mutable {
    auto result = work(shared->directory);
    const std::scoped_lock lock(shared->mutex);
    if (!shared->executor) return;
    RunQueue::post_from_thread(*shared->executor,
                               [shared, result = std::move(result), done = std::move(done)]() mutable {
                                 if (shared->executor) done(std::move(result));
                               });
  });
}

awaitable<std::optional<Bytes>> LocalDiskCache::read(fs::BlockRange range) {
  if (runtime_.now() < bypassed_until_ || (is_stalled_ && reads_ > 0)) co_return std::nullopt;
  const OneShot<std::optional<Bytes>> found;
  ++reads_;
  submit(
      *readers_,
      [range = std::move(range), now = runtime_.wall_now()](const CacheDirectory& files) {
        return files.read(range, now);
      },
      [this, found](std::optional<Bytes> bytes) {
        --reads_;
        found.set(std::move(bytes));
      });
  const auto waiting =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [] { return "the disk cache"; });
  auto bytes = co_await found.wait_for(runtime_, kReadTimeout);
  if (!bytes && !is_stalled_) spdlog::warn("the disk cache is slow, so blocks are read from the nodes for now");
  is_stalled_ = !bytes;
  if (is_stalled_) bypassed_until_ = runtime_.now() + kBypassFor;
  co_return bytes ? *std::move(bytes) : std::nullopt;
}

void LocalDiskCache::write(fs::BlockRange range, Bytes bytes) {
  // A stalled disk may have the bytes already.
  if (queued_bytes_ >= queued_bytes_max_ || runtime_.now() < std::max(writes_paused_until_, bypassed_until_)) return;
  const auto cost = bytes.size() + kWriteCost;
  queued_bytes_ += cost;
  submit(
      *writer_,
      [range = std::move(range), bytes = std::move(bytes)](CacheDirectory& files) { return files.write(range, bytes); },
      [this, cost](const Result<void>& written) {
        queued_bytes_ -= cost;
        note_written(written);
      });
}

void LocalDiskCache::note_written(const Result<void>& written) {
  written_.notify_all();
  if (!written) writes_paused_until_ = runtime_.now() + kPauseAfterError;
  if (std::exchange(is_failing_, !written) == !written) return;
  if (written)
    spdlog::info("the disk cache takes blocks again");
  else
    spdlog::warn("the disk cache takes no blocks, which costs only speed: {}", printable(written.error().context));
}

awaitable<void> LocalDiskCache::flush() {
  for (const auto until = runtime_.now() + kFlushWaitMax; queued_bytes_ > 0 && runtime_.now() < until;)
    co_await written_.wait_for(runtime_, until - runtime_.now());
}

}  // namespace chordfs::mount
