#pragma once
// Where the programs of one user keep what must last: /var/lib for root, $XDG_STATE_HOME (by default ~/.local/state)
// for others. Start-up only.

#include <filesystem>

namespace chordfs {

/// Empty: this user has no home.
std::filesystem::path state_directory();

}  // namespace chordfs
