#pragma once
// A MapCursor reads the extents of a file in a TreeView from the front to the back, a page at a time.
// Thread: the Runtime's. Errors: those of TreeView::ask_existing().

#include <cstdint>
#include <deque>

#include "proto/snapshots/tree_view.h"

namespace chordfs {

/// A hole is an extent with neither a block nor data.
inline bool is_hole(const wire::Extent& run) {
  return run.block().empty() && run.data().empty();
}
/// Returns the first bytes of the extent.
wire::Extent head_of(wire::Extent run, std::uint64_t length_max);
/// Blocks never change, so within a ring an equal block and offset mean equal bytes. Both runs begin at one offset of
/// their files, and `shorter` is not the longer one.
bool shares_bytes(const wire::Extent& run, const wire::Extent& shorter);

class MapCursor {
 public:
  /// With empty attributes it reads a file that is one hole.
  MapCursor(TreeView& view, const wire::Attr& file)
      : view_(view), ino_(file.ino()), size_(file.size()), is_at_end_(file.size() == 0) {}

  /// Returns the rest of the extent or hole at this offset, which must not be less than in the call before. The last
  /// hole ends at kFileBytesMax.
  awaitable<Result<wire::Extent>> at(std::uint64_t offset);

 private:
  awaitable<Result<void>> load(std::uint64_t offset);

  TreeView& view_;
  const std::uint64_t ino_, size_;
  std::deque<wire::Extent> page_;
  bool is_at_end_;
};

}  // namespace chordfs
