#pragma once
// These functions read directories and extent maps with the queries that every version knows. Thread: the Runtime's.

#include <functional>
#include <string>

#include "proto/fsck/arc_queries.h"
#include "proto/fsck/finding.h"

namespace chordfs::fsck {

struct DirectoryPage {
  const std::string& path;  ///< That of the root is empty.
  const google::protobuf::RepeatedPtrField<wire::DirEntry>& entries;
};
/// Visits all live directories. The arc of one that cannot be read is given up.
/// Errors: those of ends_check() and of `visit`.
awaitable<Result<void>> walk_tree(ArcQueries& arcs, std::function<awaitable<Result<void>>(const DirectoryPage&)> visit);

using Extents = google::protobuf::RepeatedPtrField<wire::Extent>;
struct MapRange {
  std::uint64_t ino = 0, from = 0, to = 0;
  std::uint64_t cut = 0;  ///< That of a snapshot, or 0.
};
/// Errors: those of the arc and of `visit`.
awaitable<Result<void>> for_each_map_page(ArcQueries& arcs, MapRange range,
                                          std::function<awaitable<Result<void>>(const Extents&)> visit);
/// Returns true if the block's file names it, at this place if one is given: at a snapshot's cut, or now if that is 0.
awaitable<Result<bool>> is_in_map(ArcQueries& arcs, std::string block, std::optional<BlockUse> use, std::uint64_t cut);

}  // namespace chordfs::fsck
