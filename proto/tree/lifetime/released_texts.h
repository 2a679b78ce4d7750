#pragma once
// Before feature::kAnswersWithoutText an arc stores a refusal with its text, and all replicas must store the same
// bytes, whichever version they run. Pure; any thread.

#include <string_view>

namespace chordfs::tree {

/// Returns the text that the released versions store for this refusal.
std::string_view released_text(std::string_view text);

}  // namespace chordfs::tree
