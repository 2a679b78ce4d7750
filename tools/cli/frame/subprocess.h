#pragma once
// run_program() runs another program to its end, without a shell. Thread: main's; blocks.

#include <cstdint>
#include <string>
#include <vector>

namespace chordfs::cli {

struct Ended {
  int code = 0;
  std::string output;
};

/// This says where the program's standard error goes.
enum class Complaints : std::uint8_t { shown, in_output };

/// Secrets belong into `input`, because every user can read a command line. A program that is missing ends with 1.
Ended run_program(std::vector<std::string> command, const std::string& input = {},
                  Complaints complaints = Complaints::shown);

}  // namespace chordfs::cli
