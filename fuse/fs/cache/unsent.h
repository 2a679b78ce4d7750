#pragma once
// Unsent: what was written to one file, or set of its attributes, and is not committed yet. Bytes have two layers:
// dirty bytes, still open to change, and below them sealed bytes, which belong to a block that is being stored. Where
// both have a byte, the dirty one counts. Pure: no I/O, no clock. Owner: InodeState. Thread: the Runtime's. Limits: a
// dirty piece is cut off as a block at block_bytes(), all of them together at kBlockBytesMax; how much there may be
// altogether is the business of WriteBehind.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/fs/cache/rope.h"
#include "proto/base/bytes.h"
#include "proto/base/range_set.h"
#include "proto/base/result.h"
#include "proto/base/tunable.h"
#include "proto/wire/limits.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

/// Sequential data becomes blocks of this size.
TUNABLE(std::size_t, kWriteBlockBytes, 1U << 20, 4096);
/// A stream of more than kLongStreamBytes goes on in larger blocks, because each block costs each of its holders a
/// file, an index entry and three syncs. Still larger ones would leave too few in the read-ahead window.
TUNABLE(std::size_t, kStreamBlockBytes, 2U << 20, 8192);
TUNABLE(std::size_t, kLongStreamBytes, 16U << 20, 16384);
/// Under an erasure code these costs are paid for each fragment, and one block is read with several requests at once.
TUNABLE(std::size_t, kCodedStreamBlockBytes, kBlockBytesMax, 16384);
/// Scattered writes, however small, become a block at this number.
TUNABLE(std::size_t, kDirtyPiecesMax, 4096, 4);

/// Bytes that do not change any more, and the block that they are to become.
struct Upload {
  using Blocks = std::vector<std::string>;
  enum class State { kept, storing, stored };

  ~Upload() {
    // A put that has failed may have left a replica as well.
    if (!block.empty() && !sent && unnamed) unnamed->push_back(std::move(block));
  }

  std::uint64_t number = 0;  ///< In the order of sealing.
  std::string block;         ///< Empty until it is known that a block is needed, and which one.
  Rope contents;
  KnownCrc crc;  ///< It is known, and the contents are in one piece, before the block is sent or named.
  State state = State::kept;
  std::optional<Error> error;        ///< Why the last attempt to store it failed.
  bool sent = false;                 ///< A commit named the block, or may have.
  bool named = false;                ///< A commit has named the block, so an overwrite of those extents deletes it.
  bool is_pending = false;           ///< A commit names the block already, and does without it if it cannot be stored.
  std::shared_ptr<const void> hold;  ///< Keeps the block from garbage collection (Client::hold_blocks).
  std::shared_ptr<Blocks> unnamed;   ///< Where the block is noted if no commit ever names it.
};

class Unsent {
 public:
  /// File bytes [offset, offset + length) are bytes [block_offset, …) of the upload.
  struct Piece {
    std::uint64_t offset = 0;
    std::uint64_t length = 0;
    std::shared_ptr<Upload> upload;
    std::uint32_t block_offset = 0;
    Bytes bytes() const { return upload->contents.slice(block_offset, length); }
    std::uint64_t end() const { return offset + length; }
  };
  /// Bytes that stand at `offset`, to be laid over older ones.
  struct Patch {
    std::uint64_t offset = 0;
    Bytes bytes;
  };

  bool empty() const { return bytes() == 0 && !attributes_; }
  std::uint64_t bytes() const { return dirty_bytes_ + sealed_bytes_; }
  /// Returns true if no byte lies before this offset.
  bool begins_at_or_after(std::uint64_t offset) const {
    return (dirty_.empty() || dirty_.begin()->first >= offset) && (sealed_.empty() || sealed_.begin()->first >= offset);
  }
  /// One past the last byte; 0 if there is none.
  std::uint64_t end() const;

  /// At most kWriteBlockBytes, not empty. If `lent` has the same bytes, a long stream keeps it instead of a copy.
  void write(std::uint64_t offset, std::string_view bytes, Bytes lent = {});
  void set_stream_block_bytes(std::size_t bytes) { stream_block_bytes_ = bytes; }
  std::size_t last_write_bytes() const { return last_write_bytes_; }
  /// After a contended commit, scattered and small writes form smaller blocks for a while, so that a recall finds
  /// little left to store.
  void note_contention(bool is_contended);
  /// Seals what has become large enough for a block; returns the new uploads.
  std::vector<std::shared_ptr<Upload>> seal_full();
  /// Seals everything: after this, all there is has a number up to the one returned.
  std::uint64_t seal_all();
  /// Seals everything, and makes it the subject of was_superseded().
  void begin_flush();
  /// Returns true if later writes have replaced bytes of the flush, and neither version is committed yet.
  bool was_superseded() const { return !superseded_.empty(); }

