#include "fuse/fs/core/attribute_cache.h"

#include <algorithm>
#include <utility>

namespace chordfs::fs {

void AttributeCache::update(const wire::Attr& attr) {
  // The attributes tell only that there is a default access control list. Namespace::traits() asks for the list itself
  // when something is made in the directory.
  if (attr.default_acl())
    directories_.erase(attr.ino());
  else if (attr.type() == wire::FILE_DIRECTORY)
    directories_.put(attr.ino(), {attr.mode(), attr.gid(), {}, attr.flags(), class_of(attr)});
  has_seen_classes_ = has_seen_classes_ || class_of(attr) != kDefaultClass;
  if (attr.acl())
    no_acls_.erase(attr.ino());
  else
    no_acls_.put(attr.ino(), client_.runtime().now());
  if (auto state = inodes_.find(attr.ino())) state->saw(attr);
}

bool AttributeCache::has_no_acl(Ino ino) {
  auto* seen = no_acls_.find(ino);
  return seen && client_.runtime().now() - *seen < kNoAclFor;
}

void AttributeCache::note_change(const wire::Attr& attr) {
  if (auto state = inodes_.find(attr.ino())) state->saw(attr, true);
  update(attr);
  inodes_.note_own_change(attr);
}

void AttributeCache::note_change(const wire::Answer& answer) {
  for (const auto& attr : answer.attrs()) note_change(attr);
}

wire::Attr AttributeCache::with_dirty_data(const wire::Attr& attr) {
  auto state = inodes_.find(attr.ino());
  // A commit may have ended while `attr` was on its way. Its data is neither dirty any more nor in `attr`.
  auto shown = state ? state->writing.shown(state->attr.version() > attr.version() ? state->attr : attr) : attr;
  if (const auto* read = accessed_.find(attr.ino()); read && *read > shown.ctime())
    shown.set_atime(std::max(shown.atime(), *read));
  partition_times_.apply_to(shown);
  return shown;
}

void AttributeCache::note_entries(Ino dir, const wire::QueryAnswer& answer) {
  // The kernel drops the directory's attributes with its pages.
  if (partition_times_.note_change(dir, answer.partition_changed())) inodes_.invalidate_pages(dir);
}

bool AttributeCache::predates_close(const wire::Attr& attr, std::uint64_t closes) {
  const auto* close = closed_.find(attr.ino());
  return close != nullptr && close->number > closes && close->version > attr.version();
}

bool AttributeCache::predates_close(const wire::QueryAnswer& answer, std::uint64_t closes) {
  const auto is_old = [&](const wire::Attr& attr) { return predates_close(attr, closes); };
  return closes != closes_ && (is_old(answer.attr()) || is_old(answer.inode().attr()) ||
                               std::ranges::any_of(answer.entries(), is_old, &wire::DirEntry::attr));
}

void AttributeCache::note_commit(InodeState& inode, const wire::Commit& commit, const wire::Answer& answer) {
  const auto attr = std::ranges::find(answer.attrs(), inode.ino, &wire::Attr::ino);
  const bool is_next = attr != answer.attrs().end() && attr->version() == inode.attr.version() + 1;
  const auto size_before = inode.attr.size();
  auto pieces = is_next && !commit.has_append_at() ? inode.contents.take_pieces() : KnownContents::Pieces();
  note_change(answer);
  inode.contents.are(Layout::in_blocks);
  if (pieces.empty() || inode.attr.version() != attr->version()) return;
  const auto size = attr->size() == size_before ? std::nullopt : std::optional(attr->size());
  const auto changed = inode.contents.put_back(std::move(pieces), commit, size);
  // The order of addresses would make the cache differ between two runs of the simulator.
  std::vector in_order(changed.begin(), changed.end());
  std::ranges::sort(in_order, {}, &MapPiece::from);
  for (auto& piece : in_order) keep(inode.ino, std::move(piece));
}

void AttributeCache::cache_map_piece(InodeState& inode, std::shared_ptr<MapPiece> piece) {
  inode.contents.remember(piece);
  if (!piece->record) keep(inode.ino, std::move(piece));
}

void AttributeCache::keep(Ino ino, std::shared_ptr<const MapPiece> piece) {
  const auto cost = kPieceCost + piece->extents.size() * kExtentCost + piece->loose;
  const std::pair key(ino, piece->from);
  maps_.put(key, std::move(piece), cost);
}

}  // namespace chordfs::fs
