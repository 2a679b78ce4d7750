// The `chordfs` command: looks at a ring and asks its nodes for things. Here only the parts are put together.
#include <spdlog/spdlog.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <exception>

#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/streams.h"

int main(int argc, char** argv) {
  using namespace chordfs::cli;
  // What goes wrong is one line of ours; the log is for programs that run on.
  spdlog::set_level(spdlog::level::off);
  std::signal(SIGPIPE, SIG_IGN);
  Program program;
  add_all(program);
  if (const auto code = program.parse({argv, argv + argc})) return *code;
  defer_output_errors();
  try {
    int code = program.chosen();
    const int error = flush_output();
    if (error != 0 && error != EPIPE)
      std::fprintf(stderr, "chordfs: cannot write to standard output: %s\n", std::strerror(error));
    return error == 0 || code != kDone ? code : kFailed;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "chordfs: %s\n", error.what());
    return kFailed;
  }
}
