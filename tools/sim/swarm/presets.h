#pragma once
// A preset fixes some of what the swarm draws, so that a few seeds are enough to try one subject. Pure.

#include <cstddef>
#include <span>
#include <string_view>

namespace chordfs::swarm {

struct Config;

struct Preset {
  std::string_view name, what;
  std::size_t nodes_min = 0;  ///< 0: the swarm draws the size of the ring.
  void (*adjust)(Config&) = nullptr;
  bool draws_everything = false;
};

/// The first one is the swarm itself, which fixes nothing.
std::span<const Preset> presets();

}  // namespace chordfs::swarm
