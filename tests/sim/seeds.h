#pragma once
// The environment decides which seeds a simulator test runs:
//   CHORDFS_TEST_FULL=1        the deep tier's number of seeds instead of the quick tier's
//   CHORDFS_SIM_SEEDS=N        N seeds of every scenario
//   CHORDFS_SIM_FIRST_SEED=S   seeds from S on instead of from 1

#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>

namespace chordfs {

/// Returns 0 if the variable is not set or holds no number.
inline std::uint64_t number_in_environment(const char* name) {
  const char* text = std::getenv(name);
  return text == nullptr ? 0 : std::strtoull(text, nullptr, 10);
}

inline bool is_full_size() {
  return number_in_environment("CHORDFS_TEST_FULL") != 0;
}

struct Seeds {
  std::uint64_t quick = 2;
  std::uint64_t deep = 0;

  static std::uint64_t first() {
    const auto wanted = number_in_environment("CHORDFS_SIM_FIRST_SEED");
    return wanted != 0 ? wanted : 1;
  }
  std::uint64_t count() const {
    const auto wanted = number_in_environment("CHORDFS_SIM_SEEDS");
    if (wanted != 0) return wanted;
    return is_full_size() ? deep : quick;
  }
};

/// Returns the parameters of a test suite that runs once for each seed.
inline auto each_of(Seeds seeds) {
  return testing::Range(Seeds::first(), Seeds::first() + seeds.count());
}

}  // namespace chordfs
