#pragma once
// KnownContents: what this mount knows of one file's contents at the present version: where they are, as far as that
// was asked for, which extended attributes the file lacks, and that no node answered a moment ago. The
// questions themselves are Reader's. Owner: InodeState. Thread: the Runtime's. Limits: kMapPiecesMax pieces; their
// memory is Core's, which may let go of them at any time.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "proto/base/result.h"
#include "proto/base/task.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

/// Extents are asked for, and remembered, in pieces of this many bytes of the file.
inline constexpr std::uint64_t kMapPieceBytes = std::uint64_t{64} << 20;
inline constexpr std::size_t kMapPiecesMax = 64;
/// After a failed read the kernel asks again at once, page by page. For so long all these questions get the first
/// error: otherwise one read of a program would wait for several deadlines.
inline constexpr Duration kUnansweredFor = 200ms;

/// Where the contents are.
enum class Layout { unknown, in_record, in_blocks };

/// A part of a file's map, or its contents, at one version.
struct MapPiece {
  std::uint64_t size = 0;                     ///< Of the whole file.
  std::shared_ptr<const std::string> record;  ///< in_record: the contents from byte 0; then there are no extents.
  std::vector<wire::Extent> extents;          ///< By offset, not overlapping.
  std::map<std::string, std::uint64_t> used;  ///< How many bytes of each block the extents name.
  std::size_t loose = 0;                      ///< Bytes that the extents have themselves.
};

/// Adds what an answer (to ReadMap, or to GetInode with the contents along) tells of the map.
void add_to(MapPiece& piece, wire::QueryAnswer answer);

class KnownContents {
 public:
  // ---- Where they are ----

  Layout layout() const { return layout_; }
  /// Null: it has to be asked for. `size`: of the file.
  std::shared_ptr<const MapPiece> piece(std::uint64_t index, std::uint64_t size) const;
  void remember(std::uint64_t index, std::shared_ptr<const MapPiece> piece);
  /// The file has another version, with so many bytes allocated.
  void changed(std::uint64_t allocated);
  /// The map is not what it was; the layout may still be.
  void forget_map();
  /// A commit was done or refused, and that tells where the contents are; `unknown`: only that they are not where they
  /// seemed to be.
  void are(Layout layout);
  /// One question about the map at a time.
  awaitable<Semaphore::Hold> turn_to_ask() { return asking_.acquire(); }

  // ---- Reads that no node answered ----

  void read_failed(const Error& error, Time now);
  /// Null: ask. Otherwise the last read had no answer, and another would have none either.
  const Error* unanswered(Time now) const;

  // ---- Extended attributes that the file does not have ----

  bool lacks_xattr(const std::string& name) const { return absent_xattrs_.contains(name); }
  void note_absent_xattr(std::string name) { absent_xattrs_.insert(std::move(name)); }
  void forget_xattrs() { absent_xattrs_.clear(); }

 private:
  Layout layout_ = Layout::unknown;
  std::shared_ptr<const std::string> record_;                      ///< Null: not known.
  std::map<std::uint64_t, std::weak_ptr<const MapPiece>> pieces_;  ///< Core keeps them, while there is room.
  Semaphore asking_{1};
  std::optional<Error> unanswered_;
  Time unanswered_at_{};
  std::set<std::string> absent_xattrs_;
};

}  // namespace chordfs::fs
