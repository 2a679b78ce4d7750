#pragma once
// DirtyData accounts for what programs have written and the ring does not have yet.
// Owner: Core. Thread: the Runtime's.

#include <array>
#include <cstdint>

#include "fuse/fs/core/inode_table.h"
#include "fuse/fs/handoff/outcomes.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class DirtyData {
 public:
  DirtyData(Memos& memos, Outcomes& outcomes, InodeTable& inodes)
      : memos_(memos), outcomes_(outcomes), inodes_(inodes) {}

  std::uint64_t bytes() const { return bytes_; }
  /// Returns the size of the handoff records, by which another process could recover the dirty data.
  std::uint64_t handoff_bytes() const { return handoff_bytes_; }
  /// These are the same two for one storage class.
  struct Share {
    std::uint64_t bytes = 0, handoff_bytes = 0;
  };
  const Share& of_class(ClassNumber number) const { return shares_.at(number); }
  /// Writers wait on this signal while too much is dirty.
  Signal& changed() { return changed_; }
  /// Call this after every change of the inode's dirty data.
  void recount(InodeState& state);
  /// Records that the transaction with this purpose has happened, so that a restarted mount does not repeat it.
  void settle(const Purpose& purpose, memo::Outcome::Kind how);

 private:
  Memos& memos_;
  Outcomes& outcomes_;
  InodeTable& inodes_;
  std::uint64_t bytes_ = 0, handoff_bytes_ = 0;
  std::array<Share, kClassesMax> shares_;
  Signal changed_;
};

}  // namespace chordfs::fs
