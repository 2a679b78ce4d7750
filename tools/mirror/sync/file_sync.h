#pragma once
// A FileSync writes into a copy the ranges in which two versions of a file differ.
// Owner: one file of a round. Thread: the Runtime's.

#include <cstdint>
#include <utility>
#include <vector>

#include "proto/snapshots/map_cursor.h"
#include "tools/mirror/sync/staging.h"

namespace chordfs::mirror {

class FileSync {
 public:
  struct Parts {
    Client& source;
    FileSystem& files;
    Transfer& transfer;
    Staging& staging;
  };
  FileSync(Parts parts, MapCursor older, MapCursor newer, std::uint64_t size)
      : parts_(parts), older_(std::move(older)), newer_(std::move(newer)), size_(size) {}

  /// The copy has the older version, or what an interrupted run has made of that.
  awaitable<Result<void>> run(Ino copy);

 private:
  awaitable<Result<void>> update(const Opened& copy);
  /// Returns the next extents to write and holes to punch, and moves `offset_` past them.
  awaitable<Result<std::vector<wire::Extent>>> next_segment();
  awaitable<Result<void>> write_segment(const Opened& copy, std::vector<wire::Extent> runs);

  Parts parts_;
  MapCursor older_, newer_;
  const std::uint64_t size_;
  std::uint64_t offset_ = 0;
  std::uint64_t first_hole_ = UINT64_MAX;  ///< This is its offset in the newer version, once `offset_` has passed it.
};

}  // namespace chordfs::mirror
