#pragma once
// How many seeds a test runs: CHORDFS_SIM_SEEDS in the environment, or its usual number.

#include <cstdint>
#include <cstdlib>

namespace chordfs {

inline std::uint64_t seeds_or(std::uint64_t usual) {
  const char* wanted = std::getenv("CHORDFS_SIM_SEEDS");
  const auto number = wanted == nullptr ? 0 : std::strtoull(wanted, nullptr, 10);
  return number == 0 ? usual : number;
}

/// Under sanitizers everything takes ten times as long: a look at a few seeds, not the whole list.
inline bool few_seeds() {
  return seeds_or(8) < 8;
}

}  // namespace chordfs
