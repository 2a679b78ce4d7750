#pragma once
// How log lines look: each message is one line of plain text, whatever names and errors from elsewhere stand in it.

#include <string>

namespace chordfs {

/// Sets spdlog's pattern for the default logger. `%*` in it is the message, escaped as by printable().
void set_log_pattern(const std::string& pattern);

}  // namespace chordfs
