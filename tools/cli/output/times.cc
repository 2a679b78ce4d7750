#include "tools/cli/output/times.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <array>
#include <charconv>
#include <ctime>
#include <limits>

#include "proto/wire/settings.h"

namespace chordfs::cli {

namespace {
constexpr std::int64_t kNanoseconds = 1'000'000'000;

struct TimeUnit {
  std::string_view name;
  std::int64_t seconds;
};
constexpr std::array<TimeUnit, 4> kTimeUnits{{{"d", 86'400}, {"h", 3600}, {"min", 60}, {"s", 1}}};
}  // namespace

std::optional<std::chrono::seconds> parse_span(std::string_view text) {
  if (text == "0" || text == "off") return std::chrono::seconds(0);
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc()) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  if (text.starts_with(' ')) text.remove_prefix(1);
  for (const auto& unit : kTimeUnits)
    if (const std::chrono::seconds span(number * unit.seconds); text == unit.name && span <= kSettingTimeMax)
      return span;
  return std::nullopt;
}

std::string span_text(std::chrono::seconds span) {
  // People say "24 h" for one day.
  for (const auto& unit : kTimeUnits)
    if (span.count() % unit.seconds == 0 && span.count() >= (unit.name == "d" ? 2 : 1) * unit.seconds)
      return fmt::format("{} {}", span.count() / unit.seconds, unit.name);
  return "0 s";
}

std::optional<std::int64_t> parse_moment(const std::string& text, std::int64_t now) {
  if (const auto ago = parse_span(text); ago && ago->count() > 0) return now - ago->count() * kNanoseconds;
  const std::time_t today = now / kNanoseconds;
  for (const auto* format : {"%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M", "%Y-%m-%d",
                             "%H:%M:%S", "%H:%M"}) {
    std::tm local{};
    localtime_r(&today, &local);
    local.tm_hour = local.tm_min = local.tm_sec = 0;
    const char* end = strptime(text.c_str(), format, &local);
    if (end == nullptr || *end != '\0') continue;
    local.tm_isdst = -1;
    const auto day = local.tm_mday;
    const auto seconds = std::mktime(&local);
    // mktime(3) makes a day in March of the 30th of February.
    if (seconds < 0 || seconds > std::numeric_limits<std::int64_t>::max() / kNanoseconds || local.tm_mday != day) break;
    return seconds * kNanoseconds;
  }
  return std::nullopt;
}

std::string moment_text(std::int64_t nanoseconds) {
  const std::time_t seconds = nanoseconds / kNanoseconds;
  std::tm local{};
  return localtime_r(&seconds, &local) == nullptr ? "?" : fmt::format("{:%Y-%m-%d %H:%M:%S}", local);
}

double seconds_of(std::int64_t nanoseconds) {
  return static_cast<double>(nanoseconds) / kNanoseconds;
}

}  // namespace chordfs::cli
