#include "proto/base/text/utf8.h"

#include <algorithm>

namespace chordfs {

namespace {
/// Bytes of the UTF-8 character that begins here; 0 if none does (Unicode 15, table 3-7).
std::size_t utf8_length(std::string_view text) {
  auto at = [&](std::size_t i) { return i < text.size() ? static_cast<unsigned char>(text[i]) : 0U; };
  auto next = [&](std::size_t i) { return (at(i) & 0xC0U) == 0x80U; };
  auto first = at(0);
  if (first < 0x80) return 1;
  if (first >= 0xC2 && first < 0xE0) return next(1) ? 2 : 0;
  if (first >= 0xE0 && first < 0xF0) {
    bool overlong = first == 0xE0 && at(1) < 0xA0;
    bool surrogate = first == 0xED && at(1) >= 0xA0;
    return next(1) && next(2) && !overlong && !surrogate ? 3 : 0;
  }
  if (first >= 0xF0 && first < 0xF5) {
    bool overlong = first == 0xF0 && at(1) < 0x90;
    bool beyond = first == 0xF4 && at(1) >= 0x90;
    return next(1) && next(2) && next(3) && !overlong && !beyond ? 4 : 0;
  }
  return 0;
}
}  // namespace

bool is_utf8(std::string_view text) {
  while (!text.empty()) {
    auto length = utf8_length(text);
    if (length == 0) return false;
    text.remove_prefix(length);
  }
  return true;
}

std::string utf8(std::string_view name) {
  std::string out;
  while (!name.empty()) {
    const auto length = utf8_length(name);
    out += length == 0 ? "\xEF\xBF\xBD" : name.substr(0, length);
    name.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

}  // namespace chordfs
