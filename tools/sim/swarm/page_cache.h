#pragma once
// PageCache plays the kernel's. Of each file it keeps the last range that programs have read or written, until the
// mount invalidates it, and one range that is dirty in a shared mapping. Owner: Mount. Thread: the world's.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/bytes.h"
#include "tools/sim/world/world.h"

namespace chordfs::swarm {

/// A mount waits so long for the kernel to write pages back.
inline constexpr Duration kPageHeldUpAfter = 400ms;

class PageCache {
 public:
  struct Range {
    std::uint64_t offset = 0;
    Bytes bytes;
  };
  using WriteBack = std::function<awaitable<void>()>;

  explicit PageCache(World& world) : world_(world) {}

  /// Take it before a call. An invalidation that comes during the call also covers the call's pages.
  std::uint64_t generation(Ino ino) { return files_[ino].generation; }
  void fill(Ino ino, std::uint64_t generation, Range range) {
    if (auto& file = files_[ino]; file.generation == generation) file.range = std::move(range);
  }
  std::optional<Range> find(Ino ino) { return files_[ino].range; }
  void drop_clean(Ino ino) {
    ++files_[ino].generation;
    files_[ino].range.reset();
  }
  void invalidate(Ino ino) {
    drop_clean(ino);
    start_write_back(ino);
  }
  void invalidate_all() {
    for (const auto& [ino, file] : files_) invalidate(ino);
  }

  /// The file must have no dirty pages.
  void set_dirty(Ino ino, WriteBack write_back) {
    files_[ino].write_back = std::move(write_back);
    files_[ino].is_dirty = true;
  }
  void start_write_back(Ino ino) {
    if (auto& file = files_[ino]; file.write_back)
      world_.spawn("write pages back", run(ino, std::exchange(file.write_back, nullptr)));
  }
  /// Writes the dirty pages back, as msync(2) does first.
  awaitable<void> flush(Ino ino, Runtime& runtime, Duration limit = 1h) {
    start_write_back(ino);
    if (auto& file = files_[ino]; file.is_dirty) co_await file.written.wait_for(runtime, limit);
  }

 private:
  struct File {
    std::uint64_t generation = 0;
    std::optional<Range> range;
    WriteBack write_back;  ///< This is null once it has begun.
    bool is_dirty = false;
    Signal written;
  };

  awaitable<void> run(Ino ino, WriteBack write_back) {
    // The mount may be in the middle of a step when it invalidates pages.
    co_await world_.runtime().sleep(10us);
    co_await write_back();
    drop_clean(ino);
    files_[ino].is_dirty = false;
    files_[ino].written.notify_all();
  }

  World& world_;
  std::map<Ino, File> files_;
};

}  // namespace chordfs::swarm
