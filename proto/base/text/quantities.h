#pragma once
// All programs read the sizes, counts and durations that people type with these functions. Case and blanks do not
// matter, numbers are decimal and may have a fraction. Pure; any thread.
// Errors: invalid, with one line that quotes the text and says why it is refused.

#include <chrono>
#include <cstdint>
#include <string_view>

#include "proto/base/result.h"

namespace chordfs {

/// Reads "4096", "1.5T" or "64 MiB". Every unit is a power of 1024, also "GB".
Result<std::uint64_t> parse_size(std::string_view text);

/// Reads "5000", "200k" or "1.5M". The units are powers of 1000, unless they contain an i.
Result<std::uint64_t> parse_count(std::string_view text);

/// This says what a duration without a unit means. Zero needs no unit.
enum class BareNumber : std::uint8_t { refused, seconds };

/// Reads "90s", "1h30m", "7 days", "1.5h" or "daily", up to a hundred years. "off" is zero.
Result<std::chrono::seconds> parse_duration(std::string_view text, BareNumber bare = BareNumber::refused);

}  // namespace chordfs
