#pragma once
// InodeState: what this mount knows and holds of one open inode, shared by all its handles.
// Owner: Core's table while a handle is open, and the operations under way on it (shared_ptr). Thread: the Runtime's.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "fuse/fs/cache/known_contents.h"
#include "fuse/fs/calls.h"
#include "fuse/fs/core/inode/appending.h"
#include "fuse/fs/core/inode/background_commit.h"
#include "fuse/fs/core/inode/drain_state.h"
#include "fuse/fs/core/inode/failures.h"
#include "fuse/fs/core/inode/flush_progress.h"
#include "fuse/fs/core/inode/inode_locks.h"
#include "fuse/fs/core/inode/kernel_pages.h"
#include "fuse/fs/core/inode/waiting_writes.h"
#include "fuse/fs/core/inode/write_delegation.h"
#include "fuse/fs/core/inode/writing.h"
#include "fuse/fs/handoff/written.h"
#include "proto/base/task.h"
#include "proto/wire/table_id.h"

namespace chordfs::fs {

struct InodeState {
  /// `lock_owners`: see InodeLocks.
  InodeState(Ino number, std::size_t& lock_owners) : ino(number), locks(lock_owners) {}

  const Ino ino;
  bool read_only = false;  ///< The inode is in a snapshot, so it never changes and takes no locks.
  int handles = 0;         ///< Files counts them.
  int write_handles = 0;
  int closing_handles = 0;  ///< These are being released, and no longer try to store dirty data.
  bool is_executed = false;
  bool is_inherited = false;  ///< No call has used it since an earlier worker did.

  wire::Attr attr;  ///< The newest seen; version 0: none yet.
  bool was_rolled_back = false;
  std::uint64_t generation = 1;  ///< This grows whenever another mount may have changed the file.
  KnownContents contents;
  KernelPages pages;
  DrainState drain;

  Writing writing;
  std::optional<ClassNumber> dirty_class;  ///< DirtyData counts the dirty data for it.
  WaitingWrites waiting_writes;
  WriteRecords written;
  Appending appending;
  WriteDelegation writer;
  Semaphore committing{1};  ///< Changes of contents and size, one after the other.
  BackgroundCommit background_commit;
  FlushProgress progress;
  Signal stored;  ///< An upload has ended.

  InodeLocks locks;
  Failures failures;
  Memo loss;  ///< Of what was written or locked.

  /// Attributes from an arc. With another version than the one known, what was known of the contents is old.
  /// `is_own`: they are the answer to a change by this mount.
  void saw(const wire::Attr& seen, bool is_own = false) {
    if (seen.version() < attr.version()) return;
    const bool changed = seen.version() != attr.version();
    if (seen.version() > attr.version() + (is_own ? 1 : 0)) {
      ++generation;
      contents.forget_xattrs();
      if (attr.version() != 0) contents.changed_elsewhere();
    }
    attr = seen;
    if (changed) contents.changed(attr.allocated());
  }
  /// The arc may have gone back to an earlier version, and may use the later numbers again for other contents.
  void forget_version() {
    was_rolled_back = true;
    ++generation;
    attr.set_version(0);
    appending.forget_end();
    contents.are(Layout::unknown);
    contents.forget_xattrs();
    pages.are_wrong();
    pages.recalled();
  }
  /// A change that has failed may have been applied, so the next append must not insist on the known end.
  void distrust_attributes() {
    writer.stop_keeping();
    attr.clear_alone_since();
  }
  void resize_ended(Errc code) {
    if (code == Errc::unavailable || code == Errc::timed_out) distrust_attributes();
  }
  std::uint64_t shown_size() const { return std::max(attr.size(), writing.unsent().end()); }

  /// These hold before each commit, and after each close.
  void check_invariants() const {
    CHECK(write_handles >= 0 && closing_handles >= 0 && write_handles + closing_handles <= handles,
          "inode {:x}: {} handles, {} for writing, {} closing", ino, handles, write_handles, closing_handles);
    CHECK(attr.ino() == 0 || attr.ino() == ino, "inode {:x} has the attributes of {:x}", ino, attr.ino());
    CHECK(!read_only || writing.unsent().empty(), "inode {:x} of a snapshot has dirty data", ino);
    writing.unsent().check_invariants();
  }
};

}  // namespace chordfs::fs
