#pragma once
// The Scrubber finds what has happened to block files behind the node's back. It reads every block once in kScrubTime,
// and continues after a restart where it was. It also compares the files of a disk with the index: after a start, when
// the disk has come back, and once in kScrubTime. The files of an adopted disk are indexed, and then read, without
// pauses. Blocks that are marked as damaged are read again at growing intervals, because an I/O error may pass.
//
// Owner: the node. Thread: the Runtime's. Call stop() before destruction. Errors stay inside, but for scrub_some().

#include <map>
#include <set>
#include <string>

#include "daemon/store/blocks/block_store.h"

namespace chordfs {

inline constexpr Duration kScrubTime = std::chrono::hours(7 * 24);
inline constexpr std::uint64_t kScrubBytesPerSecond = 8'000'000;  ///< This is the limit for each disk.
/// A node that missed a deletion and stays away for longer brings the block back as garbage.
inline constexpr Duration kTombstoneKeptFor = std::chrono::hours(7 * 24);

class Scrubber {
 public:
  Scrubber(Runtime& runtime, BlockStore& blocks) : runtime_(runtime), blocks_(blocks), tasks_(runtime) {}

  void start();
  awaitable<void> stop();

  /// This checks a shard that matches its own checksums against the rest of its block.
  using CrossCheck = std::function<awaitable<Result<void>>(BlockName, BlockPart)>;
  /// Reads blocks for about a second, as fast as users allow. `chordfs verify` calls it until the end.
  awaitable<Result<wire::ScrubReply>> scrub_some(std::string after, CrossCheck check_parity);

 private:
  awaitable<void> scrub();
  awaitable<Result<void>> scrub_page(std::string& cursor);
  awaitable<void> recheck_marks();
  awaitable<Result<void>> read_marked_blocks();
  awaitable<void> check_adopted_disks();
  awaitable<Result<void>> read_blocks_on(std::set<DiskNumber> disks);
  awaitable<void> watch_disks();
  /// Returns how many folders and files could not be read.
  awaitable<Result<std::size_t>> reconcile(DiskNumber number);
  awaitable<Result<void>> find_lost_files(DiskNumber number);
  awaitable<Result<void>> expire_tombstones();

  Runtime& runtime_;
  BlockStore& blocks_;
  TaskGroup tasks_;
};

}  // namespace chordfs
