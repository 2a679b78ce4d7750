#pragma once
// Reader: bytes of files, from what this mount has not sent yet, from the inode's record and from blocks. Maps are kept
// until something else than a commit of this mount changes the inode; blocks as long as there is room.
// Owner: FileSystem. Thread: the Runtime's.
// Errors: no_block in spite of a fresh map, corrupt and unavailable become io_error naming the block.
// Limits: CacheSizes::fetch_bytes are on their way for all reads together, and as many for reading ahead.

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/cache/active_streams.h"
#include "fuse/fs/cache/block_cache.h"
#include "fuse/fs/core/core.h"
#include "fuse/fs/core/inode/open_file.h"
#include "fuse/fs/data/defragmenter.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

inline constexpr int kReadAttemptsMax = 3;
/// A block of this size or less is always fetched whole.
TUNABLE(std::uint64_t, kSmallBlockBytes, 128U << 10, 1024);

class Reader {
 public:
  Reader(Core& core, Defragmenter& defragmenter) : core_(core), defragmenter_(defragmenter) {}

  awaitable<Result<Bytes>> read(std::shared_ptr<OpenFile> file, std::uint64_t offset, std::size_t size, Destination to);
  /// Fetches the range into the cache in the background. Returns false if it is there or on its way already.
  bool prefetch(const BlockRange& range);
  bool is_expected(const BlockRange& range) const { return cache_.expected(range) || queued_.contains(key_of(range)); }
  void note_closed(Handle handle) { streams_.end(handle); }

 private:
  struct Range {
    std::uint64_t from = 0, to = 0;
    bool whole_blocks = false;
    /// Read in order, from a file that does not fit into the cache: its start would be gone before it is read again.
    bool once = false;
    std::uint64_t whole_bytes_max = kBlockBytesMax;  ///< Of a larger block only the wanted part is fetched.
    bool is_rest = false;                            ///< It follows a piece of the map that the same read has used.
    bool is_direct = false;                          ///< The page cache will not keep these bytes.
    bool is_large = false;  ///< A few small reads in order are not worth hundreds of requests for fragments.

    Range with_bounds(std::uint64_t begin, std::uint64_t end) const {
      return {begin, end, whole_blocks, once, whole_bytes_max, false, is_direct, is_large};
    }
  };
  /// A part of a block that is a part of the file.
  struct Fetch {
    std::uint64_t offset = 0;  ///< In the file.
    std::uint32_t length = 0;
    wire::Extent extent;
    bool whole = false;
    bool once = false;
    bool is_direct = false;
    bool is_rounded = false;  ///< A small read of a stream, whose next reads are served from the same request.
    std::uint64_t end() const { return offset + length; }
  };
  struct Job;
  class Share;

  awaitable<Result<Bytes>> read_committed(std::shared_ptr<InodeState> inode, Range range);
  awaitable<Result<Bytes>> retry_until_timeout(std::shared_ptr<InodeState> inode, Range range, Time since, Error error);
  awaitable<Result<Bytes>> read_with_map(std::shared_ptr<InodeState> inode, Range range);
  /// These two return a piece of the map that covers the start of the range.
  awaitable<Result<std::shared_ptr<const MapPiece>>> map_piece(std::shared_ptr<InodeState> inode, Range range);
  awaitable<Result<std::shared_ptr<const MapPiece>>> ask_for_piece(std::shared_ptr<InodeState> inode, Range range);
  static void add_fetches(const MapPiece& piece, Range range, std::vector<Fetch>& fetches);

  awaitable<Result<Bytes>> fetch(Fetch what);
  awaitable<Result<Bytes>> fetch_all(std::vector<Fetch> fetches, std::shared_ptr<Job> job);
  awaitable<Semaphore::Hold> acquire(std::map<ClassNumber, Semaphore>& limits, const BlockRange& range) const;
  awaitable<void> fetch_share(Share share, Fetch what);

  awaitable<void> read_ahead(std::shared_ptr<InodeState> inode, Range range);
  awaitable<void> fetch_ahead(BlockRange range);

  Core& core_;
  Defragmenter& defragmenter_;
  BlockCache& cache_ = core_.blocks;
  /// Each storage class has its own limits, because one whose disks are down must not hold up the others.
  std::map<ClassNumber, Semaphore> fetching_, fetching_ahead_;
  /// The read-ahead of the ranges with these keys waits for its turn. A read that comes first cancels it.
  std::set<std::string> queued_;
  ActiveStreams streams_;
};

}  // namespace chordfs::fs
