#pragma once
// Which of these names somebody meant who typed another one.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace chordfs::cli {

/// The name that differs by the fewest letters added, left out, changed or swapped with the next one. Nothing, if the
/// typed word differs from all by more than a third of its letters.
std::optional<std::string> likeliest(std::string_view typed, const std::vector<std::string>& names);

}  // namespace chordfs::cli
