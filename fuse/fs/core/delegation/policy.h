#pragma once
// The DelegationPolicy decides when a directory's delegation is worth its cost: a log entry, the loading of all
// entries, and a recall when another mount looks. Pure. Owner: Delegations. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

class DelegationPolicy {
 public:
  static constexpr std::uint32_t kChangesFirst = 2, kChangesMax = 256;
  /// A delegation has paid off once so many changes were applied under it.
  static constexpr std::uint64_t kChangesToPayOff = 8;
  /// Loading so many entries takes about as long as one synchronous change.
  static constexpr std::uint32_t kEntriesPerChange = 250;

  /// Counts a change in a directory that is not delegated. Returns 0, or that the delegation is to be requested if the
  /// directory has no more entries than the result. With `more_expected` the first change is enough, unless an earlier
  /// delegation has not paid off.
  std::uint32_t note_change(Ino dir, bool more_expected) {
    if (!directories_.contains(dir)) directories_.put(dir, {});
    auto& one = *directories_.find(dir);
    if (++one.changes < one.threshold && !(more_expected && one.threshold == kChangesFirst)) return 0;
    one.changes = 0;
    return std::max(one.threshold, one.saved) * kEntriesPerChange;
  }
  /// Returns true if nothing speaks against requesting the delegation before any change.
  bool may_speculate(Ino dir) {
    const auto* one = directories_.find(dir);
    return one == nullptr || one->threshold == kChangesFirst;
  }
  /// Returns true if a speculative request may be granted, as far as is known.
  bool may_guess(Ino dir) {
    const auto* one = directories_.find(dir);
    return may_speculate(dir) && (one == nullptr || !one->guess_refused);
  }
  /// The directory is large, or another mount uses it. A change in it still asks for the delegation.
  void note_guess_refused(Ino dir) {
    if (!directories_.contains(dir)) directories_.put(dir, {});
    directories_.find(dir)->guess_refused = true;
  }
  /// The directory is synchronous for now, so its changes do not count.
  void note_synchronous(Ino dir) {
    if (auto* one = directories_.find(dir)) *one = {.changes = 0, .threshold = kChangesMax};
  }
  void note_refused(Ino dir) { note_ended(dir, 0); }
  /// The delegation was recalled, or stood in the way of a change, after so many changes.
  void note_ended(Ino dir, std::uint64_t changes) {
    const auto saved = static_cast<std::uint32_t>(std::min<std::uint64_t>(changes, kChangesMax));
    if (changes >= kChangesToPayOff) return directories_.put(dir, {.changes = kChangesFirst - 1, .saved = saved});
    const auto* one = directories_.find(dir);
    const auto before = one == nullptr ? kChangesFirst : one->threshold;
    directories_.put(dir, {.changes = 0, .threshold = std::min(2 * before, kChangesMax)});
  }

 private:
  static constexpr std::size_t kDirectoriesMax = 4096;

  struct Directory {
    std::uint32_t changes = 0;
    std::uint32_t threshold = kChangesFirst;
    /// The last delegation has saved so many synchronous changes, which pay for loading a large directory again.
    std::uint32_t saved = 0;
    bool guess_refused = false;
  };
  Lru<Ino, Directory> directories_{kDirectoriesMax};
};

}  // namespace chordfs::fs
