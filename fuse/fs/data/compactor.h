#pragma once
// The Compactor gives back the space of overwritten bytes. A block stays whole until its last byte is overwritten, so a
// database or a disk image would otherwise take many times its size. Each time that a fifth of a file has been
// overwritten, its map is read; if dead bytes exceed kDeadPercentMax of the live ones, the live bytes of the emptiest
// blocks are copied into new blocks.
//
// Owner: WriteBehind. Thread: the Runtime's. Errors stay inside: the next overwrites start another attempt.

#include <map>
#include <memory>
#include <set>
#include <string>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/commit_plan.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

class Compactor {
 public:
  static constexpr std::uint64_t kDeadPercentMax = 40;

  explicit Compactor(Core& core) : core_(core) {}

  /// A commit has written these pieces, and has left the file with these attributes.
  void note_commit(const wire::Attr& attr, std::uint64_t allocated_before, const Pieces& pieces);
  /// Waits while the file is overwritten faster than it is compacted. A close waits a moment for the compaction to end.
  awaitable<void> keep_pace(Ino ino, bool closes);

 private:
  struct Count {
    std::uint64_t overwritten = 0, step = 0;
  };
  using Extents = std::vector<wire::Extent>;

  awaitable<void> run(Ino ino);
  awaitable<Result<void>> compact(Ino ino);
  awaitable<Result<wire::QueryAnswer>> read_map(Ino ino, std::uint64_t from, std::uint64_t to);
  awaitable<Result<std::set<std::string>>> choose_victims(Ino ino);
  awaitable<Result<void>> rewrite(Ino ino, Extents extents);
  awaitable<Result<Bytes>> gather(const Extents& extents);
  /// `copy` describes the new block, which has the bytes of `extents` one after the other.
  awaitable<Result<void>> commit(Ino ino, const Extents& extents, const wire::Extent& copy);

  Core& core_;
  Lru<Ino, Count> counts_{4096};
  std::set<Ino> running_;
  Semaphore places_{2};
  Signal ended_;
};

}  // namespace chordfs::fs
