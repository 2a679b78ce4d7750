#include "proto/base/process/config_file.h"

#include <fmt/format.h>
#include <toml++/toml.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs {
namespace {

/// An array or a string may continue over so many lines.
constexpr std::size_t kValueLinesMax = 1000;

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const auto end = std::min(text.find_first_of("\r\n"), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(end);
    text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<std::size_t>(1, text.size()));
  }
  return lines;
}

/// Returns a string, or the elements of an array. Numbers stay as they were typed, because a ring's ID may look like
/// one.
std::optional<std::string> toml_value(const std::string& text) {
  toml::table parsed;
  try {
    parsed = toml::parse("value = " + text);
  } catch (const toml::parse_error&) {
    return std::nullopt;
  }
  const auto value = parsed["value"];
  const auto* array = value.as_array();
  if (array == nullptr) return value.value_exact<std::string>();
  std::string joined;
  for (const auto& element : *array) {
    if (!element.is_string() && !element.is_integer()) return std::nullopt;
    joined += joined.empty() ? "" : ",";
    joined += element.is_string() ? element.value_or(std::string()) : std::to_string(element.value_or(std::int64_t{0}));
  }
  return joined;
}

/// Returns the text between a pair of quotes, also those that a word processor has put in, if only a comment follows.
std::optional<std::string> between_quotes(std::string_view text) {
  constexpr auto kQuotes = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"\"", "\""}, {"'", "'"}, {"`", "`"}, {"“", "”"}, {"”", "”"}, {"„", "“"}, {"‘", "’"}, {"«", "»"}});
  for (const auto& [open, close] : kQuotes) {
    if (!text.starts_with(open)) continue;
    for (auto end = text.find(close, open.size()); end != std::string_view::npos; end = text.find(close, end + 1))
      if (const auto rest = trimmed(text.substr(end + close.size())); rest.empty() || rest.starts_with('#'))
        return std::string(text.substr(open.size(), end - open.size()));
  }
  return std::nullopt;
}

std::string_view without_comment(std::string_view text) {
  return trimmed(text.substr(0, text.find('#')));
}

class ConfigReader {
 public:
  explicit ConfigReader(std::string_view text) : lines_(lines_of(text)) {}

  Result<Config> read() && {
    while (next_ < lines_.size()) {
      const auto line = trimmed(lines_[next_++]);
      line_ = next_;
      // Earlier releases skipped every line that is too short to set an option.
      if (line.size() < 3 || line.starts_with('#') || line.starts_with(';')) continue;
      if (lower_case(without_comment(line)) == "[default]") continue;
      if (line.starts_with('['))
        return refusal(
            fmt::format("{} begins a section, but this file must not have sections: remove the line", printable(line)));
      TRY_VOID(read_option(line));
    }
    return std::move(config_);
  }

 private:
  Error refusal(std::string_view why) const { return {Errc::invalid, fmt::format("{}: {}", line_, why)}; }

  Result<void> read_option(std::string_view line) {
    const auto equals = without_comment(line).find('=');
    const auto key = trimmed(without_comment(line).substr(0, equals));
    ConfigOption option{.name = between_quotes(key).value_or(std::string(key)), .value = "true", .line = line_};
    std::ranges::replace(option.name, '_', '-');
    if (equals != std::string_view::npos) {
      option.is_array = trimmed(line.substr(equals + 1)).starts_with('[');
      TRY(option.value, read_value(trimmed(line.substr(equals + 1))));
    }
    const auto earlier = std::ranges::find(config_.options, option.name, &ConfigOption::name);
    const bool follows_itself = std::exchange(last_name_, option.name) == option.name;
    if (earlier == config_.options.end()) {
      config_.options.push_back(std::move(option));
      return {};
    }
    // Earlier releases took the first value, unless the second one came directly after it.
    const auto twice = fmt::format("{} is already set in line {}", printable(option.name), earlier->line);
    if (follows_itself) return refusal(twice + ": remove one of the two");
    config_.warnings.push_back(refusal(twice + ", and that earlier line takes effect: remove one of the two").context);
    return {};
  }

  Result<std::string> read_value(std::string_view first) {
    std::string text(first);
    auto value = toml_value(text);
    const bool may_continue = first.starts_with('[') || first.starts_with(R"(""")") || first.starts_with("'''");
    for (auto more = next_; !value && may_continue && more < std::min(lines_.size(), next_ + kValueLinesMax); ++more) {
      value = toml_value(text.append("\n").append(lines_[more]));
      if (value) next_ = more + 1;
    }
    if (!value) value = between_quotes(first);
    if (value) return *std::move(value);
    if (first.starts_with('[')) return read_loose_array(first);
    const auto bare = without_comment(first);
    if (bare.starts_with('"') || bare.starts_with('\''))
      config_.warnings.push_back(refusal("a quote is not closed, so it is taken as part of the value").context);
    return std::string(bare);
  }

  /// Reads an array whose elements need no quotes. An IPv6 address in brackets with its port is no array.
  Result<std::string> read_loose_array(std::string_view first) {
    std::string text(without_comment(first));
    if (text.contains(']') && !text.ends_with(']')) return text;
    while (!text.ends_with(']')) {
      if (next_ == lines_.size()) return refusal("the ] of this list is missing");
      text += without_comment(lines_[next_++]);
    }
    std::erase_if(text, [](char c) { return c == '"' || c == '\''; });
    return std::string(trimmed(std::string_view(text).substr(1, text.size() - 2)));
  }

  std::vector<std::string_view> lines_;
  std::size_t next_ = 0;  ///< This is the index of the first line that was not read.
  std::size_t line_ = 0;  ///< The current option begins in this line, counted from 1.
  std::string last_name_;
  Config config_;
};

}  // namespace

std::string Config::value_of(std::string_view name) const {
  const auto found = std::ranges::find(options, name, &ConfigOption::name);
  return found == options.end() ? std::string() : found->value;
}

Result<Config> parse_config(std::string_view text) {
  if (text.contains('\0')) return {Errc::invalid, "1: the file is binary or UTF-16: save it as UTF-8"};
  return ConfigReader(text).read();
}

}  // namespace chordfs
