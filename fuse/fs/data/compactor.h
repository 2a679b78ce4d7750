#pragma once
// The Compactor gives back the space of dead bytes: those that were overwritten, punched out or truncated. A block
// stays whole until its last byte is dead, so a database or a disk image would otherwise take many times its size. Each
// time that a fifth of a file has died, its map is read; if dead bytes exceed kDeadPercentMax of the live ones, the
// live bytes of the emptiest blocks are copied into new blocks.
//
// Owner: WriteBehind. Thread: the Runtime's. Errors stay inside. After a full disk, an outage or another mount's writes
// the file is tried again, for as long as the mount runs.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/class_places.h"
#include "fuse/fs/data/commit_plan.h"
#include "proto/base/lru.h"
#include "proto/base/range_set.h"
#include "proto/wire/map_pages.h"

namespace chordfs::fs {

class Compactor {
 public:
  static constexpr std::uint64_t kDeadPercentMax = 40;

  explicit Compactor(Core& core);

  using Extents = std::vector<wire::Extent>;
  /// Says what a commit does about other mounts that write the file.
  enum class Writers : std::uint8_t {
    spared,    ///< It fails with would_block.
    recalled,  ///< It takes its turn among them. This needs feature::kStorageClasses.
  };

  /// A change has made about so many bytes of the file dead, and has left it with these attributes.
  void note_dead(const wire::Attr& attr, std::uint64_t bytes);
  /// A commit has written these pieces, and has left the file with these attributes.
  void note_commit(const wire::Attr& attr, std::uint64_t allocated_before, const Pieces& pieces);
  /// A hole or a truncation has removed the data of the range.
  void note_cut(const wire::Attr& before, const wire::Attr& after, RangeSet::Range range);
  /// Waits while bytes die faster than the file is compacted. A close waits a moment for the compaction to end.
  awaitable<void> keep_pace(Ino ino, bool closes);

  /// Stores the bytes of the extents one after the other in a new block of `ino`, and returns an extent that describes
  /// this block. What is read is checked against the extents. At most kBlockBytesMax together.
  awaitable<Result<wire::Extent>> pack(Ino ino, ClassNumber storage_class, const Extents& extents);
  /// Has a node copy the extent's whole block, and returns the copy's identifier. Returns nothing if the node has read
  /// other contents than the extent describes; pack() then tries the other holders.
  awaitable<Result<std::optional<std::string>>> copy_block(Ino ino, ClassNumber storage_class,
                                                           const wire::Extent& source);
  /// Makes the file name `copy`, which has the bytes of `extents` one after the other, where it still names these. The
  /// caller has held its blocks since before the copy. Returns false if the copy was of no use, and is dropped.
  awaitable<Result<bool>> replace(Ino ino, const Extents& extents, const wire::Extent& copy, Writers writers);
  /// Splits extents into batches that fit into one block and one commit.
  static std::vector<Extents> batches_of(const Extents& extents, std::uint64_t block_bytes);
  /// Copies what the range has in blocks into new ones, in the order of the file. Returns false if the file has changed
  /// so often that some of it was left.
  awaitable<Result<bool>> rewrite_range(Ino ino, RangeSet::Range range);
  /// Returns the first page of the map of these bytes.
  awaitable<Result<wire::QueryAnswer>> read_page(MapPages& pages);

 private:
  struct Count {
    std::uint64_t dead = 0, step = 0;
    ClassNumber storage_class = kDefaultClass;
    Duration retry_after{};  ///< This is zero unless the last attempt has failed.
  };

  /// `slack`: so many dead bytes may stay even in a small file.
  void count_dead(const wire::Attr& attr, std::uint64_t bytes, std::uint64_t slack);
  void start(Ino ino);
  awaitable<void> run(Ino ino);
  awaitable<void> retry(Ino ino, Count failed);
  awaitable<Result<void>> compact(Ino ino, std::uint64_t slack);
  awaitable<Result<std::set<std::string>>> choose_victims(Ino ino, std::uint64_t slack);
  /// Null `victims` stand for all blocks.
  awaitable<Result<bool>> rewrite_blocks(Ino ino, RangeSet::Range range, const std::set<std::string>* victims);
  awaitable<Result<bool>> rewrite(Ino ino, ClassNumber storage_class, Extents extents);
  awaitable<void> drop(std::string block);
  template <class Attempt>
  std::invoke_result_t<Attempt> store(Ino ino, ClassNumber storage_class, std::string& block, Attempt attempt);
  awaitable<Result<Bytes>> gather(const Extents& extents);
  enum class Outcome { done, all_dead, file_changed, other_writer };
  /// `copy` describes the new block, which has the bytes of `extents` one after the other. After an error the commit
  /// may have been applied.
  awaitable<Result<Outcome>> commit(Ino ino, const Extents& extents, const wire::Extent& copy, Writers writers);

  Core& core_;
  Lru<Ino, Count> counts_;
  std::set<Ino> running_, retrying_;
  ClassPlaces places_{2};
  Signal ended_;
};

}  // namespace chordfs::fs
