#pragma once
// The kernel writes a mapped page back as a whole, also the bytes that another host has changed since it was read. So
// the mount keeps a copy of what the kernel got, a twin as in TreadMarks, and writes only the difference.
//
// FUSE does not tell of mappings, so each page of a file that is open for writing gets a twin. The oldest twins are
// evicted, and their pages are written whole. That is harmless within an exclusive lock. The twins of pages in which
// such a lock ends are pinned, and are handed to the next worker.
//
// A twin must follow every change of its page other than through a mapping, or a store of the old value would be lost.
//
// Owner: Operations. Thread: the Runtime's. Limits: `bytes_max`, and two pinned pages for each lock.

#include <boost/intrusive/list.hpp>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "fuse/fs/calls.h"
#include "fuse/fs/handoff/memos.h"

namespace chordfs::mount {

/// Fewer unchanged bytes between two changed ones are written too, unless a lock ends there. Otherwise an array of
/// numbers would get an extent for each element.
inline constexpr std::uint64_t kUnchangedRunMin = 1024;

class PageTwins {
 public:
  using Range = RangeSet::Range;

  /// Takes the pinned twins of an earlier worker from `memos`.
  PageTwins(fs::Memos& memos, std::size_t bytes_max);

  /// The kernel fills these pages with the bytes, and their rest with zeros.
  void filled(Ino ino, Range pages, std::string_view bytes, std::uint64_t generation);
  /// The kernel's pages have these bytes, and the file gets them too.
  void written(Ino ino, std::uint64_t offset, std::string_view bytes);
  void zeroed(Ino ino, Range range);
  PageChanges changes_in(Ino ino, std::uint64_t offset, std::string_view pages) const;

  /// Notes a lock or an unlock. Returns false if a page that is pinned for it has no twin, and so has to be dropped.
  bool locked(Ino ino, Handle handle, const wire::FileLock& lock, std::uint64_t file_size);
  void unlocked_all(Ino ino, std::uint64_t owner);
  /// The locks of an open file description end with its handle.
  void released(Ino ino, Handle handle);
  /// The file has no writable handle any more.
  void forget(Ino ino);

 private:
  using Key = std::pair<Ino, std::uint64_t>;
  /// A twin is in `unpinned_` unless it is pinned.
  struct Twin : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
    Key key;
    std::string bytes;  ///< This is empty for a page of zeros.
    std::uint64_t generation = 0;
    std::size_t cost = 0;
    fs::Memo memo;
  };
  struct LockEnd {
    bool begins = false;
    fs::Memo memo;
  };
  struct Owner {
    Handle handle = 0;
    std::map<std::uint64_t, LockEnd> ends;
  };

  std::uint64_t page_of(std::uint64_t offset) const { return offset / zeros_.size() * zeros_.size(); }
  bool has_lock_end(Ino ino, Range offsets) const;
  bool is_pinned(Key page) const { return has_lock_end(page.first, {page.second + 1, page.second + zeros_.size()}); }
  void set_locked(Key owner, Range range, bool is_locked);
  /// Call this after a change of the twin, or of the lock ends in its page.
  void update(Key page);
  void evict();

  fs::Memos& memos_;
  const std::size_t bytes_max_;
  const std::string zeros_;  ///< This has the size of a page.
  boost::intrusive::list<Twin, boost::intrusive::constant_time_size<false>> unpinned_;  ///< The oldest is first.
  std::size_t unpinned_bytes_ = 0;
  std::map<Key, Twin> twins_;
  std::map<Key, Owner> owners_;
  std::multiset<Key> lock_ends_;
};

}  // namespace chordfs::mount
