#pragma once
// The BlockStore has this node's replicas and fragments of immutable blocks, one file each, and verifies them on every
// read.
//
// The block index (block_index.h) says what is here. An entry is synced after its file, and erased before it. A block
// is held unless it is damaged or on a failed disk; then it is missing, and repair fetches it again. What can still be
// verified of a damaged block can still be read.
//
// Garbage goes into the quarantine: its files stay where they are, count as free space, and are purged when their time
// is over or their disk runs short. Only restore() makes them readable again.
//
// Owner: the node, which also owns the Disk. Thread: the Runtime's. Call stop() before destruction.
// Errors: those of Disk and BlockReader; bad_message for an identifier or a size that no block has; busy for background
// work that has to wait for too long.
// Limits: blocks up to kBlockBytesMax. Memory grows with the buckets, not with the blocks.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/store/blocks/block_reader.h"
#include "daemon/store/blocks/disks.h"
#include "proto/id/id.h"

namespace chordfs {

/// What becomes of the file of a deleted block.
enum class Disposal : std::uint8_t { erase, quarantine };

class BlockStore {
 public:
  using Part = BlockPart;
  /// This says for a listing whether the block is here.
  struct Listed {
    BlockName name;
    BlockEntry entry;
    bool is_held = false;
  };
  struct Page {
    std::vector<Listed> blocks;
    bool more = false;
  };
  struct Usage {
    std::uint64_t blocks = 0, bytes = 0, sum = 0;  ///< These count what is held.
    std::uint64_t missing = 0;

    bool is_empty() const { return blocks == 0 && missing == 0; }
  };
  /// These count bytes of blocks since the start.
  struct Traffic {
    std::uint64_t read = 0, written = 0;
  };
  /// The quarantine and the tombstones age by this clock. Times are nanoseconds since 1970.
  struct AgeClock {
    std::function<std::int64_t()> now;
    std::function<std::int64_t(Duration)> at_least_ago;  ///< Returns 0 if that is unknown.
  };
  static constexpr std::size_t kPageMax = 4096;

  BlockStore(Runtime& runtime, Disk& disk);

  /// Opens the disks as Disks::load() does, and returns the new ones. It reads only the tallies, unless the index has
  /// to be rebuilt.
  awaitable<Result<std::vector<std::string>>> open(std::vector<std::string> further_disks = {});
  awaitable<void> stop();
  /// Call this once no earlier version can open the data directory. Until then each start rebuilds the index.
  awaitable<Result<void>> trust_index();
  /// `call` hears of a table in which blocks went missing or came back, other than by put() and erase().
  void on_change(std::function<void(TableId)> call) { changed_ = std::move(call); }

  /// `call` hears that the index cannot be written. The records take no write after that, until they are opened again.
  void on_fatal(std::function<void(Error)> call) { fatal_ = std::move(call); }

  /// Before this call the store trusts the machine's clock.
  void set_clock(AgeClock clock) { clock_ = std::move(clock); }
  const AgeClock& clock() const { return clock_; }

  /// The block is durable when this returns. A block is written once: only a damaged shard is replaced. Only a repair
  /// may use the space that is kept for repairs. corrupt: the bytes do not match their checksum. exists: another block
  /// has this identifier. busy: the node has not heard of its class yet. read_only: it has no working disk for that
  /// class.
  awaitable<Result<void>> put(BlockName name, Part shard, Priority priority);
  /// no_block: it is not here. After corrupt it counts as damaged, until all of it is read without an error.
  awaitable<Result<Part>> get(BlockName name, std::uint32_t offset, std::uint32_t length, Priority priority);
  /// A caller that has called find() saves the second lookup with this.
  awaitable<Result<Part>> get(BlockName name, std::optional<BlockEntry> entry, std::uint32_t offset,
                              std::uint32_t length, Priority priority);
  /// These two do the same with a replica.
  awaitable<Result<void>> put(TableId table, std::string id, Bytes contents, std::uint32_t crc,
                              Priority priority = Priority::user) {
    return put({table, std::move(id)}, Part::whole(std::move(contents), crc), priority);
  }
  awaitable<Result<Part>> get(TableId table, std::string id, std::uint32_t offset, std::uint32_t length,
                              Priority priority = Priority::user) {
    return get({table, std::move(id)}, offset, length, priority);
  }
  /// The entries of all their shards are durably gone when this returns. Absent blocks are no error.
  enum class Tombstone : std::uint8_t { no, yes };
  awaitable<Result<void>> erase(TableId table, std::vector<std::string> ids, Tombstone tombstone = Tombstone::no,
                                Disposal disposal = Disposal::erase);
  awaitable<Result<void>> erase_shards(std::vector<BlockName> names) {
    return to_the_end(remove(std::move(names), Tombstone::no, Disposal::erase));
  }
  /// Moves a block to another disk: copy, sync, change the entry, erase.
  awaitable<Result<void>> relocate(BlockName name, DiskNumber to, Priority priority);
  /// Enters the files of a disk that the index lacks, and erases those of which it has a sound copy on another disk.
  /// Returns how many of the files have an entry afterwards.
  awaitable<Result<std::size_t>> adopt(DiskNumber number, std::vector<std::string> files);
  /// Reads the block, and sets or clears its mark of damage.
  awaitable<void> check(BlockName name);

