#pragma once
// LockHistory remembers how files were locked, also after their last close, to choose which delegation to ask for.
// Pure. Owner: FileLocks. Thread: the Runtime's.

#include <cstddef>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/base/runtime.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

class LockHistory {
 public:
  using Type = wire::FileLock::Type;
  /// After a conflict no delegation of its type is requested for so long, or it would be recalled again at once.
  static constexpr Duration kExclusiveBackoff = 10s, kSharedBackoff = 1s;

  /// Returns the type of the lock delegation that is worth requesting for a lock of this type, or NONE.
  Type delegation_for(Ino ino, Type wanted, Time now) {
    const auto* file = files_.find(ino);
    if (file == nullptr || now >= file->exclusive_at) return wire::FileLock::EXCLUSIVE;
    return wanted == wire::FileLock::SHARED && now >= file->shared_at ? wanted : wire::FileLock::NONE;
  }
  /// A delegation of this type was refused or recalled. NONE: no delegation can serve the programs here.
  void note_conflict(Ino ino, Type delegation, Time now) {
    auto& file = of(ino);
    file.exclusive_at = now + kExclusiveBackoff;
    if (delegation != wire::FileLock::EXCLUSIVE)
      file.shared_at = now + (delegation == wire::FileLock::SHARED ? kSharedBackoff : kExclusiveBackoff);
  }
  /// A program wants an exclusive lock under the shared delegation.
  void note_upgrade(Ino ino, Time now) { of(ino).shared_at = now + kSharedBackoff; }

  /// An exclusive lock is released with or without a write under it.
  void note_unlock(Ino ino, bool has_written) { of(ino).writes = has_written; }
  bool expects_write(Ino ino) {
    const auto* file = files_.find(ino);
    return file != nullptr && file->writes;
  }

 private:
  static constexpr std::size_t kFilesMax = 4096;

  struct File {
    Time exclusive_at{}, shared_at{};
    bool writes = false;
  };
  File& of(Ino ino) {
    if (!files_.contains(ino)) files_.put(ino, {});
    return *files_.find(ino);
  }

  Lru<Ino, File> files_{kFilesMax};
};

}  // namespace chordfs::fs
