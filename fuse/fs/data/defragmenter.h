#pragma once
// The Defragmenter rewrites the parts of a file that a sequential reader has found in many small extents, as a disk
// image is after random overwrites. Each extent is a request, and a seek on a rotating disk.
//
// It leaves a file alone if a snapshot or a mirror covers it, because these would store and send the copy as new data,
// and while another mount changes it, because each rewrite ends the other mounts' caches of the file. It also leaves a
// ring alone that is short of space, where a put would purge the trash.
//
// Owner: FileSystem. Thread: the Runtime's. Errors stay inside: the next pass tries again.
// Limits: one range at a time; kFilesMax files wait, each with up to kRunsMax separate runs of ranges.

#include <map>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/compactor.h"
#include "proto/base/range_set.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

/// An aligned range of this size is rewritten if it has more than so many fragments.
TUNABLE(std::uint64_t, kDefragmentRangeBytes, 2U << 20, 8192);
TUNABLE(std::size_t, kFragmentsPerRangeMax, 16, 2);

class Defragmenter {
 public:
  Defragmenter(Core& core, Compactor& compactor) : core_(core), compactor_(compactor) {}

  void enable() { is_enabled_ = true; }
  /// A program has read these bytes in order.
  void note_read(const InodeState& inode, RangeSet::Range read);

 private:
  static constexpr std::size_t kFilesMax = 256, kRunsMax = 4096;

  struct File {
    RangeSet ranges;
    std::int64_t ctime = 0;  ///< A rewrite keeps it, so it shows other changes.
    std::uint64_t rewritten = 0;
    int conflicts = 0;  ///< So many rewrites in a row have met another change of the map.
  };

  awaitable<void> run();
  /// Works on the first range. Returns false if the file is to be left alone for a while.
  awaitable<Result<bool>> defragment(Ino ino, File& file);
  awaitable<void> finish(Ino ino);
  awaitable<Result<bool>> may_rewrite(wire::Attr attr);
  awaitable<Result<bool>> has_spare_space(ClassNumber number);

  Core& core_;
  Compactor& compactor_;
  bool is_enabled_ = false, is_running_ = false;
  std::pair<Time, ClassNumber> space_checked_{Time::min(), kDefaultClass};
  std::map<Ino, File> files_;
  Lru<Ino, Time> skipped_until_{kFilesMax};
};

}  // namespace chordfs::fs
