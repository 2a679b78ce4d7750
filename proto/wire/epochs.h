#pragma once
// Recovery epochs. `chordfs recover` may take an arc back in time, so a snapshot from before it may no longer show what
// it showed, and the index of changes misses what was lost.
//
// An arc's epoch is the upper half of its Raft term, which no rollback can undo. The ring's epoch is the sum over its
// arcs, and the upper bits of a cut's number say in which one it was made. Pure; any thread.

#include <cstdint>

namespace chordfs {

inline constexpr int kTermBitsPerEpoch = 32, kCutBitsPerEpoch = 40;

constexpr std::uint64_t epoch_of_term(std::uint64_t term) {
  return term >> kTermBitsPerEpoch;
}
/// Returns the term with which an arc goes on after `chordfs recover`.
constexpr std::uint64_t term_after_recovery(std::uint64_t term) {
  return (epoch_of_term(term) + 1) << kTermBitsPerEpoch;
}

constexpr std::uint64_t epoch_of_cut(std::uint64_t cut) {
  return cut >> kCutBitsPerEpoch;
}
constexpr std::uint64_t first_cut_of(std::uint64_t epoch) {
  return epoch << kCutBitsPerEpoch;
}

}  // namespace chordfs
