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
#include "proto/wire/storage_class.h"

namespace chordfs {

class Disks {
 public:
  static constexpr std::size_t kDisksMax = 128;

  /// `changed` is called when a disk fails, returns, is added or is forgotten.
  Disks(Runtime& runtime, Disk& first, std::function<void()> changed);

  /// Markers name this owner from now on. Call it before load() with what is known, and again with the ring.
  /// not_permitted: an open disk belongs to another ring.
  Result<void> set_owner(DiskOwner owner);

  /// Opens the remembered disks, and those of `paths` that are remembered under another path. Returns the paths that
  /// are new, once it has checked that they can be added. A node that is in no ring yet also gets those of other nodes.
  awaitable<Result<std::vector<std::string>>> load(std::vector<std::string> paths);
  /// Watches the free space and the health of further disks, and looks for absent ones.
  void start();
  awaitable<void> stop();

  /// Also makes a known disk active again that was drained, or has failed and was repaired.
  awaitable<Result<void>> add(std::string path);
  /// This is called while the disks are as they would be after a change, and may refuse it.
  using Veto = std::function<Result<void>()>;
  awaitable<Result<void>> drain(std::string path, Veto veto = {});
  /// Returns true if a draining disk has blocks of a class that has no other disk here.
  bool drains_last_of_tag() const;
  awaitable<Result<void>> set_tag(std::string path, std::string tag, Veto veto = {});

  /// A disk that can be read and has blocks is given up only with `force`.
  awaitable<Result<void>> forget(std::string path, bool force = false);

  struct Marked {
    Uuid identity;
    DiskOwner owner;
  };
  /// Returns nothing for a directory without a marker.
  awaitable<Result<std::optional<Marked>>> read_marker(std::string path);

  /// Takes a disk of another node with its blocks, which the Scrubber then indexes and checks. The caller must have
  /// made sure that the disk belongs to this ring, and is not in use.
  awaitable<Result<void>> adopt(std::string path, Marked marked);
  awaitable<Result<void>> set_adoption(DiskNumber number, wire::DiskRecord::Adoption stage);
  bool is_indexing() const;
  /// Returns true until the blocks of all adopted disks have been read.
  bool is_adopting() const;
  /// Brings the markers of the open disks up to date with set_owner().
  awaitable<void> write_owner();
  /// Returns the identity of the node whose disk was adopted last, or an empty string.
  std::string adopted_from() const;

  /// Returns null for a number that no disk has.
  BlockDisk* find(DiskNumber number) const;
  BlockDisk& first() const { return *disks_.at(0); }
  bool is_readable(DiskNumber number) const;
  std::vector<BlockDisk*> all() const;

  void set_classes(StorageClasses classes) { classes_ = std::move(classes); }
  const StorageClasses& classes() const { return classes_; }
  std::string_view tag_of(TableId table) const { return class_tag(classes_, table.storage_class()); }
  /// Errors: busy if the node has not heard of the table's class yet.
  Result<void> check_known(TableId table) const;

  // ---- Space. With a `tag` these count for the classes that name it, and without one for those on all disks. ----

  /// A first disk that is under a tenth of the node's capacity is for metadata. It takes block files only while no
  /// other disk does, and keeps half of its space free then.
  bool takes_blocks(const BlockDisk& disk, std::string_view tag = {}) const;
  bool has_disk_for(std::string_view tag) const;
  /// Returns how many more bytes of blocks the disk can take. Directories that share their space get a part each.
  std::uint64_t free_of(const BlockDisk& disk, std::string_view tag = {}) const;
  std::uint64_t capacity_of(const BlockDisk& disk, std::string_view tag = {}) const;
  /// Returns how many bytes the classes with this very tag have on the disk.
  std::uint64_t stored_on(const BlockDisk& disk, std::string_view tag) const;
  /// Quarantined files count as free space. Returns how many bytes of them must go now for that to stay true.
  std::uint64_t wanted_from_quarantine(const BlockDisk& disk) const;

  /// Returns the disks that take blocks, without stalled and slow ones if there are others. The first is drawn in
  /// proportion to free space, and the emptiest follows.
  std::vector<BlockDisk*> targets(std::string_view tag = {}, Room purpose = Room::blocks) const;
  /// The node stores at most so many bytes of blocks. Zero lifts the limit.
  void set_limit(std::uint64_t bytes) { limit_ = bytes == 0 ? std::numeric_limits<std::uint64_t>::max() : bytes; }
  std::uint64_t left_below_limit() const;

  /// A conversion to a code frees space, so it may pass the limit by a little.
  bool has_space_to_convert() const;
  /// Returns true if the disk has failed less than `time` ago, and is not forgotten.
  bool has_just_failed(DiskNumber number, Duration time) const;
  /// Returns how many bytes of blocks the disks can hold.
  std::uint64_t capacity(std::string_view tag = {}) const;
  std::uint64_t free(std::string_view tag = {}) const;
  /// Has an element for each tag of a disk. Its weight is 0 only if no disk takes blocks for it.
  TagSpaces tag_spaces() const;
  /// Looks at the first disk, and adds what was last seen of the others.
  awaitable<Result<DiskSpace>> space();
  /// Returns the same without waiting for a disk.
  DiskSpace last_space() const;
  void add_status(wire::BlockStatus& status) const;

 private:
  std::unique_ptr<BlockDisk> make(wire::DiskRecord record);
  /// Returns a disk with a new identity, which is not part of the node yet.
  BlockDisk& candidate(const std::string& path);
  BlockDisk* with_path(const std::string& path) const;
  /// Forgotten disks count too.
  bool has_had_path(const std::string& path) const;
  Result<BlockDisk*> further_disk(const std::string& path) const;
  BlockDisk* with_marker(const std::optional<std::string>& marker) const;
  Result<void> check_filesystem(const std::string& path, const VolumeProbe& found, const BlockDisk* known) const;
  Result<void> check_new(const std::string& path, const VolumeProbe& found) const;
  /// Returns true if the path is that of a forgotten disk and cannot be used.
  bool is_left_out(const std::string& path, const Result<VolumeProbe>& found);
  awaitable<Result<VolumeProbe>> probe(std::string path);
  BlockDisk& add_record(wire::DiskRecord record);
  awaitable<Result<void>> activate(BlockDisk& disk, BlockDisk::Opens what);
  void set_active(BlockDisk& disk);
  bool is_for_metadata(const BlockDisk& disk) const;
  std::uint64_t sharers_of(const BlockDisk& disk) const;
  std::uint64_t kept_free_on(const BlockDisk& disk, std::string_view tag) const;
  std::uint64_t unused_of(const BlockDisk& disk, std::string_view tag = {}) const;
  /// Returns the total and the free space that writers see.
  DiskSpace space_for(std::string_view tag) const;
  Result<void> check_space_to_drain() const;
  std::uint64_t stored_bytes() const;
  BlockDisk& move_to(BlockDisk& disk, const std::string& path);
  BlockDisk& set_path(BlockDisk& disk, const std::string& path);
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
  DiskOwner owner_;
  StorageClasses classes_;
  std::vector<std::string> left_out_;  ///< start() logs these.
  bool is_started_ = false;
  std::uint64_t limit_ = std::numeric_limits<std::uint64_t>::max();
};

}  // namespace chordfs
