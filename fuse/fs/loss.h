#pragma once
// A loss of changes or locks that programs were told they had.

#include <cstdint>
#include <functional>
#include <set>

#include "fuse/fs/ino.h"
#include "proto/base/result.h"

namespace chordfs {

enum class LossCause : std::uint8_t {
  write_failed,  ///< The error says why.
  conflict,
  rollback,
  lock_revoked,
  locks_expired,  ///< With the session.
};

struct Loss {
  std::set<Ino> inodes;
  LossCause cause{};
  Error error;
};

using LossObserver = std::function<void(const Loss&)>;

}  // namespace chordfs
