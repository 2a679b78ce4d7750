#pragma once
// LinkCheck checks what no arc can check alone: that both ends of each link exist, and that no directory lies below
// itself. Two arcs are never read at one moment. So a mismatch counts only if repeated reads find it unchanged and no
// transaction holds either end: then it existed at one moment (a double collect, as in Afek et al. 1993).
//
// Owner: scan_records(). Thread: the Runtime's. Errors: those of ends_check(). Links of arcs that ArcQueries has given
// up are skipped.

#include <optional>
#include <utility>
#include <vector>

#include "proto/fsck/arc_queries.h"
#include "proto/fsck/ring_check.h"

namespace chordfs::fsck {

class LinkCheck {
 public:
  /// `back_references` is as in wire::CheckRecords.
  LinkCheck(ArcQueries& arcs, bool back_references, Report& report)
      : arcs_(arcs), back_references_(back_references), report_(report) {}

  /// Checks the links that the page leaves open, and notes its directories.
  awaitable<Result<void>> check(const wire::CheckPage& page);
  /// Call this after the last page of all arcs.
  awaitable<Result<void>> find_loops();
  /// So many links kept changing or stayed locked, and were not judged.
  std::uint64_t changing() const { return changing_; }

 private:
  using Links = std::vector<wire::CheckLink>;
  using Ends = std::vector<std::optional<wire::CheckLinkEnd>>;
  enum class Side { inode, entry };

  awaitable<Result<Ends>> ask(Side side, const Links& links, std::vector<ArcNumber> arcs);
  awaitable<Result<Ends>> inode_ends(const Links& links);
  awaitable<Result<Ends>> entry_ends(const Links& links);
  awaitable<Result<void>> confirm(Links suspects);
  awaitable<Result<void>> confirm_loop(std::vector<std::uint64_t> loop);
  /// Returns what is wrong with a link whose ends are these, or nothing.
  std::optional<Finding> mismatch(const wire::CheckLink& link, const wire::CheckLinkEnd& inode,
                                  const wire::CheckLinkEnd& entry) const;

  ArcQueries& arcs_;
  const bool back_references_;
  Report& report_;
  std::vector<std::pair<std::uint64_t, std::uint64_t>> parents_;  ///< Each directory and its parent.
  std::uint64_t changing_ = 0;
};

}  // namespace chordfs::fsck
