#pragma once
// The inode of a split directory hears of changes in other arcs up to a second late, so that they do not queue behind
// one arc. PartitionTimes covers that second: a mount never shows a name under an mtime from before that name, and
// fsync(2) brings the inode up to date for all mounts.
//
// Owner: AttributeCache. Thread: the Runtime's. Limits: kDirectoriesMax directories that change at once.

#include <set>
#include <utility>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class PartitionTimes {
 public:
  explicit PartitionTimes(Client& client) : client_(client) {}

  /// A partition of the directory has changed at this time. Returns true if no later change was known.
  bool note_change(Ino dir, std::int64_t time);
  void note_own_change(const wire::Transaction& transaction, const wire::Answer& answer);
  void apply_to(wire::Attr& attr);
  /// Returns when the inode has the times of this mount's changes, or would have got them anyway.
  awaitable<void> flush(Ino dir, TaskGroup& tasks);

 private:
  struct Directory {
    std::int64_t changed = 0;
    Time expires{};
    std::set<ArcNumber> unflushed = {};
  };
  static constexpr std::size_t kDirectoriesMax = 1024;

  Directory* find(Ino dir);
  awaitable<void> send_flush(Ino dir, std::vector<ArcNumber> arcs);

  Client& client_;
  Lru<Ino, Directory> directories_{kDirectoriesMax};
  std::set<std::pair<Ino, std::uint64_t>> flushes_;  ///< These are in flight, and are numbered in order.
  std::uint64_t last_flush_ = 0;
  Signal flushed_;
};

}  // namespace chordfs::fs
