#pragma once
// The InodeTable holds the inodes that are open on this mount, and reaches the kernel's page cache for them.
// Owner: Core. Thread: the Runtime's.

#include <functional>
#include <map>
#include <memory>

#include "fuse/fs/core/inode/inode_state.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

class InodeTable {
 public:
  using Inodes = std::map<Ino, std::shared_ptr<InodeState>>;

  /// The table remembers for `closed_max` closed files which version the kernel has cached.
  explicit InodeTable(std::size_t closed_max) : closed_max_(closed_max), closed_versions_(closed_max) {}

  /// Returns null if the inode is not open.
  std::shared_ptr<InodeState> find(Ino ino) const;
  bool contains(Ino ino) const { return inodes_.contains(ino); }
  const Inodes& all() const { return inodes_; }
  std::shared_ptr<InodeState> insert(Ino ino, bool read_only);
  void erase(const InodeState& inode);
  /// Returns a state for an inode that has no handle, but whose locks must still be released.
  std::shared_ptr<InodeState> make_unlisted(Ino ino) { return std::make_shared<InodeState>(ino, lock_owners_); }
  /// Returns true if any program may hold a file lock through this mount.
  bool has_locks() const { return lock_owners_ > 0; }

  /// Connects the kernel's page cache. Pages of files that are open already are invalidated.
  void connect_kernel(std::function<void(Ino)> invalidate, std::function<awaitable<void>(Ino)> drop);
  /// Returns false in tools and in the simulator, which have no page cache.
  bool has_kernel() const { return static_cast<bool>(drop_); }
  /// Starts to drop the file's cached pages, and returns at once.
  void invalidate_pages(Ino ino) const { invalidate_(ino); }
  /// Returns when the kernel has written back and dropped the file's pages. It needs has_kernel().
  awaitable<void> drop_pages(Ino ino) const { return drop_(ino); }
  /// The kernel's pages of this open or closed file may show bytes that the ring will never have.
  void discard_pages(Ino ino);
  /// Does the same, and forgets the inode's version, which the arc may give to other contents.
  void forget_version(Ino ino);
  /// A change by this mount went through the kernel, so pages that were current stay current.
  void note_own_change(const wire::Attr& attr);
  /// The kernel will drop its pages of each closed file at the next open.
  void forget_closed_versions() { closed_versions_ = Lru<Ino, std::uint64_t>(closed_max_); }

 private:
  std::size_t lock_owners_ = 0;
  Inodes inodes_;
  std::size_t closed_max_;
  Lru<Ino, std::uint64_t> closed_versions_;
  std::function<void(Ino)> invalidate_ = [](Ino) {};
  std::function<awaitable<void>(Ino)> drop_;
};

}  // namespace chordfs::fs
