#pragma once
// Times as people type and read them. Thread: main's; moments are in the machine's time zone.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proto/base/result.h"

namespace chordfs::cli {

/// Reads a duration for a setting of the ring, which is at most kSettingTimeMax.
Result<std::chrono::seconds> parse_span(std::string_view text);
/// "24 h", "90 min", "7 d"
std::string span_text(std::chrono::seconds span);

/// Reads ISO 8601 with or without a time, seconds and an offset; "14:03" for today; "yesterday 14:03"; "2h" or "2 hours
/// ago"; "@1766671380". Returns nanoseconds since 1970, as `now` is. A local time that a change of daylight saving time
/// skips or repeats is refused.
Result<std::int64_t> parse_moment(std::string_view text, std::int64_t now);
/// "2026-12-25 14:03:05"
std::string moment_text(std::int64_t nanoseconds);
/// For JSON: seconds since 1970.
double seconds_of(std::int64_t nanoseconds);

}  // namespace chordfs::cli
