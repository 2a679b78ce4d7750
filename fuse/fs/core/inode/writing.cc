#include "fuse/fs/core/inode/writing.h"

#include <algorithm>
#include <utility>

#include "proto/wire/posix/ctime.h"

namespace chordfs::fs {

void Writing::begin_change(Time now) {
  ++last_change_;
  if (!unsent_.empty()) return;
  since_ = now;
  refused_at_ = 0;
  first_unsent_ = last_change_;
}

void Writing::write(std::uint64_t offset, std::string_view bytes, Moment at, Bytes lent) {
  begin_change(at.now);
  written_at_ = changed_at_ = at.wall;
  unsent_.write(offset, bytes, std::move(lent));
}

void Writing::set(const wire::SetAttr& attributes, Moment at) {
  begin_change(at.now);
  if (attributes.has_mtime()) written_at_ = attributes.mtime();
  changed_at_ = at.wall;
  unsent_.set(attributes);
}

void Writing::clear() {
  unsent_.clear();
  dropped_ = last_change_;
}

void Writing::begin_flush() {
  unsent_.begin_flush();
  flushing_ = last_change_;
}

void Writing::committed(const std::vector<Unsent::Piece>& pieces, const std::optional<wire::SetAttr>& attributes,
                        Time now) {
  unsent_.forget(pieces);
  if (attributes) unsent_.forget(*attributes);
  since_ = now;
}

wire::Attr Writing::shown(wire::Attr seen) const {
  if (!unsent_.empty()) seen.set_ctime(ctime_after(seen.ctime(), changed_at_));
  if (unsent_.bytes() > 0) {
    seen.set_size(std::max(seen.size(), unsent_.end()));
    seen.set_mtime(written_at_);
    // Programs take a file without allocated bytes for one hole, and do not read it.
    const auto more = std::min(unsent_.bytes(), seen.size() - std::min(seen.size(), seen.allocated()));
    seen.set_allocated(seen.allocated() + more);
    seen.set_unwritten(seen.unwritten() - std::min(seen.unwritten(), more));
  }
  if (const auto& set = unsent_.attributes()) {
    if (set->has_mode()) seen.set_mode(set->mode());
    if (set->has_uid()) seen.set_uid(set->uid());
    if (set->has_gid()) seen.set_gid(set->gid());
    if (set->has_atime()) seen.set_atime(set->atime());
    if (set->has_mtime()) seen.set_mtime(set->mtime());
  }
  return seen;
}

std::int64_t Writing::grown() {
  const auto bytes = static_cast<std::int64_t>(unsent_.bytes()) + (unsent_.attributes() ? 1 : 0);
  return bytes - std::exchange(counted_, bytes);
}

}  // namespace chordfs::fs
