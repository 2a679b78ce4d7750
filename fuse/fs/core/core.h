#pragma once
// Core creates and connects the parts that all operations of one FileSystem share. Each part keeps its state private.
// Owner: FileSystem. Thread: the Runtime's. It lives as long as any operation is in flight.

#include <functional>
#include <string>

#include "fuse/fs/cache/block_cache.h"
#include "fuse/fs/cache/lookups.h"
#include "fuse/fs/cache/names.h"
#include "fuse/fs/cache/prefetch_budget.h"
#include "fuse/fs/core/ancestors.h"
#include "fuse/fs/core/changes_in_progress.h"
#include "fuse/fs/core/mapped_writes.h"
#include "fuse/fs/core/metadata_store.h"
#include "fuse/fs/core/trash_wait.h"
#include "fuse/fs/core/write_delegations.h"

namespace chordfs::fs {

class Core {
 public:
  Core(Client& ring_client, CacheSizes cache_sizes, Memos& mount_memos);
  Core(const Core&) = delete;

  Runtime& runtime() { return client.runtime(); }
  /// Continues with the session and the journal of a crashed process.
  void resume(std::string name);
  /// Returns true if a crashed process has opened the file, or its arc was rolled back, and the attributes have not
  /// been fetched since.
  bool lacks_attr(const InodeState& inode) const {
    return (memos.generation() > 0 || inode.was_rolled_back) && inode.attr.version() == 0;
  }
  /// Returns when the kernel has written back and dropped the file's pages.
  awaitable<void> drop_pages(Ino ino);
  /// Returns when the file's dirty mapped pages have become dirty data, or have failed.
  awaitable<void> write_back_pages(Ino ino);

  Client& client;
  const CacheSizes sizes;
  Memos& memos;
  Outcomes outcomes{memos};
  AbandonedCalls abandoned;
  TaskGroup tasks;
  InodeTable inodes;
  MappedWrites mapped{client.runtime()};
  DirtyData dirty{memos, outcomes, inodes};
  WritebackErrors errors{client, tasks, memos, inodes, dirty};
  Names names;
  Partitions partitions;

 private:
  DelegatedRecords delegated_records_;

 public:
  Answers answers;
  KernelCache kernel_cache{client, answers};
  Lookups lookups;
  BlockCache blocks{client, sizes.block_bytes};
  PrefetchBudget prefetches{sizes.block_bytes / 2};
  AttributeCache attrs{client, sizes, inodes};
  MountSession session;
  WriteDelegations writers{client, answers, session};
  Delegations delegations;
  MetadataStore metadata;
  Ancestors ancestors{client, metadata, inodes, sizes.directories};
  ChangesInProgress changes;
  TrashWait trash{client};
};

}  // namespace chordfs::fs
