#pragma once
// After another host's truncation the kernel's size is too large, and no notification lowers it. A short read does,
// unless an invalidation has crossed it (fuse_read_update_size): then the program gets zeros up to the old size. So
// before a lock is granted, the SizeLowerer has the kernel fetch the attributes until it has the right size.
//
// A read cannot do the same. The fetch would wait for the read's page, and zero its tail only after the reply, when
// the program's next write may be using it.
//
// Owner: Operations. Thread: the Runtime's. Limits: /proc must show the caller's descriptor.

#include <sys/types.h>

#include <string>
#include <utility>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/kernel/invalidator.h"

namespace chordfs::mount {

class SizeLowerer {
 public:
  SizeLowerer(FileSystem& files, Invalidator& invalidator) : files_(files), invalidator_(invalidator) {}

  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string device) { device_ = std::move(device); }
  /// The call of this thread must keep no page locked.
  awaitable<void> lower(Ino ino, pid_t thread);
  /// The file has no handle left.
  void closed(Ino ino) { checked_at_.erase(ino); }

 private:
  static constexpr std::size_t kFilesMax = 1024;
  /// Each takes one of the Invalidator's threads, and the reply that it waits for may need another.
  static constexpr std::size_t kFetchesMax = kInvalidatorThreads / 4;

  FileSystem& files_;
  Invalidator& invalidator_;
  std::string device_;
  Semaphore fetches_{kFetchesMax};
  Lru<Ino, std::uint64_t> checked_at_{kFilesMax};  ///< The size was not too large in these generations of the files.
};

}  // namespace chordfs::mount
