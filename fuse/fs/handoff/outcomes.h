#pragma once
// Outcomes: which calls have happened and are not answered yet. If the process dies in between, the next one gets the
// call again and must only answer it: a second mkdir would fail, a second append would stand twice in the file.
// Owner: Core. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <unordered_map>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"

namespace chordfs::fs {

class PendingBlocks;

/// What is settled once a transaction has happened.
struct Purpose {
  CallNumber call = 0;         ///< This call has happened.
  Ino ino = 0;                 ///< What it has made, or written.
  std::uint64_t written = 0;   ///< The file's WriteRecords up to this number are not needed any more.
  std::uint64_t copied = 0;    ///< The result of the call, if it is copy_file_range(2).
  bool write_through = false;  ///< The call may take a lock, or has O_DSYNC. The journal does not acknowledge it.
  std::shared_ptr<PendingBlocks> pending = nullptr;  ///< The transaction is a commit that names these blocks.
  /// If this is not 0, the transaction fails once its file's handles of this epoch do (WritebackErrors::epoch).
  std::uint64_t epoch = 0;
  bool is_write_back = false;  ///< It commits cached data, for which no write(2) waits.
  /// If this is set, the transaction is a waiting program's own change. It is not sent once this returns true.
  std::function<bool()> is_withdrawn = {};

  bool was_withdrawn() const { return is_withdrawn && is_withdrawn(); }
};

class Outcomes {
 public:
  explicit Outcomes(Memos& memos) : memos_(memos) {}

  /// Takes what earlier processes have noted of these calls. All others were answered.
  void inherit(const std::set<CallNumber>& waiting);

  void note(CallNumber call, memo::Outcome::Kind kind = memo::Outcome::DONE, Ino ino = 0, std::uint64_t copied = 0);
  /// The call is IN_JOURNAL, and waits for the arc.
  void note_awaited(CallNumber call, std::uint32_t arc, std::uint64_t position);
  bool has(CallNumber call) const { return calls_.contains(call); }
  memo::Outcome of(CallNumber call) const { return calls_.at(call).head().outcome(); }
  void forget(CallNumber call) { calls_.erase(call); }

 private:
  Memos& memos_;
  std::unordered_map<CallNumber, Memo> calls_;
};

}  // namespace chordfs::fs
