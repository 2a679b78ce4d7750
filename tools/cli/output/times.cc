#include "tools/cli/output/times.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <array>
#include <charconv>
#include <ctime>
#include <limits>
#include <optional>
#include <set>

#include "proto/base/text/printable.h"
#include "proto/base/text/quantities.h"
#include "proto/base/text/words.h"
#include "proto/wire/settings.h"

namespace chordfs::cli {

namespace {
constexpr std::int64_t kNanoseconds = 1'000'000'000;

struct TimeUnit {
  std::string_view name;
  std::int64_t seconds;
};
constexpr std::array<TimeUnit, 4> kTimeUnits{{{"d", 86'400}, {"h", 3600}, {"min", 60}, {"s", 1}}};

/// A ClockTime is a date and a time of day as they were typed.
struct ClockTime {
  std::tm fields{};
  std::int64_t nanoseconds = 0;
  std::optional<std::int64_t> seconds_east;  ///< This is missing for the machine's own time zone.
};

/// Removes what strptime(3) reads by one of the formats from the front of the text.
bool take_fields(std::string& text, std::initializer_list<const char*> formats, std::tm& fields) {
  for (const auto* format : formats) {
    auto read = fields;
    if (const char* end = strptime(text.c_str(), format, &read)) {
      text = std::string(end);
      fields = read;
      return true;
    }
  }
  return false;
}

std::int64_t take_fraction(std::string& text) {
  if (!text.starts_with('.') && !text.starts_with(',')) return 0;
  const auto end = std::min(text.find_first_not_of("0123456789", 1), text.size());
  auto digits = text.substr(1, end - 1);
  text.erase(0, end);
  digits.resize(9, '0');
  return std::stoll(digits);
}

/// `text` is in lower case. `today` gives the date if the text has none.
std::optional<ClockTime> read_clock_time(std::string text, const std::tm& today) {
  ClockTime time{.fields = today, .seconds_east = {}};
  time.fields.tm_hour = time.fields.tm_min = time.fields.tm_sec = 0;
  const bool has_date = take_fields(text, {"%Y-%m-%dt", "%Y-%m-%d"}, time.fields);
  if (!take_fields(text, {" %H:%M:%S", " %H:%M"}, time.fields) && !has_date) return std::nullopt;
  time.nanoseconds = take_fraction(text);
  text = std::string(trimmed(text));
  if (std::tm zone{}; text == "z" || text == "utc" || text == "gmt")
    time.seconds_east = 0;
  else if (take_fields(text, {"%z"}, zone) && text.empty())
    time.seconds_east = zone.tm_gmtoff;
  else if (!text.empty())
    return std::nullopt;
  return time;
}

/// Returns each second at which a clock shows this time: none for 30 February, two when summer time ends.
std::set<std::int64_t> seconds_showing(const ClockTime& time) {
  std::set<std::int64_t> found;
  for (const int is_summer : {0, 1}) {
    auto fields = time.fields;
    fields.tm_isdst = is_summer;
    const auto seconds = time.seconds_east ? timegm(&fields) - *time.seconds_east : std::mktime(&fields);
    if (fields.tm_mday == time.fields.tm_mday && fields.tm_hour == time.fields.tm_hour &&
        fields.tm_min == time.fields.tm_min)
      found.insert(seconds);
  }
  return found;
}

/// The error is only the reason.
Result<std::int64_t> read_moment(std::string_view typed, std::int64_t now) {
  constexpr auto kSecondsMax = (std::numeric_limits<std::int64_t>::max() / kNanoseconds) - 1;
  auto text = lower_case(typed);
  if (text == "now") return now;
  if (text == "yesterday") return read_moment("24h", now);
  if (text.ends_with(" ago")) typed.remove_suffix(4);
  if (const auto ago = parse_duration(typed); ago && ago->count() > 0) return now - (ago->count() * kNanoseconds);
  if (text.contains('/')) return {Errc::invalid, "the order of day and month is ambiguous, so write 2026-12-25"};
  if (std::int64_t seconds = -1; text.starts_with('@')) {
    const auto* const end = text.data() + text.size();
    if (std::from_chars(text.data() + 1, end, seconds).ptr == end && seconds >= 0 && seconds <= kSecondsMax)
      return seconds * kNanoseconds;
  }

  const std::time_t this_second = now / kNanoseconds;
  std::tm day{};
  localtime_r(&this_second, &day);
  if (text.starts_with("yesterday ")) {
    --day.tm_mday;
    timegm(&day);
  }
  if (text.starts_with("yesterday ") || text.starts_with("today ")) text.erase(0, text.find(' '));
  const auto time = read_clock_time(text, day);
  if (!time) return {Errc::invalid, "write '2026-12-25 14:03', 2026-12-25T13:03Z, 14:03 or '2 hours ago'"};
  const auto seconds = seconds_showing(*time);
  if (seconds.size() > 1)
    return {Errc::invalid, "that local time occurs twice when summer time ends, so add the UTC offset, as in +02:00"};
  if (seconds.empty() || *seconds.begin() < 0 || *seconds.begin() > kSecondsMax)
    return {Errc::invalid, "that date or time does not exist in this time zone"};
  return (*seconds.begin() * kNanoseconds) + time->nanoseconds;
}
}  // namespace

Result<std::chrono::seconds> parse_span(std::string_view text) {
  TRY(const auto span, parse_duration(text));
  if (span > kSettingTimeMax)
    return {Errc::invalid, fmt::format("'{}' is not a duration of up to ten years", printable(text))};
  return span;
}

std::string span_text(std::chrono::seconds span) {
  // People say "24 h" for one day.
  for (const auto& unit : kTimeUnits)
    if (span.count() % unit.seconds == 0 && span.count() >= (unit.name == "d" ? 2 : 1) * unit.seconds)
      return fmt::format("{} {}", span.count() / unit.seconds, unit.name);
  return "0 s";
}

Result<std::int64_t> parse_moment(std::string_view text, std::int64_t now) {
  auto moment = read_moment(trimmed(text), now);
  if (!moment)
    return {Errc::invalid, fmt::format("'{}' is not a valid time: {}", printable(text), moment.error().context)};
  return moment;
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
