#pragma once
// The roles of a directory are one state machine (README.md, "Roles"). Each command asks it before it begins, and again
// within the compare-and-swap that changes the role. Pure; any thread.

#include <array>
#include <cstdint>
#include <string_view>

#include "proto/base/result.h"
#include "proto/wire/settings.pb.h"

namespace chordfs::mirror {

/// A primary is a writable directory that holds a snapshot for another ring. Demoting and promoting are unfinished.
enum class State : std::uint8_t { ordinary, primary, demoting, demoted, secondary, promoting };
inline constexpr std::array<std::string_view, 6> kStateNames{"ordinary", "primary",   "demoting",
                                                             "demoted",  "secondary", "promoting"};

enum class Command : std::uint8_t {
  add,
  set,
  sync,
  pause,
  resume,
  verify,
  demote,
  demote_force,
  promote,
  promote_force,
  rm,
  release,
};
inline constexpr std::array<std::string_view, 12> kCommandNames{
    "add", "set",    "sync", "pause", "resume", "verify", "demote", "demote --force", "promote", "promote --force",
    "rm",  "release"};

State state_of(const wire::RingSettings& settings, std::uint64_t dir);

/// Returns the state that the command leads to, or why it is refused. `primary` and `ordinary` both mean a writable
/// directory, because the holds decide between them.
Result<State> transition(State from, Command command);
Result<void> check_allowed(const wire::RingSettings& settings, std::uint64_t dir, Command command);

}  // namespace chordfs::mirror
