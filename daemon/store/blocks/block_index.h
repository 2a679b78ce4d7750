#pragma once
// The block index says which blocks a node has, and on which disk. It lives in the node's records, so it costs no
// memory and no start-up time for each block. The keys are in ../FORMAT.md. Thread: these functions run inside
// Disk::read() and Disk::update(), and share no state.

#include <array>
#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/blocks/block_file.h"
#include "daemon/store/disk.h"
#include "proto/wire/bucket.h"

namespace chordfs {

using DiskNumber = std::uint16_t;

struct BlockEntry {
  std::uint32_t length = 0;
  DiskNumber disk = 0;
  bool damaged = false;  ///< The file was gone, corrupt or unreadable when it was last checked.

  friend bool operator==(const BlockEntry&, const BlockEntry&) = default;
};

/// A quarantined shard has its file, and no entry.
struct Quarantined {
  BlockName name;
  BlockEntry entry;
  std::int64_t since = 0;
};

struct TallyKey {
  TableId table = {};
  Bucket bucket = 0;
  DiskNumber disk = 0;
  bool damaged = false;
  Shard shard = {};

  friend auto operator<=>(const TallyKey&, const TallyKey&) = default;
};

/// A Tally counts the entries of one TallyKey. It is also used for differences, so its numbers wrap around.
struct Tally {
  std::uint64_t blocks = 0, bytes = 0, sum = 0;
  /// Element k - 1 counts the pages of the replicas that are long enough for k data fragments. So a bucket tells
  /// without a listing whether it has blocks to convert.
  std::array<std::uint32_t, kDataFragmentsMax> codable_pages = {};

  static Tally of(const BlockName& block, std::uint32_t length);
  /// `times` is -1 for a subtraction.
  void add(const Tally& more, int times = 1);
  std::uint64_t codable_bytes(std::size_t data_fragments) const {
    return data_fragments == 0 ? 0 : codable_pages.at(data_fragments - 1) * kPageBytes;
  }
  friend bool operator==(const Tally&, const Tally&) = default;
};

/// Small blocks stay with the records on the first disk. A few files among many of those go unnoticed.
inline bool has_files(const TallyKey& key, const Tally& tally) {
  return key.disk != 0 || tally.bytes > tally.blocks * Disk::kSmallFileBytesMax;
}

using Tallies = std::map<TallyKey, Tally>;
/// Adds an entry to its tally, or subtracts it if `times` is -1.
void count_entry(Tallies& tallies, const BlockName& block, const BlockEntry& entry, int times);

/// An IndexEdit collects changes of entries, and keeps the stored tallies equal to a recount.
class IndexEdit {
 public:
  explicit IndexEdit(const RecordView& view) : view_(view) {}

  std::optional<BlockEntry> find(const BlockName& block) const;
  /// An empty `entry` removes the block.
  void set(const BlockName& block, const std::optional<BlockEntry>& entry);
  /// The garbage collection asks about a block until it has heard that a file names it.
  void set_unconfirmed(const BlockName& block, bool unconfirmed);
  void set_tombstone(const BlockName& block, std::optional<std::int64_t> at);
  /// Replaces the block's entry.
  void quarantine(const Quarantined& block);
  /// Takes the block out of the quarantine, and returns the entry that it had. Call it once for each block.
  std::optional<BlockEntry> end_quarantine(const BlockName& block);
  std::optional<DiskNumber> quarantine_disk(const BlockName& block) const;

  const Tallies& quarantine_changes() const { return quarantine_changes_; }
  /// Returns by how much the tallies change.
  const Tallies& changes() const { return changes_; }
  Batch take();

 private:
  const RecordView& view_;
  std::map<std::string, std::optional<BlockEntry>> edited_;
  Tallies changes_, quarantine_changes_;
  Batch batch_;
};

namespace block_index {

/// The index is ordered by these positions. An empty one comes before all others. The shards of a block are adjacent.
std::string position_of(const BlockName& block);
/// This position comes before all blocks of the bucket. `bucket` may be kBuckets.
std::string start_of(TableId table, Bucket bucket);

/// An entry that fails its checksum counts as absent, here and in scan().
std::optional<BlockEntry> find(const RecordView& view, const BlockName& block);
bool has_tombstone(const RecordView& view, const BlockName& block);
/// Returns nothing unless the block is quarantined.
std::optional<DiskNumber> quarantine_disk(const RecordView& view, const BlockName& block);

/// These four visit the blocks after the position `after` until `visit` returns false. An empty `to` means no end. The
/// position of a replica stands for all shards of its block.
void scan(const RecordView& view, std::string_view after, std::string_view to,
          const std::function<bool(BlockName, BlockEntry)>& visit);
void scan_unconfirmed(const RecordView& view, std::string_view after, const std::function<bool(BlockName)>& visit);
void scan_tombstones(const RecordView& view, std::string_view after,
                     const std::function<bool(BlockName, std::int64_t at)>& visit);
void scan_quarantine(const RecordView& view, std::string_view after, const std::function<bool(Quarantined)>& visit);
std::vector<BlockName> quarantined_shards(const RecordView& view, TableId table, const std::string& id);

/// Returns nothing if the index has to be rebuilt from the files: an earlier version may have changed them, or a tally
/// has failed its checksum.
std::optional<Tallies> load_tallies(const RecordView& view);
/// Erases the index but for its tombstones.
void clear(Batch& batch);
/// From now on no program changes the files without the index.
void set_trusted(Batch& batch);
bool is_trusted(const RecordView& view);

}  // namespace block_index
}  // namespace chordfs
