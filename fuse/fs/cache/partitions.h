#pragma once
// Partitions: in which arc each name of a directory lies, as far as this mount has heard (proto/wire/posix/names.h).
// Only a guess: a question to the wrong arc is answered with `elsewhere`; then the mount learns the partitions, and
// asks again. A directory of which nothing is known is taken for one that has all its entries beside its inode, as most
// have.
//
// Owner: Core. Thread: the Runtime's. Limits: those of PartitionCache.

#include <optional>
#include <vector>

#include "fuse/fs/calls.h"
#include "proto/client/directory_reader.h"

namespace chordfs::fs {

class Partitions {
 public:
  explicit Partitions(Client& client) : client_(client) {}

  const Client& client() const { return client_; }
  ArcNumber arc_of(const EntryPlace& place);
  /// Of the first name whose hash is at least `hash`, or of where it would be.
  ArcNumber arc_of(Ino dir, std::uint64_t hash);

  void clip(const wire::ReadDir& read, wire::QueryAnswer& page) { known_.clip(read, page); }

  /// Name hashes [from, end], in an arc.
  struct Range {
    std::uint64_t from = 0, end = 0;
    ArcNumber arc = 0;
  };
  /// None if the directory is not partitioned.
  std::vector<Range> all(Ino dir);

  /// Asks the arc of the inode. No error if the directory is gone or is none: the next question about its names gets
  /// one. That arc first looks whether `chordfs recover` has lost the partition of the name hash `missing`.
  awaitable<Result<void>> learn(Ino dir, std::optional<std::uint64_t> missing = {});
  /// Of all directories that this transaction is about.
  awaitable<Result<void>> learn(wire::Transaction transaction);

 private:
  Client& client_;
  PartitionCache known_;
};

}  // namespace chordfs::fs
