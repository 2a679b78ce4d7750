#include "proto/base/text/quantities.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <optional>
#include <string>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs {
namespace {

using Wide = unsigned __int128;

/// A Term is one number with its unit. The number is `digits` divided by `scale`.
struct Term {
  Wide digits = 0, scale = 1;
  std::string_view unit;

  /// Returns the nearest whole number, or nothing if that needs more than 64 bits.
  std::optional<std::uint64_t> times(std::uint64_t factor) const {
    const auto product = ((digits * factor) + (scale / 2)) / scale;
    if (product > std::numeric_limits<std::uint64_t>::max()) return std::nullopt;
    return static_cast<std::uint64_t>(product);
  }
};

constexpr std::string_view kDigits = "0123456789";
constexpr std::string_view kAlphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

std::string_view take_run(std::string_view& text, std::string_view characters) {
  const auto run = text.substr(0, text.find_first_not_of(characters));
  text.remove_prefix(run.size());
  return run;
}

/// Removes one term from the front of the text. The error is only the reason.
Result<Term> take_term(std::string_view& text) {
  constexpr std::size_t kFractionDigitsMax = 9;
  if (text.starts_with('-')) return {Errc::invalid, "it is negative"};
  if (text.starts_with('+')) text.remove_prefix(1);
  std::string digits(take_run(text, kDigits));
  Term term;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    for (const char digit : take_run(text, kDigits).substr(0, kFractionDigitsMax)) {
      digits += digit;
      term.scale *= 10;
    }
  }
  if (digits.empty()) return {Errc::invalid, "a number is missing"};
  if (text.starts_with(',')) return {Errc::invalid, "a comma may separate thousands or decimals, so write 1500 or 1.5"};
  for (const char digit : digits) {
    term.digits = (term.digits * 10) + static_cast<unsigned>(digit - '0');
    if (term.digits > std::numeric_limits<std::uint64_t>::max()) return {Errc::invalid, "it is too large"};
  }
  text = trimmed(text);
  term.unit = take_run(text, kAlphabet);
  text = trimmed(text);
  return term;
}

std::optional<std::uint64_t> factor_of_prefix(std::string_view typed, std::uint64_t base) {
  auto unit = lower_case(typed);
  for (const std::string_view suffix : {"bytes", "byte", "b"})
    if (unit.ends_with(suffix)) {
      unit.resize(unit.size() - suffix.size());
      break;
    }
  if (unit.empty()) return 1;
  const auto power = std::string_view("kmgtpe").find(unit.front());
  if (power == std::string_view::npos || (unit.size() > 1 && unit.substr(1) != "i")) return std::nullopt;
  std::uint64_t factor = 1;
  for (std::size_t i = 0; i <= power; ++i) factor *= unit.size() > 1 ? 1024 : base;
  return factor;
}

Result<std::uint64_t> parse_with_prefix(std::string_view text, std::uint64_t base) {
  text = trimmed(text);
  // Earlier releases accepted hexadecimal numbers.
  if (std::uint64_t number = 0; text.starts_with("0x")) {
    const auto [end, error] = std::from_chars(text.begin() + 2, text.end(), number, 16);
    if (error == std::errc() && end == text.end()) return number;
  }
  TRY(const auto term, take_term(text));
  const auto factor = factor_of_prefix(term.unit, base);
  if (!factor || !text.empty()) return {Errc::invalid, "the units are K, M, G, T and P"};
  if (*factor == 1 && term.digits % term.scale != 0) return {Errc::invalid, "a fraction needs a unit"};
  const auto value = term.times(*factor);
  if (!value) return {Errc::invalid, "it is too large"};
  // Zero means "no limit" to several options, which a small fraction must not turn into.
  return term.digits == 0 ? 0 : std::max<std::uint64_t>(*value, 1);
}

constexpr std::uint64_t kMinuteSeconds = 60, kHourSeconds = 60 * kMinuteSeconds, kDaySeconds = 24 * kHourSeconds;
constexpr std::uint64_t kWeekSeconds = 7 * kDaySeconds, kYearSeconds = 365 * kDaySeconds;

Result<std::uint64_t> seconds_of_unit(std::string_view typed) {
  constexpr auto kUnits = std::to_array<std::pair<std::string_view, std::uint64_t>>({
      {" s sec secs second seconds ", 1},
      {" m min mins minute minutes ", kMinuteSeconds},
      {" h hr hrs hour hours ", kHourSeconds},
      {" d day days ", kDaySeconds},
      {" w wk week weeks ", kWeekSeconds},
      {" y yr year years ", kYearSeconds},
  });
  const auto unit = lower_case(typed);
  if (typed == "M") return {Errc::invalid, "M may be minutes or months, so write min for minutes, or 30d for a month"};
  if (unit.starts_with("mo")) return {Errc::invalid, "months differ in length, so write 30d"};
  if (unit.empty()) return {Errc::invalid, "the unit is missing, as in 30min, 24h or 7d"};
  for (const auto& [names, seconds] : kUnits)
    if (names.contains(" " + unit + " ")) return seconds;
  return {Errc::invalid, "the units are s, min, h, d, w and y"};
}

Result<std::uint64_t> count_seconds(std::string_view text, BareNumber bare) {
  constexpr auto kWords = std::to_array<std::pair<std::string_view, std::uint64_t>>(
      {{"off", 0}, {"hourly", kHourSeconds}, {"daily", kDaySeconds}, {"weekly", kWeekSeconds}});
  constexpr std::uint64_t kSumMax = 100 * kYearSeconds;
  const auto word = lower_case(text);
  for (const auto& [name, seconds] : kWords)
    if (word == name) return seconds;
  if (word == "monthly") return seconds_of_unit(word);

  std::uint64_t sum = 0;
  for (bool is_first = true; is_first || !text.empty(); is_first = false) {
    TRY(const auto term, take_term(text));
    const bool is_bare =
        is_first && term.unit.empty() && text.empty() && (bare == BareNumber::seconds || term.digits == 0);
    TRY(const auto unit, seconds_of_unit(is_bare ? "s" : term.unit));
    const auto seconds = term.times(unit);
    if (!seconds || *seconds > kSumMax - sum) return {Errc::invalid, "it is too long"};
    if (*seconds == 0 && term.digits != 0) return {Errc::invalid, "it is less than a second"};
    sum += *seconds;
  }
  return sum;
}

Result<std::uint64_t> quoting(Result<std::uint64_t> value, std::string_view text, std::string_view kind) {
  if (value) return value;
  return {Errc::invalid, fmt::format("'{}' is not a valid {}: {}", printable(text), kind, value.error().context)};
}

}  // namespace

Result<std::uint64_t> parse_size(std::string_view text) {
  return quoting(parse_with_prefix(text, 1024), text, "size");
}

Result<std::uint64_t> parse_count(std::string_view text) {
  return quoting(parse_with_prefix(text, 1000), text, "number");
}

Result<std::chrono::seconds> parse_duration(std::string_view text, BareNumber bare) {
  TRY(const auto seconds, quoting(count_seconds(trimmed(text), bare), text, "time"));
  return std::chrono::seconds(seconds);
}

}  // namespace chordfs
