#pragma once
// The PrefetchBudget limits how much of other files' contents is fetched on a guess. It is a token bucket: a prefetch
// takes its bytes, and gets more back if the file is opened while it is still cached. So a walk through a tree keeps
// the bucket full, and shuffled reads of more than the cache holds drain it.
// Pure. Owner: Core. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

class PrefetchBudget {
 public:
  explicit PrefetchBudget(std::uint64_t bytes)
      : capacity_(static_cast<std::int64_t>(bytes)), tokens_(capacity_), unread_(bytes / kFileBytesMin + 1) {}

  /// Returns how many bytes may be prefetched now. A page with few contents would cost more than it saves.
  std::uint64_t available() const {
    return tokens_ < std::min(kPageBytesMin, capacity_ / 2) ? 0 : static_cast<std::uint64_t>(tokens_);
  }
  void note_prefetched(Ino file, std::uint64_t bytes) {
    tokens_ = std::max(tokens_ - static_cast<std::int64_t>(bytes), -capacity_);
    unread_.put(file, bytes);
  }
  bool is_unread(Ino file) const { return unread_.contains(file); }
  /// A program opens a file that is_unread().
  void note_opened(Ino file, bool is_cached) {
    const auto bytes = *unread_.find(file);
    unread_.erase(file);
    if (is_cached) add(bytes + bytes / kBonusDivisor);
  }
  /// Every read earns a little, so that prefetching resumes when the order changes.
  void note_read(std::uint64_t bytes) { add(bytes / kProbeDivisor); }

 private:
  static constexpr std::int64_t kPageBytesMin = 256 << 10;
  static constexpr std::uint64_t kBonusDivisor = 4, kProbeDivisor = 16;
  /// This bounds the memory of `unread_` to a small part of the budget.
  static constexpr std::uint64_t kFileBytesMin = 1024;

  void add(std::uint64_t bytes) { tokens_ = std::min(tokens_ + static_cast<std::int64_t>(bytes), capacity_); }

  std::int64_t capacity_, tokens_;
  Lru<Ino, std::uint64_t> unread_;
};

}  // namespace chordfs::fs
