#pragma once
// DirectWrites keeps the write-back of mapped pages from undoing a write that bypasses the page cache.
//
// The mount drops the pages before and after such a write. In between a mapping may read a page and dirty it, and the
// second drop then writes all of it back, with the old contents in the range of the write.
//
// Owner: Operations. Thread: the Runtime's.

#include <cstdint>
#include <map>

#include "fuse/fs/ino.h"
#include "proto/base/bytes.h"

namespace chordfs::mount {

class DirectWrites {
 public:
  struct Write {
    std::uint64_t offset = 0;
    Bytes bytes;
  };
  using Id = std::multimap<Ino, Write>::const_iterator;

  Id begin(Ino ino, Write write) { return writes_.emplace(ino, std::move(write)); }
  /// Call this after the second drop.
  void end(Id write) { writes_.erase(write); }
  /// Returns the pages with the bytes of the direct writes that are in progress.
  Bytes applied_to(Ino ino, Write pages) const;

 private:
  std::multimap<Ino, Write> writes_;
};

}  // namespace chordfs::mount
