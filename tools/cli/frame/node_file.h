#pragma once
// The options of a machine's node in /etc/chordfs/node.toml: changes lines and leaves all others, with their comments,
// as they are.

#include <string>
#include <string_view>

namespace chordfs::cli {

inline constexpr const char* kNodeFile = "/etc/chordfs/node.toml";

/// [HOST:]PORT of the node that the file's text describes; empty if it names no port.
std::string node_in(std::string_view text);
/// The same of this machine's file.
std::string node_of_machine();

/// The file's text with `name = value`: in the line that says so, else in the one that shows it behind a `#`, else in a
/// new one at the end. `value` as TOML writes it.
std::string with_option(std::string text, std::string_view name, std::string_view value);

}  // namespace chordfs::cli
