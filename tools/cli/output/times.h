#pragma once
// Times as people type and read them. Thread: main's; moments are in the machine's time zone.

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace chordfs::cli {

/// "90s", "30min", "24h", "7d"; "0" and "off". Nothing: it is none of these, or longer than kSettingTimeMax.
std::optional<std::chrono::seconds> parse_span(std::string_view text);
/// "24 h", "90 min", "7 d"
std::string span_text(std::chrono::seconds span);

/// "2026-12-25 14:03:05", the same with T, without seconds or without a time; "14:03" for today; "2h" for so long ago.
/// Nanoseconds since 1970, as `now` is.
std::optional<std::int64_t> parse_moment(const std::string& text, std::int64_t now);
/// "2026-12-25 14:03:05"
std::string moment_text(std::int64_t nanoseconds);
/// For JSON: seconds since 1970.
double seconds_of(std::int64_t nanoseconds);

}  // namespace chordfs::cli
