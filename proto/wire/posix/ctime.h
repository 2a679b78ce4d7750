#pragma once
// What a change makes of a ctime: in the arc, and in a mount that shows the change before it is committed. Pure; any
// thread.

#include <cstdint>
#include <limits>

namespace chordfs {

/// By no more, in nanoseconds, as long as somebody looks after the clocks.
inline constexpr std::uint64_t kClocksDiffer = 60'000'000'000;

/// It must be seen to have changed, also if the clock that says `at` is behind others'. What a wrong clock once said is
/// not kept up. Both times may be any number: they come from records and from clients.
constexpr std::int64_t ctime_after(std::int64_t before, std::int64_t at) {
  if (at >= before) return at;
  const std::uint64_t behind = static_cast<std::uint64_t>(before) - static_cast<std::uint64_t>(at);
  const bool can_follow = before < std::numeric_limits<std::int64_t>::max();
  return behind < kClocksDiffer && can_follow ? before + 1 : at;
}

}  // namespace chordfs
