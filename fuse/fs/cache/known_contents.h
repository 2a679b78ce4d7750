#pragma once
// KnownContents: what this mount knows of one file's contents at the present version: where they are, as far as that
// was asked for, which extended attributes the file lacks, and that no node answered a moment ago. The
// questions themselves are Reader's. Owner: InodeState. Thread: the Runtime's. The memory of the pieces is
// Core's, which may let go of them at any time.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "proto/base/result.h"
#include "proto/base/task.h"
#include "proto/base/tunable.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

/// Extents are asked for, and remembered, in pieces of at most this many bytes of the file.
TUNABLE(std::uint64_t, kMapPieceBytes, std::uint64_t{64} << 20, 16384);
/// A random read asks for at most so many extents. A file counts as fragmented once a piece has had as many.
TUNABLE(std::uint32_t, kShortPieceExtents, 256, 2);
/// After a failed read the kernel asks again at once, page by page. For so long all these questions get the first
/// error: otherwise one read of a program would wait for several deadlines.
inline constexpr Duration kUnansweredFor = 200ms;

/// Where the contents are.
enum class Layout { unknown, in_record, in_blocks };

/// A part of a file's map, or its contents, at one version.
struct MapPiece {
  std::uint64_t from = 0, to = kMapPieceBytes;  ///< The piece covers these bytes of the file.
  bool is_short = false;                        ///< It covers less than a sequential read wants.
  std::uint64_t size = 0;                       ///< Of the whole file.
  std::shared_ptr<const std::string> record;    ///< in_record: the contents from byte 0; then there are no extents.
  std::vector<wire::Extent> extents;            ///< By offset, not overlapping.
  std::map<std::string, std::uint64_t> used;    ///< How many bytes of each block the extents name.
  std::size_t loose = 0;                        ///< Bytes that the extents have themselves.
  /// A sequential reader has fetched these blocks whole, for the short extent at this offset.
  mutable std::map<std::string, std::uint64_t> fetched_for;

  /// Returns the extents that have any of the bytes [begin, end).
  std::span<const wire::Extent> overlapping(std::uint64_t begin, std::uint64_t end) const;
};

/// Adds what an answer (to ReadMap, or to GetInode with the contents along) tells of the map.
void add_to(MapPiece& piece, wire::QueryAnswer answer);

/// Lays an extent over the part of the piece that it overlaps.
void patch(MapPiece& piece, const wire::Extent& extent);

class KnownContents {
 public:
  // ---- Where they are ----

  Layout layout() const { return layout_; }
  using Pieces = std::map<std::uint64_t, std::weak_ptr<MapPiece>>;

  /// Returns the piece that covers the offset, or null if it has to be asked for. `size` is that of the file.
  std::shared_ptr<const MapPiece> piece(std::uint64_t offset, std::uint64_t size) const;
  struct Gap {
    std::uint64_t from = 0, to = 0;
    std::uint32_t extents_max = 0;
  };
  /// Returns what a sequential read should ask for.
  Gap gap_from(std::uint64_t offset) const;
  /// Returns what a random read of `length` bytes should ask for. It overlaps no known piece.
  Gap gap_around(std::uint64_t offset, std::uint64_t length) const;
  /// The piece replaces those that it overlaps.
  void remember(const std::shared_ptr<MapPiece>& piece);

  /// A commit of this mount takes the pieces out before the new version would drop them, and puts them back afterwards.
  Pieces take_pieces() { return std::exchange(pieces_, {}); }
  /// Returns the pieces that the commit's extents have changed. `size` is the file's new size, if it has another.
  std::set<std::shared_ptr<MapPiece>> put_back(Pieces pieces, const wire::Commit& commit,
                                               std::optional<std::uint64_t> size);
  /// The file has another version, with so many bytes allocated.
  void changed(std::uint64_t allocated);
  /// Another mount has changed the open file, and is likely to outdate its map again.
  void changed_elsewhere() { is_volatile_ = true; }
  /// The map is not what it was; the layout may still be.
  void forget_map();
  /// A commit was done or refused, and that tells where the contents are; `unknown`: only that they are not where they
  /// seemed to be.
  void are(Layout layout);
  /// Random reads of such a file each need a short piece of their own.
  bool is_fragmented() const { return is_fragmented_; }
  /// Other questions about the map go one at a time, because each is likely to answer the next.
  awaitable<Semaphore::Hold> turn_to_ask() { return asking_.acquire(); }

  // ---- Reads that no node answered ----

  void read_failed(const Error& error, Time now, std::uint64_t from = 0, std::uint64_t to = 0);
  /// Returns the error of a read of this offset that has just timed out, or null.
  const Error* unanswered(Time now, std::uint64_t offset) const;
  /// Returns the error of any read that has timed out after that time, or null.
  const Error* unanswered_after(Time time) const;

  // ---- Extended attributes that the file does not have ----

  bool lacks_xattr(const std::string& name) const { return absent_xattrs_.contains(name); }
  void note_absent_xattr(std::string name) { absent_xattrs_.insert(std::move(name)); }
  void forget_xattrs() { absent_xattrs_.clear(); }

 private:
  Layout layout_ = Layout::unknown;
  std::shared_ptr<const std::string> record_;  ///< Null: not known.
  Pieces pieces_;                              ///< Core keeps them, while there is room.
  std::size_t sweep_at_ = 0;                   ///< At so many pieces, those are removed that Core has let go of.
  bool is_fragmented_ = false, is_volatile_ = false;
  Semaphore asking_{1};
  struct FailedRead {
    Time at;
    std::uint64_t from, to;
  };
  std::vector<FailedRead> failed_reads_;
  Error unanswered_{};  ///< The error of the last of them.
  std::set<std::string> absent_xattrs_;
};

}  // namespace chordfs::fs
