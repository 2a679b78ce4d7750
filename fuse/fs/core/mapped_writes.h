#pragma once
// MappedWrites tracks the kernel's write-backs of mapped pages, and the drops of pages that may wait for them.
//
// The kernel has one short queue for the write-back of all files, and drops a dirty page only after it has passed. If
// the commits of the queued pages wait for a recall at a mount in the same state, both are in a deadlock.
//
// Owner: Core. Thread: the Runtime's.

#include <cstdint>
#include <set>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/at_end.h"
#include "proto/base/task.h"

namespace chordfs::fs {

class MappedWrites {
 public:
  using Write = std::pair<Ino, std::uint64_t>;

  explicit MappedWrites(Runtime& runtime) : runtime_(runtime) {}

  Write begin(Ino ino) {
    moved_at_ = runtime_.now();
    return *writes_.emplace(ino, ++begun_).first;
  }
  void end(Write write) {
    moved_at_ = runtime_.now();
    writes_.erase(write);
    ended_.notify_all();
  }
  /// Waits for the file's write-backs that have begun so far.
  awaitable<void> wait_for(Ino ino) {
    const Write last(ino, begun_);
    while (writes_.lower_bound({ino, 0}) != writes_.upper_bound(last)) co_await ended_.wait();
  }

  Time drop_begins() { return *drops_.insert(runtime_.now()); }
  void drop_ends(Time begun) { drops_.erase(drops_.find(begun)); }
  /// While this returns true, pages are answered before their commits, and may reach twice the dirty limit.
  bool has_stalled_drop() const { return !drops_.empty() && runtime_.now() >= *drops_.begin() + kDropStalledAfter; }
  /// Returns true if that has not helped, so that only the answer to a recall can end the deadlock.
  bool is_stuck() const { return !writes_.empty() && runtime_.now() >= moved_at_ + kStuckAfter; }
  bool is_truncating(Ino ino) const { return truncations_.contains(ino); }
  /// The kernel writes no page of a file back while it waits for its truncation, which lasts as long as the result.
  [[nodiscard]] auto truncating(Ino ino) {
    return AtEnd([this, entry = truncations_.insert(ino)] { truncations_.erase(entry); });
  }

  static constexpr Duration kDropStalledAfter = 400ms, kStuckAfter = 5s;

 private:
  Runtime& runtime_;
  std::set<Write> writes_;
  std::uint64_t begun_ = 0;
  Time moved_at_{};
  Signal ended_;
  std::multiset<Time> drops_;
  std::multiset<Ino> truncations_;
};

}  // namespace chordfs::fs