  awaitable<Result<std::optional<BlockEntry>>> find(BlockName name);
  /// Returns the name of the block's replica, and of each fragment that this node has of any block of its bucket.
  std::vector<BlockName> possible_shards(TableId table, const std::string& id) const;
  /// Returns those of them that have an entry.
  awaitable<Result<std::vector<Listed>>> inventory(TableId table, std::string id);
  /// Returns false if the shard's header is gone or corrupt. An I/O error may pass.
  awaitable<Result<bool>> may_be_partly_readable(BlockName name);
  awaitable<Result<bool>> holds(TableId table, std::string id);
  /// Lists some buckets from the position `after` (position_in_arc) on. A block that is being changed counts as
  /// missing, so whatever is listed as held is durable. A page has all shards of its last block.
  awaitable<Result<Page>> list(TableId table, Buckets buckets, std::string after = {}, std::size_t limit = kPageMax);
  /// Lists all tables from the position `after` (block_index::position_of) on.
  awaitable<Result<Page>> list_all(std::string after, std::size_t limit);
  /// Returns those of the blocks that have a tombstone on the disk.
  awaitable<Result<std::vector<std::string>>> with_tombstones(TableId table, std::vector<std::string> ids);
  /// Changes marks and tombstones without a sync. `change` runs on another thread.
  awaitable<Result<void>> annotate(std::function<void(IndexEdit&)> change) { return edit(std::move(change), Sync::no); }

  /// Files stay in the quarantine for so long. Before this call there is none.
  void set_quarantine_time(Duration time);
  /// Lists from the position `after` (block_index::position_of) on. The page after the last is empty.
  awaitable<Result<std::vector<Quarantined>>> list_quarantine(std::string after);
  awaitable<Result<std::vector<BlockName>>> quarantined_shards(TableId table, std::vector<std::string> ids);
  /// Removes the blocks' tombstones, and takes their shards out of the quarantine.
  awaitable<Result<void>> restore(TableId table, std::vector<std::string> ids);

  Usage usage(TableId table, Bucket bucket) const { return usage_of({table, bucket}, {table, bucket + 1}); }
  Usage usage(TableId table) const { return usage_of({table}, {table.next()}); }
  Usage usage() const { return usage_of({}, {TableId::from_number(~0U)}); }
  /// These two count what is held and what is missing.
  Buckets buckets(TableId table) const;
  std::vector<TableId> tables() const;
  const Tallies& tallies() const { return tallies_; }
  std::pair<Tallies::const_iterator, Tallies::const_iterator> tallies(TableId table, Bucket bucket) const {
    return {tallies_.lower_bound({table, bucket}), tallies_.lower_bound({table, bucket + 1})};
  }
  bool is_held(DiskNumber disk, bool damaged) const;
  /// Returns one more than the highest class that is known or has blocks here.
  ClassNumber count_classes() const;
  /// Returns true if the blocks are files on a disk that has another tag than their class.
  bool is_misplaced(const TallyKey& key, const Tally& tally) const;
  /// Adds how much is stored, in which classes and in which layouts.
  void add_status(wire::BlockStatus& status) const;

  Disk& records() { return disk_; }
  Disks& disks() { return disks_; }
  const Disks& disks() const { return disks_; }
  RateLimit& rate_limit() { return rate_limit_; }
  const Traffic& traffic() const { return traffic_; }

 private:
  static constexpr std::size_t kRecentEntriesMax = 8192;
  static constexpr Duration kRetryOnFullDiskEvery = 500ms;

  /// Returns true if a read has failed because of the file, rather than the node.
  static bool is_unreadable(Errc code) {
    return code == Errc::no_block || code == Errc::corrupt || code == Errc::io_error;
  }

  class Lock;
  awaitable<Lock> lock(std::vector<BlockName> names);
  /// Runs a change to its end even if the caller is cancelled, so that the tallies in memory stay right.
  awaitable<Result<void>> to_the_end(awaitable<Result<void>> change);
  awaitable<Result<void>> edit(std::function<void(IndexEdit&)> change, Sync sync);
  void count(const Tallies& changes);
  awaitable<Result<void>> rebuild();

  awaitable<Result<Page>> read_page(std::function<void(const RecordView&, Page&)> fill);
  Usage usage_of(TallyKey from, TallyKey to) const;
  void disks_changed();

