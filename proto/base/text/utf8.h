#pragma once
// Whether a text is UTF-8, and how it is made so: JSON and protobuf take nothing else. Pure; any thread.

#include <string>
#include <string_view>

namespace chordfs {

bool is_utf8(std::string_view text);
/// What is not UTF-8 becomes U+FFFD.
std::string utf8(std::string_view text);

}  // namespace chordfs
