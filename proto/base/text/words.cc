#include "proto/base/text/words.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "proto/base/text/printable.h"

namespace chordfs {

std::string_view trimmed(std::string_view text) {
  constexpr auto kBlanks = std::to_array<std::string_view>({" ", "\t", "\r", "\n", "\xc2\xa0", "\xef\xbb\xbf"});
  for (auto before = std::string_view::npos; text.size() != before;) {
    before = text.size();
    for (const auto blank : kBlanks) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

std::string lower_case(std::string_view text) {
  std::string out(text);
  for (char& letter : out)
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  return out;
}

std::string count_text(std::uint64_t count, std::string_view noun) {
  return std::to_string(count).append(" ").append(noun).append(count == 1 ? "" : "s");
}

std::string shell_word(std::string_view word) {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("_-+=.,:/@%").contains(c);
  };
  if (!word.empty() && std::ranges::all_of(word, is_plain)) return std::string(word);
  // Only the form $'…' can spell control characters, and bytes that are not UTF-8.
  const bool is_printable = printable(word, word.size()) == word;
  std::string out = is_printable ? "'" : "$'";
  for (const char c : word) {
    if (is_printable)
      out += c == '\'' ? std::string("'\\''") : std::string(1, c);
    else
      out += is_plain(c) ? std::string(1, c) : fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  }
  return out + "'";
}

}  // namespace chordfs
