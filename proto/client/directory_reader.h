#pragma once
// A DirectoryReader sends lookups and listings to the right partition of a split directory, and changes nothing.
//
// `chordfs recover` may roll arcs back to different moments, and so leave a gap between the partitions that a
// directory's inode lists. A mount has the gap repaired, but a snapshot keeps it. So this reader also finds unlisted
// partitions. Where there is none, the names are lost.
// Thread: the Runtime's. Errors: those of Client. Limits: kPartitionsKnownMax partitions of all directories together.

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "proto/base/lru.h"
#include "proto/client/client.h"

namespace chordfs {

/// The first name hash of each partition of a directory, in order.
using PartitionList = std::vector<std::uint64_t>;

/// Sends a ReadPartitions to the directory's inode. The list is empty if the directory is not partitioned.
awaitable<Result<PartitionList>> query_partitions(Client& client, wire::Query query);

/// Remembers the partitions of split directories. Any other directory is taken to have one.
class PartitionCache {
 public:
  /// Returns null if the directory is not known to be partitioned.
  const PartitionList* find(std::uint64_t dir) { return lists_.find(dir); }
  void put(std::uint64_t dir, PartitionList listed);
  /// Returns where the partition with this name hash begins.
  std::uint64_t partition_of(std::uint64_t dir, std::uint64_t hash);
  /// Ends the page that answers `read` before the next listed partition. After `chordfs recover` an arc may have
  /// forgotten a split, and would list a range whose names are looked up and created in another arc.
  void clip(const wire::ReadDir& read, wire::QueryAnswer& page);

 private:
  static constexpr std::size_t kPartitionsKnownMax = 65536;

  Lru<std::uint64_t, PartitionList> lists_{kPartitionsKnownMax};
};

class DirectoryReader {
 public:
  /// The name hashes [from, last], which no listed partition has.
  struct Gap {
    std::uint64_t from = 0, last = 0;
    bool has_partition = false;  ///< An unlisted one begins at `from`.
  };

  /// A caller that takes missing names for removed ones must fail, with `elsewhere`.
  enum class LostNames : std::uint8_t { fail, skip_with_warning };

  /// Reads the snapshot of directory `top` that has this cut, or today's tree if `cut` is 0.
  explicit DirectoryReader(Client& client, std::uint64_t cut = 0, std::uint64_t top = 0,
                           LostNames lost_names = LostNames::fail)
      : client_(client), cut_(cut), top_(top), lost_names_(lost_names) {}
  DirectoryReader(const DirectoryReader&) = delete;
  DirectoryReader& operator=(const DirectoryReader&) = delete;

  /// As Client::look(), for a Lookup or a ReadDir.
  awaitable<Result<wire::QueryAnswer>> look(wire::Query query);
  /// Calls look(), and returns an error of the tree as an Error.
  awaitable<Result<wire::QueryAnswer>> query(wire::Query query);
  /// Returns a page that begins with the names of this hash.
  awaitable<Result<wire::QueryAnswer>> read_page(std::uint64_t dir, std::uint64_t hash, std::uint32_t entries_max);
  /// A directory that is not partitioned gets the single partition 0.
  awaitable<Result<PartitionList>> list_partitions(std::uint64_t dir);
  /// Returns nothing if a listed partition has the hash. A split that runs meanwhile gives a gap with a partition.
  awaitable<Result<std::optional<Gap>>> find_gap(std::uint64_t dir, const PartitionList& listed, std::uint64_t hash);
  /// Asks the arc to which a partition that begins at `from` belongs. It need not be listed.
  awaitable<Result<bool>> has_hash(std::uint64_t dir, std::uint64_t from, std::uint64_t hash);

 private:
  /// Finds a partition that begins nearer to the hash than those `found` so far, or that the names there are lost.
  awaitable<Result<void>> search(std::uint64_t dir, std::uint64_t hash, PartitionList& found);
  Result<void> skip(std::uint64_t dir, const Gap& lost);
  /// Asks the partition that begins at `from`.
  awaitable<Result<wire::QueryAnswer>> ask(std::uint64_t dir, std::uint64_t from, wire::Query query);
  /// Returns the first hash after the partition, which is known to lack the hash `lacking`.
  awaitable<Result<std::uint64_t>> find_end(std::uint64_t dir, std::uint64_t from, std::uint64_t lacking);

  Client& client_;
  const std::uint64_t cut_, top_;
  const LostNames lost_names_;
  PartitionCache known_;
  std::multimap<std::uint64_t, Gap> skipped_;  ///< By directory.
};

}  // namespace chordfs
