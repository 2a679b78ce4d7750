#pragma once
// A block lies in its file behind a header (daemon/store/FORMAT.md). A large block is received at the same offset
// within a page of memory, so that direct I/O can write it to the disk without a copy.

#include <cstddef>

namespace chordfs {

/// One checksum covers so many bytes, so a read verifies whole pieces.
inline constexpr std::size_t kPieceBytes = 16U << 10;
/// Files of this size bypass the page cache.
inline constexpr std::size_t kDirectBytesMin = 256U << 10;

constexpr std::size_t block_header_bytes(std::size_t length) {
  return 52 + (length + kPieceBytes - 1) / kPieceBytes * 4;
}

}  // namespace chordfs
