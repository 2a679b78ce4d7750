#pragma once
// Migration copies the blocks of a file that have another storage class than the file into new blocks of its class.
// Contents and times stay as they are, and programs may go on using the file.
//
// Owner: FileSystem. Thread: the Runtime's.
// Errors: would_block if some blocks are left because the file keeps changing; not_permitted if it is immutable;
// disk_full; those of reads and commits. Limits: kBlocksInFlight blocks at once, of all files together.

#include <cstdint>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/compactor.h"

namespace chordfs::fs {

class Migration {
 public:
  Migration(Core& core, Compactor& compactor) : core_(core), compactor_(compactor) {}

  /// Succeeds only once the file's map has been seen without a block of another class.
  awaitable<Result<void>> migrate(Ino ino, MigrationHooks hooks);
  /// Reads the map, because the inode does not tell the blocks of the default class from data in its records.
  awaitable<Result<BytesByClass>> count(Ino ino);

 private:
  struct File {
    Ino ino = 0;
    MigrationHooks hooks;
    std::uint64_t found = 0, moved = 0;  ///< The present pass has met so many bytes to move, and has moved so many.
    Semaphore committing{1};
  };

  awaitable<Result<void>> pass(File& file);
  awaitable<Result<void>> move(File& file, ClassNumber to, const Compactor::Extents& extents);
  awaitable<Result<wire::Extent>> copy(Ino ino, ClassNumber to, const Compactor::Extents& extents);

  Core& core_;
  Compactor& compactor_;
  Semaphore places_{kBlocksInFlight};
};

}  // namespace chordfs::fs
