#pragma once
// DirectReads decides which files are read past the kernel's page cache.
//
// The kernel fills the rest of a page with zeros after a short reply to a read, and then cuts what it gives the program
// at the size that it has by then. It ignores the end that the reply shows if the inode's attributes have changed
// meanwhile (fuse_read_update_size). So a program that reads through the page cache may get zeros while the size keeps
// changing behind the kernel's back. With direct I/O it gets the reply as it is, but that can be chosen only at open.
//
// Owner: Operations. Thread: the Runtime's.

#include <sys/types.h>

#include <cstddef>

#include "fuse/fs/calls.h"
#include "proto/base/lru.h"
#include "proto/base/runtime.h"

namespace chordfs::mount {

/// A file counts as being changed for so long after a change.
inline constexpr Duration kChangingFor = 5s;
/// A file that has been appended to within this time may be a log that is still written and rotated.
inline constexpr Duration kLogInUseFor = 48h;

class DirectReads {
 public:
  explicit DirectReads(Runtime& runtime) : runtime_(runtime) {}

  /// The kernel keeps the size in step with local writes, but not with a truncation that crosses a read.
  void truncated(Ino ino) { changing_.put(ino, runtime_.now()); }
  void opened(const Opened& file);
  bool is_changing(Ino ino);
  /// Returns true if a handle that is opened only for reading is to use direct I/O.
  bool is_needed(const wire::Attr& attr, int flags);
  /// Before Linux 6.6 direct I/O rules out shared mappings. This returns true for a log that is opened by tail(1),
  /// which is known to make none.
  static bool is_follower(const wire::Attr& attr, pid_t thread);

 private:
  bool is_recent(const wire::Attr& attr, Duration within = kChangingFor) const;

  static constexpr std::size_t kFilesMax = 4096;

  Runtime& runtime_;
  Lru<Ino, Time> changing_{kFilesMax};
};

}  // namespace chordfs::mount
