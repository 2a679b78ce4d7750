#pragma once
// LockRanges: which bytes of one file one owner has locked, and how: what POSIX says of fcntl(2)'s locks. A new lock
// takes the place of what the owner had on those bytes, and so may split, shorten or join what lies beside it.
// Pure. Owner: one operation. Thread: the caller's.
// Invariants: sorted by start, no byte twice, and no two that meet are of one type.

#include <cstdint>
#include <vector>

#include "proto/wire/tree.pb.h"

namespace chordfs {

inline constexpr std::uint64_t kLockEndMax = (std::uint64_t{1} << 63) - 1;  ///< The last byte of any file: OFFSET_MAX

struct LockRange {
  std::uint64_t start = 0;
  std::uint64_t end = 0;  ///< The last byte.
  wire::FileLock::Type type = wire::FileLock::SHARED;
  std::uint32_t pid = 0;

  friend bool operator==(const LockRange&, const LockRange&) = default;
};

inline LockRange range_of(const wire::FileLock& lock) {
  return {lock.start(), lock.end(), lock.type(), lock.pid()};
}
inline bool overlap(const LockRange& one, const LockRange& other) {
  return one.start <= other.end && other.start <= one.end;
}
/// May different owners not have both?
inline bool exclude(const LockRange& one, const LockRange& other) {
  const bool shared = one.type == wire::FileLock::SHARED && other.type == wire::FileLock::SHARED;
  return !shared && overlap(one, other);
}

class LockRanges {
 public:
  LockRanges() = default;
  /// As all() once gave them.
  explicit LockRanges(std::vector<LockRange> ranges) : ranges_(std::move(ranges)) {}

  /// `change.type` NONE: unlocked.
  void set(const LockRange& change);
  const std::vector<LockRange>& all() const { return ranges_; }

 private:
  std::vector<LockRange> ranges_;
};

}  // namespace chordfs
