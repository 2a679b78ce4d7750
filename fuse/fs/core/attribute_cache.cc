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
    directories_.put(attr.ino(), {attr.mode(), attr.gid(), {}, attr.flags()});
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
  update(attr);
  inodes_.note_own_change(attr);
}

void AttributeCache::note_change(const wire::Answer& answer) {
  for (const auto& attr : answer.attrs()) note_change(attr);
}

wire::Attr AttributeCache::with_dirty_data(const wire::Attr& attr) {
  auto state = inodes_.find(attr.ino());
  auto shown = state ? state->writing.shown(attr) : attr;
  if (const auto* read = accessed_.find(attr.ino()); read && *read > shown.ctime())
    shown.set_atime(std::max(shown.atime(), *read));
  return shown;
}

void AttributeCache::cache_map_piece(InodeState& inode, std::uint64_t index, std::shared_ptr<const MapPiece> piece) {
  inode.contents.remember(index, piece);
  if (piece->record) return;
  const auto cost = kPieceCost + piece->extents.size() * kExtentCost + piece->loose;
  maps_.put({inode.ino, index}, std::move(piece), cost);
}

}  // namespace chordfs::fs
