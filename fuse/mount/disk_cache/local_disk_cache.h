#pragma once
// LocalDiskCache is the DiskCache of -o cache-dir. It runs a CacheDirectory on threads of its own, and goes around a
// disk that is slow, hangs or fails.
// Owner: main. Thread: the Runtime's. Limits: so many bytes wait to be written, and further ones are dropped.

#include <boost/asio/thread_pool.hpp>
#include <cstddef>
#include <memory>

#include "fuse/fs/cache/disk_cache.h"
#include "fuse/mount/disk_cache/cache_directory.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class LocalDiskCache final : public fs::DiskCache {
 public:
  LocalDiskCache(Runtime& runtime, CacheDirectory directory, std::size_t queued_bytes_max, bool is_new_mount);
  /// It waits for no thread that the disk holds up.
  ~LocalDiskCache() override;
  LocalDiskCache(const LocalDiskCache&) = delete;
  LocalDiskCache& operator=(const LocalDiskCache&) = delete;
  LocalDiskCache(LocalDiskCache&&) = delete;
  LocalDiskCache& operator=(LocalDiskCache&&) = delete;

  awaitable<std::optional<Bytes>> read(fs::BlockRange range) override;
  void write(fs::BlockRange range, Bytes bytes) override;
  /// Waits a moment for the queued writes, so that the next mount finds them.
  awaitable<void> flush();

 private:
  struct Shared;
  template <class Work, class Done>
  void submit(asio::thread_pool& pool, Work work, Done done);
  void note_written(const Result<void>& written);

  Runtime& runtime_;
  std::shared_ptr<Shared> shared_;
  std::unique_ptr<asio::thread_pool> readers_, writer_;
  std::size_t reads_ = 0, queued_bytes_ = 0, queued_bytes_max_;
  Time bypassed_until_ = Time::min(), writes_paused_until_ = Time::min();
  bool is_stalled_ = false, is_failing_ = false;
  Signal written_;
};

}  // namespace chordfs::mount