  std::vector<BlockDisk*> targets(const BlockName& name, std::size_t length, Priority priority) const;
  /// Returns true if these very bytes are held. The caller has the lock. Errors: exists.
  awaitable<Result<bool>> is_written(BlockName name, BlockHeader header, Priority priority);
  awaitable<Result<void>> write(BlockName name, Bytes contents, BlockHeader header, Priority priority);
  awaitable<Result<void>> write_to(BlockDisk& disk, BlockName name, Bytes contents, BlockHeader header,
                                   Priority priority);
  awaitable<Result<void>> remove(std::vector<BlockName> names, Tombstone tombstone, Disposal disposal);
  /// Returns the blocks whose files are gone.
  awaitable<Result<std::vector<Listed>>> erase_files(std::vector<Listed> blocks);
  /// The block's file is erased, but the disk is too full to erase its entry. The caller has the lock.
  void add_stale_entry(const Listed& block);
  /// Call this with the lock, after the block's entry was erased or replaced.
  void forget_stale_entry(const BlockName& name);
  awaitable<void> erase_stale_entries();
  awaitable<Result<void>> move(BlockName name, DiskNumber to, Priority priority);
  awaitable<Result<void>> update_mark(BlockName name);
  awaitable<Result<Part>> read(BlockName name, BlockEntry entry, std::uint32_t offset, std::uint32_t length,
                               Priority priority);

  // block_store_adoption.cc
  /// The file that the index or the quarantine has for a block. One in the quarantine has no entry.
  struct IndexedFile {
    std::optional<DiskNumber> disk = {};
    std::optional<BlockEntry> entry = {};

    friend bool operator==(const IndexedFile&, const IndexedFile&) = default;
  };
  /// These are ordered from worst to best.
  enum class FileState : std::uint8_t { missing, truncated, unreadable, sound };
  /// What becomes of a file that has no entry.
  enum class Adoption : std::uint8_t { enter, erase, defer };
  /// A file without an entry, whose block has an indexed file on another disk.
  struct Duplicate {
    BlockName name;
    IndexedFile indexed = {};  ///< As of the last attempt to adopt the duplicate.
    Duration backoff = {};
    Time retry_at = {};
  };
  awaitable<void> adopt_later(DiskNumber number, std::string file);
  bool is_working(DiskNumber number);
  awaitable<Result<IndexedFile>> find_indexed_file(BlockName name);
  awaitable<Result<FileState>> examine(DiskNumber number, BlockName name, std::optional<BlockEntry> entry);
  awaitable<Result<Adoption>> decide_adoption(DiskNumber number, BlockName name, IndexedFile indexed);
  awaitable<Result<void>> enter(DiskNumber number, std::vector<BlockName> names, std::shared_ptr<std::size_t> entered);
  void add_duplicate(DiskNumber number, const BlockName& name);
  awaitable<void> adopt_duplicates();

  // block_store_quarantine.cc
  awaitable<Result<void>> load_quarantine();
  void count_quarantined(const Tallies& changes);
  awaitable<void> watch_quarantine();
  awaitable<Result<void>> purge_expired(std::int64_t before);
  awaitable<Result<void>> restart_quarantine(std::vector<BlockName> names, std::int64_t now);
  /// Purges until no disk is short of space.
  awaitable<Result<void>> give_way();
  awaitable<Result<void>> purge(std::vector<BlockName> names);
  awaitable<Result<void>> readmit(std::vector<BlockName> names);

  Runtime& runtime_;
  AgeClock clock_{[this] { return runtime_.wall_now(); },
                  [this](Duration age) { return runtime_.wall_now() - age.count(); }};
  Disk& disk_;
  Disks disks_;
  RateLimit rate_limit_;
  BlockReader reader_;
  Tallies tallies_;
  std::set<std::string> locked_;  ///< These are the positions of the blocks that are being changed.
  /// Random reads ask for the same entries again and again. A locked position is never cached.
  Lru<std::string, BlockEntry> recent_entries_{kRecentEntriesMax};
  /// These entries of the index have no file, and tallies_ does not count them. The keys are positions.
  std::map<std::string, Listed> stale_entries_;
  bool is_erasing_stale_entries_ = false;
  std::map<std::pair<std::string, DiskNumber>, Duplicate> duplicates_;  ///< The keys are position and disk.
  bool is_adopting_duplicates_ = false;
  std::optional<Duration> quarantine_time_;
  std::uint64_t quarantined_ = 0;  ///< While there are no such shards, puts and erasures do not look for them.
  std::uint64_t purges_ = 0;
  std::string give_way_after_;  ///< A scan from the start would step over all that was purged before.
  Semaphore giving_way_{1};
  Signal quarantine_filled_;
  Signal unlocked_;
  Traffic traffic_;
  std::function<void(TableId)> changed_ = [](TableId) {};
  std::function<void(Error)> fatal_;
  TaskGroup tasks_;
};

/// One change at a time works on a block.
class BlockStore::Lock {
 public:
  Lock(BlockStore& store, std::vector<std::string> positions) : store_(store), positions_(std::move(positions)) {
    store_.locked_.insert(positions_.begin(), positions_.end());
    for (const auto& position : positions_) store_.recent_entries_.erase(position);
  }
  Lock(Lock&& other) noexcept : store_(other.store_), positions_(std::exchange(other.positions_, {})) {}
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;
  Lock& operator=(Lock&&) = delete;
  ~Lock() {
    for (const auto& position : positions_) store_.locked_.erase(position);
    if (!positions_.empty()) store_.unlocked_.notify_all();
  }

 private:
  BlockStore& store_;
  std::vector<std::string> positions_;
};

}  // namespace chordfs
