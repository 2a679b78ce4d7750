#pragma once
// WritebackErrors owns the losses of changes that programs were told had succeeded. It logs each loss, drops the cached
// pages that show it, and keeps it across restarts of the worker. As with Linux's errseq_t, each observer hears of a
// loss once: every open handle, the next fsync of the inode and of its directory, and the next sync of the mount.
//
// Owner: Core. Thread: the Runtime's. Limits: kInodesMax inodes are remembered; a sync of the mount fails in any case.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "fuse/fs/core/dirty_data.h"
#include "fuse/fs/core/inode/open_file.h"
#include "fuse/fs/core/loss_log.h"
#include "fuse/fs/loss.h"

namespace chordfs::fs {

inline LossCause cause_of(const Error& refusal) {
  return refusal.code == Errc::overtaken ? LossCause::conflict : LossCause::write_failed;
}

/// Changes that were made under directory delegations, and that the arcs will not get.
struct JournalLoss {
  Error error;
  std::optional<ArcNumber> arc;  ///< This arc has refused the changes. Without one, the session has ended.
  std::set<Ino> changed;         ///< The lost changes were about these inodes,
  std::set<Ino> directories;     ///< in these delegated directories.
  std::set<Ino> written;         ///< These files have lost contents.
  std::vector<LostName> names;   ///< These entries were to be made or removed.
  LossCause cause = cause_of(error);
  bool is_attribute = false;  ///< Only an attribute is lost, so handles and dirty data stay valid.
  bool is_inherited = false;  ///< An earlier worker has made some of them.
};

class WritebackErrors {
 public:
  WritebackErrors(Client& client, TaskGroup& tasks, Memos& memos, InodeTable& inodes, DirtyData& dirty)
      : memos_(memos), inodes_(inodes), dirty_(dirty), log_(client, tasks) {}

  /// Takes over what an earlier worker had not reported. Its handles must be open again.
  void inherit();
  /// Returns when all losses are in the log.
  awaitable<void> flush_log() { return log_.flush(); }

  void observe(LossObserver observer) { observer_ = std::move(observer); }

  // ---- Recording ----

  /// Data of an open file is lost. Each of its handles reports that once, and can be used afterwards.
  void record(InodeState& inode, const Error& why);
  void record(const JournalLoss& loss);
  /// Discards the file's dirty data. Its present handles and calls fail from now on, and later ones work.
  void fence(InodeState& inode, std::string_view why, LossCause cause = LossCause::write_failed);
  /// The data of a commit has lost to another mount's change. This also fences the file.
  void record_conflict(InodeState& inode);
  /// Returns a number that grows with each fence(), also across restarts of the worker.
  std::uint64_t epoch() const { return epoch_; }
  /// A change has entered the journal, and earlier losses say nothing about it.
  void note_new_change();

  // ---- Reporting: each check fails once for a loss ----

  /// Take a cursor before a flush of the journal.
  enum class Cursor : std::uint64_t {};
  Cursor cursor() const { return Cursor{journals_lost_}; }
  /// For fsync(2), through a handle unless the inode is a directory. It also fails if the whole journal was lost since
  /// the cursor.
  Result<void> check(Ino ino, OpenFile* file, Cursor since, CallNumber call = 0);
  Result<void> check_mount(CallNumber call = 0);
  /// Until then the next worker would get the call again, and has to report the same losses.
  void answered(CallNumber call) { being_reported_.erase(call); }
  /// A program that has closed a file never learns that its contents were lost, and may go on to rename it over the
  /// good one. This check makes the first such rename fail.
  Result<void> check_replacing(const wire::Transaction& transaction, CallNumber call = 0);
  /// Does what check_replacing() does, and also refuses as stale an append that was planned before a rollback.
  Result<void> check_after_rollback(const wire::Transaction& transaction, CallNumber call = 0);
  /// Fails every time if the journal of an earlier worker has lost changes.
  Result<void> check_inherited() const { return inherited_; }

 private:
  static constexpr std::size_t kInodesMax = 100'000;

  struct Unreported {
    Error error;
    Memo memo;
  };

  void log(const Loss& loss, const std::vector<LostName>& names);
  void set_for_handles(InodeState& inode, const Error& why, LossCause cause);
  void set_for_contents(Ino ino, const Error& why);
  void publish(InodeState& inode, const Error& why, LossCause cause);
  void set_for_inode(Ino ino, const Error& why);
  void set_for_mount(const Error& why);
  void set_incomplete(Ino ino);
  Error report(Unreported& loss, CallNumber call);

  Memos& memos_;
  InodeTable& inodes_;
  DirtyData& dirty_;
  LossLog log_;
  LossObserver observer_;
  std::uint64_t epoch_ = first_number(memos_.generation());
  std::optional<Unreported> of_mount_;
  Lru<Ino, Unreported> of_inodes_{kInodesMax};
  std::multimap<CallNumber, Memo> being_reported_;
  Lru<Ino, Memo> incomplete_{kInodesMax};  ///< These files have lost contents.

  std::uint64_t journals_lost_ = 0;
  Error last_journal_lost_;
  Result<void> inherited_;
  Memo journal_memo_;  ///< The next worker's `inherited_`.
  /// A worker of version 0.3 does not say which inodes have lost changes. Then every inode's sync fails once, until the
  /// next change. These have failed.
  std::optional<std::unordered_set<Ino>> unattributed_;
};

}  // namespace chordfs::fs
