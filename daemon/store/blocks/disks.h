#pragma once
// Disks are the data directories of a node. The node remembers them, and knows each further one by its marker, so it
// never writes to the empty directory under an unmounted disk.
//
// Owner: BlockStore. Thread: the Runtime's. Call load() first, and stop() before destruction.
// Errors: invalid, not_found, not_permitted and disk_full say what is wrong with a directory, and what to do.
// Limits: kDisksMax.

#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "daemon/store/blocks/block_disk.h"

namespace chordfs {

class Disks {
 public:
  static constexpr std::size_t kDisksMax = 128;

  /// `changed` is called when a disk fails, returns, is added or is forgotten.
  Disks(Runtime& runtime, Disk& first, std::function<void()> changed);

  /// Opens the remembered disks, and those of `paths` that are remembered under another path. Returns the paths that
  /// are new, once it has checked that they can be added.
  awaitable<Result<std::vector<std::string>>> load(std::vector<std::string> paths);
  /// Watches the free space and the health of further disks, and looks for absent ones.
  void start();
  awaitable<void> stop();

  /// Also makes a known disk active again that was drained, or has failed and was repaired.
  awaitable<Result<void>> add(std::string path);
  awaitable<Result<void>> drain(std::string path);
  awaitable<Result<void>> forget(std::string path);

  /// Returns null for a number that no disk has.
  BlockDisk* find(DiskNumber number) const;
  BlockDisk& first() const { return *disks_.at(0); }
  bool is_readable(DiskNumber number) const;
  std::vector<BlockDisk*> all() const;

  /// The first disk takes no block files if it is under a tenth of the node's capacity.
  bool takes_blocks(const BlockDisk& disk) const;
  /// Returns the disks that take blocks. The first is drawn in proportion to free space, and the emptiest follows.
  std::vector<BlockDisk*> targets() const;
  /// The node stores at most so many bytes of blocks, but for repairs. Zero lifts the limit.
  void set_limit(std::uint64_t bytes) { limit_ = bytes == 0 ? std::numeric_limits<std::uint64_t>::max() : bytes; }
  std::uint64_t left_below_limit() const;
  /// Returns true if the disk has failed less than `time` ago, and is not forgotten.
  bool has_just_failed(DiskNumber number, Duration time) const;
  /// Returns how many bytes of blocks the disks can hold.
  std::uint64_t capacity() const;
  /// Looks at the first disk, and adds what was last seen of the others.
  awaitable<Result<DiskSpace>> space();
  void add_status(wire::BlockStatus& status) const;

 private:
  std::unique_ptr<BlockDisk> make(wire::DiskRecord record);
  /// Returns a disk with a new identity, which is not part of the node yet.
  BlockDisk& candidate(const std::string& path);
  BlockDisk* with_path(const std::string& path) const;
  Result<BlockDisk*> further_disk(const std::string& path) const;
  BlockDisk* with_marker(const std::optional<std::string>& marker) const;
  Result<void> check_filesystem(const std::string& path, const VolumeProbe& found, const BlockDisk* known) const;
  Result<void> check_new(const std::string& path, const VolumeProbe& found) const;
  BlockDisk& move_to(BlockDisk& disk, const std::string& path);
  awaitable<Result<void>> save();
  awaitable<void> watch(DiskNumber number);
  std::string_view state_of(const BlockDisk& disk) const;

  Runtime& runtime_;
  Disk& records_;
  const std::function<void()> changed_;
  TaskGroup tasks_;
  std::map<DiskNumber, std::unique_ptr<BlockDisk>> disks_;
  /// A request may still hang in one of these, and destroying it would wait for that.
  std::map<std::string, std::unique_ptr<BlockDisk>> candidates_;
  std::vector<std::unique_ptr<BlockDisk>> replaced_;
  Semaphore one_command_{1};
  bool is_started_ = false;
  std::uint64_t limit_ = std::numeric_limits<std::uint64_t>::max();
};

}  // namespace chordfs
