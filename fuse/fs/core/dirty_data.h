#pragma once
// DirtyData accounts for what programs have written and the ring does not have yet, and records when some of it is
// lost. Owner: Core. Thread: the Runtime's.

#include <functional>
#include <string_view>
#include <utility>

#include "fuse/fs/core/inode_table.h"
#include "fuse/fs/handoff/outcomes.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class DirtyData {
 public:
  /// `on_loss` is called when an open file has lost data or locks.
  using OnLoss = std::function<void(const InodeState&, const Error&)>;
  DirtyData(Memos& memos, Outcomes& outcomes, InodeTable& inodes, OnLoss on_loss)
      : memos_(memos), outcomes_(outcomes), inodes_(inodes), on_loss_(std::move(on_loss)) {}

  std::uint64_t bytes() const { return bytes_; }
  /// Returns the size of the handoff records, by which another process could recover the dirty data.
  std::uint64_t handoff_bytes() const { return handoff_bytes_; }
  /// Writers wait on this signal while too much is dirty.
  Signal& changed() { return changed_; }
  /// Call this after every change of the inode's dirty data.
  void recount(InodeState& state);
  /// Records that the transaction with this purpose has happened, so that a restarted mount does not repeat it.
  void settle(const Purpose& purpose, memo::Outcome::Kind how);

  /// Records a write error of the file, so that a restarted mount still reports it.
  void note_loss(InodeState& state, const Error& why);
  /// Acknowledged changes of the file are gone. Each of its handles reports that once, and can be used afterwards.
  void report_once(InodeState& state, const Error& why);
  /// Records a loss for the next sync of the whole mount, which take_mount_error() fails once.
  void note_mount_error(const Error& why);
  Result<void> take_mount_error();
  /// Discards the file's dirty data. Its present handles and calls fail from now on, and later ones work.
  void fail_handles(InodeState& state, std::string_view why);
  /// Returns a number that grows with each fail_handles(), also across restarts of the worker.
  std::uint64_t epoch() const { return epoch_; }
  void note_incomplete(Ino ino);
  /// A program that has closed a file never learns that its contents were lost, and may go on to rename it over the
  /// good one. This check makes the first such rename fail.
  Result<void> check_replacing(const wire::Transaction& transaction);
  /// Does what check_replacing() does, and also refuses as stale an append that was planned before a rollback.
  Result<void> check_after_rollback(const wire::Transaction& transaction);

 private:
  static constexpr std::size_t kIncompleteMax = 100'000;

  Memos& memos_;
  Outcomes& outcomes_;
  InodeTable& inodes_;
  const OnLoss on_loss_;
  std::uint64_t epoch_ = first_number(memos_.generation());
  std::uint64_t bytes_ = 0, handoff_bytes_ = 0;
  Signal changed_;
  Result<void> mount_error_;
  Memo mount_error_memo_;
  Lru<Ino, Memo> incomplete_{kIncompleteMax};  ///< These files have lost contents.
};

}  // namespace chordfs::fs
