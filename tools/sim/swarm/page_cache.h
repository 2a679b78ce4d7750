#pragma once
// PageCache plays the kernel's: it keeps the last range that programs have read or written of each file, until the
// mount invalidates it. Owner: Mount. Thread: the world's.

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/bytes.h"
#include "tools/sim/swarm/oracle/history.h"

namespace chordfs::swarm {

class PageCache {
 public:
  struct Range {
    std::uint64_t offset = 0;
    Bytes bytes;
    Moment cached = 0;
  };

  /// Take it before a call. An invalidation that comes during the call also covers the call's pages.
  std::uint64_t generation(Ino ino) { return files_[ino].generation; }
  void fill(Ino ino, std::uint64_t generation, Range range) {
    if (auto& file = files_[ino]; file.generation == generation) file.range = std::move(range);
  }
  void invalidate(Ino ino) { files_[ino] = {generation(ino) + 1, std::nullopt}; }
  void invalidate_all() {
    for (const auto& [ino, file] : files_) invalidate(ino);
  }
  std::optional<Range> find(Ino ino) { return files_[ino].range; }

 private:
  struct File {
    std::uint64_t generation = 0;
    std::optional<Range> range;
  };
  std::map<Ino, File> files_;
};

}  // namespace chordfs::swarm
