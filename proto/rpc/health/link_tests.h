#pragma once
// A ping with a payload uses the connection for link tests. The smallest payloads also ask the peer for a test of its
// own.

#include <cstddef>

namespace chordfs {

inline constexpr std::size_t kEmptyTestBytes = 1;
/// The peer is to measure the speed of its link.
inline constexpr std::size_t kAskForTestBytes = 2;
/// The peer is to find out whether its large packets reach the other nodes.
inline constexpr std::size_t kAskForSizeTestBytes = 3;

}  // namespace chordfs
