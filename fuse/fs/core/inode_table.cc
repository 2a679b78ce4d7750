#include "fuse/fs/core/inode_table.h"

#include <utility>

namespace chordfs::fs {

std::shared_ptr<InodeState> InodeTable::find(Ino ino) const {
  const auto found = inodes_.find(ino);
  return found == inodes_.end() ? nullptr : found->second;
}

std::shared_ptr<InodeState> InodeTable::insert(Ino ino, bool read_only) {
  auto state = inodes_[ino] = make_unlisted(ino);
  state->read_only = read_only;
  if (const auto* version = closed_versions_.find(ino)) state->pages = KernelPages(*version);
  return state;
}

void InodeTable::erase(const InodeState& inode) {
  const auto ino = inode.ino;
  if (inode.pages.version() > 0)
    closed_versions_.put(ino, inode.pages.version());
  else
    closed_versions_.erase(ino);
  inodes_.erase(ino);
}

void InodeTable::discard_pages(Ino ino) {
  closed_versions_.erase(ino);
  const auto inode = find(ino);
  if (!inode) return;
  inode->pages.are_wrong();
  invalidate_(ino);
}

void InodeTable::forget_version(Ino ino) {
  if (const auto inode = find(ino)) inode->forget_version();
  discard_pages(ino);
}

void InodeTable::connect_kernel(std::function<void(Ino)> invalidate, std::function<awaitable<void>(Ino)> drop) {
  invalidate_ = std::move(invalidate);
  drop_ = std::move(drop);
  for (const auto& [ino, inode] : inodes_) invalidate_(ino);
}

void InodeTable::note_own_change(const wire::Attr& attr) {
  if (const auto state = find(attr.ino())) {
    state->pages.changed_here(attr.version());
  } else if (auto* version = closed_versions_.find(attr.ino())) {
    KernelPages pages(*version);
    pages.changed_here(attr.version());
    *version = pages.version();
  }
}

}  // namespace chordfs::fs
