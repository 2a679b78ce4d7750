#pragma once
// WaitingWrites lists the write calls of one file that wait for the commit of their bytes. These may share a block, so
// if one is withdrawn, all are. Pure. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <list>
#include <optional>

#include "fuse/fs/ino.h"
#include "proto/base/result.h"

namespace chordfs::fs {

struct WaitingWrites {
  struct Write {
    CallNumber call = 0;
    std::uint64_t first_change = 0, last_change = 0;  ///< As Writing numbers them.
    std::uint64_t offset = 0;
    bool is_synchronous = false;
    std::optional<Error> failure = {};  ///< Set when the write is withdrawn.
  };

  /// Returns how many of the changes from this one on belong to writes that still wait.
  std::uint64_t changes_from(std::uint64_t first) const {
    std::uint64_t count = 0;
    for (const auto& write : all)
      if (write.first_change >= first && !write.failure) count += write.last_change - write.first_change + 1;
    return count;
  }

  std::list<Write> all;
  std::uint64_t withdrawals = 0;  ///< A commit that was planned at a lower count must not be sent.
};

}  // namespace chordfs::fs
