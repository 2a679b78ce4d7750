#pragma once
// These functions clean up the words that people type or paste, and quote the ones that they are to paste. Pure; any
// thread.

#include <cstdint>
#include <string>
#include <string_view>

namespace chordfs {

/// Removes blanks, line ends, no-break spaces and byte order marks from both ends.
std::string_view trimmed(std::string_view text);

/// Changes only the ASCII letters, whatever the locale.
std::string lower_case(std::string_view text);

/// "1 node", "2 nodes"
std::string count_text(std::uint64_t count, std::string_view noun);

/// Returns one line of printable text that bash reads as exactly this word.
std::string shell_word(std::string_view word);

}  // namespace chordfs
