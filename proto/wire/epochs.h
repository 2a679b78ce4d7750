#pragma once
// Recovery epochs. `chordfs recover` may take an arc back in time, so a snapshot from before it may no longer show what
// it showed, and the index of changes misses what was lost.
//
// An arc's epoch is part of its Raft configuration. The ring's epoch is the sum over its arcs, and the upper bits of a
// cut's number say in which one it was made. Pure; any thread.

#include <algorithm>
#include <cstdint>

namespace chordfs {

/// `chordfs recover` raises an arc's term by so much. The lost nodes may have had later terms than the survivors know,
/// and mounts see from the jump that the arc may have gone back.
inline constexpr std::uint64_t kTermsSkipped = 4096;
inline constexpr int kCutBitsPerEpoch = 40;

/// The new term also counts, because the survivor may not know of an earlier recovery.
constexpr std::uint32_t epoch_after_recovery(std::uint32_t epoch, std::uint64_t term) {
  return std::max(epoch + 1, static_cast<std::uint32_t>(term / kTermsSkipped));
}

constexpr std::uint64_t epoch_of_cut(std::uint64_t cut) {
  return cut >> kCutBitsPerEpoch;
}
constexpr std::uint64_t first_cut_of(std::uint64_t epoch) {
  return epoch << kCutBitsPerEpoch;
}

}  // namespace chordfs
