#pragma once
// Failures: what went wrong with one inode after its programs had been told that all was well. Each handle reports it
// once. Pure. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <optional>
#include <set>

#include "proto/base/result.h"

namespace chordfs::fs {

class Failures {
 public:
  /// A moment, as the number of failures until then. With it since() tells what failed later.
  using Mark = std::uint64_t;
  Mark mark() const { return count_; }

  void add(Error why);
  /// The last failure since the mark. Null: there was none, or what had failed was stored after all.
  const Error* since(Mark mark) const {
    return count_ != mark && (count_ != stored_at_ || has_lost_data_since(mark)) ? &*last_ : nullptr;
  }

  /// A commit of all that was unsent has ended. `begun`: the mark when the commit began.
  void commit_ended(Mark begun, const Result<void>& done);
  /// Some of what was written is gone. No later commit makes that good, so the next failure stays to be reported.
  void lose_data() { lost_at_ = count_ + 1; }
  bool has_lost_data_since(Mark mark) const { return lost_at_ > mark; }

  /// What the handles of this epoch (WritebackErrors::epoch) and of earlier ones had written or locked is lost.
  void fence(std::uint64_t epoch, Error why);
  std::uint64_t fenced_epoch() const { return fenced_epoch_; }
  /// Fails if a handle or a call of this epoch is fenced.
  Result<void> check_not_fenced(std::uint64_t epoch) const;

  /// An NFS server has locked through a handle of this epoch, or has closed such a handle.
  void add_nfs_holder(std::uint64_t epoch) { nfs_holders_.insert(epoch); }
  void remove_nfs_holder(std::uint64_t epoch) { nfs_holders_.extract(epoch); }
  bool has_fenced_nfs_holder() const { return !nfs_holders_.empty() && *nfs_holders_.begin() <= fenced_epoch_; }

 private:
  std::optional<Error> last_;
  Mark count_ = 0;
  Mark stored_at_ = 0;  ///< A commit has made up for the failures until then.
  Mark lost_at_ = 0;
  std::uint64_t fenced_epoch_ = 0;
  std::multiset<std::uint64_t> nfs_holders_;
};

}  // namespace chordfs::fs
