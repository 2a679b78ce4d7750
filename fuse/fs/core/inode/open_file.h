#pragma once
// OpenFile: one handle. Owner: Files' table, and the operations under way on it. Thread: the Runtime's.

#include <memory>
#include <utility>

#include "fuse/fs/cache/read_ahead.h"
#include "fuse/fs/core/inode/inode_state.h"

namespace chordfs::fs {

struct OpenFile {
  std::shared_ptr<InodeState> inode;
  Handle handle = 0;
  Memo memo;
  std::uint64_t epoch = 0;      ///< In which it was opened (WritebackErrors::epoch).
  Failures::Mark reported = 0;  ///< The program has heard of the failures until then.
  Failures::Mark reported_by_unlock = 0;
  bool is_read_only = false;
  bool is_direct = false;  ///< Its writes bypass the page cache.
  /// An NFS server uses one handle for all clients of a file, for as long as it likes, so a later error would reach the
  /// wrong client. Each write through its handles is therefore durable when it returns, or fails itself.
  bool is_of_nfs_server = false;
  bool is_nfs_holder = false;  ///< That server has asked for a lock through this handle.
  ReadAhead ahead;

  /// Returns true if the handle has neither dirty data nor locks to lose.
  bool is_stateless() const { return is_of_nfs_server && !is_nfs_holder; }
  /// io_error once something that this handle's program may have written or locked is lost.
  Result<void> usable() const {
    // An NFS client that has lost a lock may use any handle of its server, until it closes the file.
    if (is_stateless() && !inode->failures.has_fenced_nfs_holder()) return {};
    return inode->failures.check_not_fenced(epoch);
  }
  /// The last failure, if this handle has not reported it yet.
  Result<void> take_error() {
    const auto* error = inode->failures.since(reported);
    if (!error || is_stateless()) return {};
    if (is_harmless(*error, std::exchange(reported, inode->failures.mark()))) return {};
    return *error;
  }
  /// The upload of a write may time out after the write has failed and was dropped.
  bool is_harmless(const Error& error, Failures::Mark since) const {
    return error.code == Errc::unavailable && !inode->failures.has_lost_data_since(since) &&
           inode->writing.unsent().empty();
  }
};

}  // namespace chordfs::fs
