#pragma once
// SharedDirectories tells which directories change so often that a lease on them would be recalled before it is used.
// Owner: Leases. Thread: the Runtime's.

#include <cstdint>
#include <map>

#include "proto/base/runtime.h"

namespace chordfs {

class SharedDirectories {
 public:
  static constexpr Duration kQuickRecall = 100ms, kSharedFor = 1s;

  /// One change has recalled the directory's leases from other mounts.
  void note_recall(std::uint64_t dir, Time now) {
    const auto [entry, is_new] = directories_.try_emplace(dir);
    auto& one = entry->second;
    if (!is_new && now < one.recalled + kQuickRecall) one.shared_until = now + kSharedFor;
    one.recalled = now;
  }
  bool contains(std::uint64_t dir, Time now) const {
    const auto one = directories_.find(dir);
    return one != directories_.end() && now < one->second.shared_until;
  }
  void forget(std::uint64_t dir) { directories_.erase(dir); }
  void expire(Time now) {
    std::erase_if(directories_, [now](const auto& one) { return now >= one.second.recalled + kSharedFor; });
  }

 private:
  struct Directory {
    Time recalled{}, shared_until{};
  };
  std::map<std::uint64_t, Directory> directories_;
};

}  // namespace chordfs
