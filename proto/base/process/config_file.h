#pragma once
// parse_config() reads a file of options, such as node.toml. Pure; any thread.
//
// The file is TOML, and toml++ reads its strings and arrays. Earlier releases also took lines that are not TOML: values
// without quotes, flags without a value, comments after a semicolon. These keep their meaning.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/result.h"

namespace chordfs {

struct ConfigOption {
  std::string name;
  std::string value;  ///< The elements of an array have commas between them.
  std::size_t line = 0;
  bool is_array = false;
};

struct Config {
  std::vector<ConfigOption> options;
  std::vector<std::string> warnings;  ///< Each begins with a line number and a colon.

  /// Returns an empty text if the file does not set the option.
  std::string value_of(std::string_view name) const;
};

/// Errors: invalid, with a context that begins with a line number and a colon.
Result<Config> parse_config(std::string_view text);

}  // namespace chordfs