  /// Sealed pieces with numbers up to `number_max`, by offset, not overlapping.
  std::vector<Piece> sealed(std::uint64_t number_max) const;
  /// These were committed: what is left of them goes. What was written over them since then stays.
  void forget(const std::vector<Piece>& pieces);
  /// Replaces the chosen uploads by new ones without a block, so that their bytes are stored under another identifier.
  /// No commit of these pieces may be in flight.
  void upload_again(const std::function<bool(const Upload&)>& is_chosen);

  /// Owner, mode and times: on top of what was set before. A later write has its own mtime.
  void set(const wire::SetAttr& attributes);
  const std::optional<wire::SetAttr>& attributes() const { return attributes_; }
  /// These were committed; what was set since then stays.
  void forget(const wire::SetAttr& committed);

  /// Nothing at or beyond `size` is left.
  void truncate(std::uint64_t size);
  void clear();

  /// A program has been told that all that is here is written.
  void acknowledged();
  /// Something is unsent that a program was told is written.
  bool owes() const;
  /// The same, without counting these pieces: sealed(), or the first of them.
  bool owes_beside(const std::vector<Piece>& pieces) const;

  /// Returns true if these pieces, from sealed(), have all the bytes.
  bool has_only(const std::vector<Piece>& pieces) const {
    std::uint64_t sum = 0;
    for (const auto& piece : pieces) sum += piece.length;
    return dirty_.empty() && sum == sealed_bytes_;
  }

  /// What stands in [from, to), oldest first, cut to the range.
  std::vector<Patch> patches(std::uint64_t from, std::uint64_t to) const;
  bool covers(std::uint64_t from, std::uint64_t to) const;

  void check_invariants() const;

 private:
  using Dirty = std::map<std::uint64_t, Rope>;
  using Sealed = std::map<std::uint64_t, Piece>;

  std::size_t block_bytes() const;
  /// A write is never split, so a piece is also full if another write like the last would not fit into its block.
  bool is_full(const Rope& piece) const {
    return piece.size() >= block_bytes() || piece.size() + last_write_bytes_ > kBlockBytesMax;
  }
  bool overwrite_in_place(std::uint64_t offset, std::string_view bytes);
  void cut_dirty(std::uint64_t from, std::uint64_t to);
  void append_or_add(std::uint64_t offset, std::string_view bytes, Bytes lent);
  std::shared_ptr<Upload> seal(Dirty::iterator first, Dirty::iterator last);
  std::vector<std::shared_ptr<Upload>> seal_in_groups();
  void cut_sealed(std::uint64_t from, std::uint64_t to);
  void add_sealed(Piece piece);
  bool is_owed(const Piece& piece) const;
  /// Nothing is owed any more for this range in place of uploads up to this number.
  void settle_replaced(RangeSet::Range range, std::uint64_t number_max);

  Dirty dirty_;    ///< By offset; never empty, never overlapping.
  Sealed sealed_;  ///< By offset; never overlapping.
  std::uint64_t dirty_bytes_ = 0;
  std::uint64_t sealed_bytes_ = 0;
  /// The last writes have followed one another for so many bytes, up to this offset.
  std::uint64_t stream_bytes_ = 0, stream_end_ = 0;
  std::size_t stream_block_bytes_ = kStreamBlockBytes, last_write_bytes_ = 0;
  bool full_ = false;        ///< Some dirty piece is full.
  int seals_early_for_ = 0;  ///< This is a number of commits.
  std::uint64_t last_number_ = 0;
  std::uint64_t flushed_ = 0;  ///< The last flush is about the uploads up to this number.
  RangeSet superseded_;
  std::uint64_t owed_ = 0;   ///< Sealed bytes up to this number were acknowledged,
  bool dirty_owed_ = false;  ///< and some of the dirty ones.
  /// Acknowledged bytes that later writes have replaced, by the number of their upload. The replacement is owed in
  /// their place, but only until either is committed.
  std::map<std::uint64_t, RangeSet> replaced_;
  std::optional<wire::SetAttr> attributes_;
};

}  // namespace chordfs::fs
