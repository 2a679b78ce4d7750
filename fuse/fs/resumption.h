#pragma once
// Resumption: how a FileSystem goes on from the memos of a process that has died (fuse/mount/restart/KEEPER.md).
// Afterwards it is as that one would be if all its leases had run out: it commits what is unsent and hands kept locks
// to the arcs.
//
// Owner: FileSystem. Thread: the Runtime's.
// Errors: if no arc says what became of a call, that call ends with io_error, as it would have without a death.

#include <set>
#include <string>

#include "fuse/fs/files.h"

namespace chordfs::fs {

class Resumption {
 public:
  Resumption(Core& core, Files& files, WriteBehind& writes, FileLocks& locks)
      : core_(core), files_(files), writes_(writes), locks_(locks) {}

  /// `waiting`: the calls that were not answered.
  awaitable<void> resume(std::string name, std::set<CallNumber> waiting);

  // Answers to a call that has an outcome already.
  awaitable<Result<void>> answer(CallNumber call);
  awaitable<Result<wire::Attr>> answer_with_attr(CallNumber call);
  awaitable<Result<Opened>> answer_with_handle(CallNumber call);
  awaitable<Result<std::uint64_t>> answer_with_length(CallNumber call);

 private:
  void inherit_files(const std::set<CallNumber>& waiting);
  void inherit_locks();
  awaitable<void> send_again(Memo memo);

  Core& core_;
  Files& files_;
  WriteBehind& writes_;
  FileLocks& locks_;
};

}  // namespace chordfs::fs
