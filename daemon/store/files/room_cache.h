#pragma once
// The RoomCache spares small writes the system calls that ask a disk for its free space. It trusts an answer only for a
// moment, and only while the disk is far from its reserves. Thread: any; check() may block. Errors: disk_full.

#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

#include "daemon/store/files/room.h"

namespace chordfs {

class RoomCache {
 public:
  using Instant = std::chrono::steady_clock::time_point;
  using Look = std::function<Result<FreeSpace>(const std::string& directory)>;
  static constexpr std::chrono::milliseconds kTrustedFor{20};
  /// No disk takes so much within kTrustedFor.
  static constexpr std::uint64_t kMarginBytes = std::uint64_t{1} << 30;

  explicit RoomCache(std::string directory, Look look = look_at_disk)
      : directory_(std::move(directory)), look_(std::move(look)) {}

  Result<void> check(std::uint64_t bytes, Room purpose, Instant now = std::chrono::steady_clock::now());

 private:
  const std::string directory_;
  const Look look_;
  std::mutex mutex_;
  Instant trusted_until_{};
  std::uint64_t spare_bytes_ = 0;
};

}  // namespace chordfs
