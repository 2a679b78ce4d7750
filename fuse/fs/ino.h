#pragma once
// What files are called below a name.

#include <cstdint>

namespace chordfs {

using Ino = std::uint64_t;
using Handle = std::uint64_t;  ///< Of something open.
/// Names one call of a program, also when another process of the mount serves it once more. 0: no call that could be.
using CallNumber = std::uint64_t;

/// A snapshot is its directory at one cut.
struct SnapshotCut {
  Ino dir = 0;
  std::uint64_t cut = 0;
};

}  // namespace chordfs
