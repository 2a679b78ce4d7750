#pragma once
// Copying does copy_file_range(2). Nodes copy the blocks of the source that the range uses well, without their bytes
// passing through this mount. The mount reads what is needed of other blocks, and packs it into new ones. Either way
// the bytes are checked against the source's map. One commit then names the new blocks. Holes stay holes. Small
// contents are left to the program that asked, to read and to write.
//
// Owner: FileSystem. Thread: the Runtime's. Errors: not_supported: read and write it; those of a commit.
// Limits: kCopyBytesMax a call, kBlocksInFlight blocks at once for each pair of classes.

#include <memory>
#include <vector>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/class_places.h"
#include "fuse/fs/data/quotas.h"
#include "fuse/fs/data/write_behind.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

/// A program copies less than this as fast by reading and writing.
TUNABLE(std::uint64_t, kCopyBytesMin, 64U << 10, 512);
/// So that a signal is heard soon, and a commit stays small.
TUNABLE(std::uint64_t, kCopyBytesMax, 64U << 20, 16384);

class Copying {
 public:
  Copying(Core& core, WriteBehind& writes, Quotas& quotas) : core_(core), writes_(writes), quotas_(quotas) {}

  /// How many bytes were copied, from the first on; at least kCopyBytesMin.
  awaitable<Result<std::uint64_t>> copy(std::shared_ptr<InodeState> from, std::uint64_t from_offset,
                                        std::shared_ptr<InodeState> to, std::uint64_t to_offset, std::uint64_t length,
                                        CallNumber call);

 private:
  /// These extents will share one new block.
  struct Group {
    std::vector<wire::Extent*> extents;
    bool is_whole_block = false;  ///< They name one block, which is copied as it is.
  };
  /// What is copied, as far as one commit may name it: first the source's extents, then those that the target gets.
  struct Contents {
    std::vector<wire::Extent> extents;
    std::uint64_t begin = 0, end = 0;
    bool holes = false;
  };

  awaitable<Result<Contents>> contents_of(const InodeState& inode, std::uint64_t offset, std::uint64_t length);
  /// Copies the blocks of the extents, and makes them name the copies.
  awaitable<Result<void>> copy_blocks(const InodeState& to, std::vector<wire::Extent>& extents);
  static std::vector<Group> groups_of(std::vector<wire::Extent>& extents);
  awaitable<Result<void>> copy_group(const InodeState& to, const Group& group);
  awaitable<Result<void>> commit(std::shared_ptr<InodeState> inode, Contents contents, Purpose purpose);
  /// Below feature::kCopyKeepsPreallocation the holes of a copy release preallocated ranges. This takes them again.
  awaitable<Result<void>> restore_preallocated(const wire::Attr& before, const wire::Attr& after,
                                               RangeSet::Range range);

  Core& core_;
  WriteBehind& writes_;
  Quotas& quotas_;
  ClassPlaces places_{kBlocksInFlight};
};

}  // namespace chordfs::fs
