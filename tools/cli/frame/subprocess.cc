// Without this Boost.Process needs Boost.Filesystem.
#define BOOST_PROCESS_USE_STD_FS

#include "tools/cli/frame/subprocess.h"

#include <boost/process/args.hpp>
#include <boost/process/child.hpp>
#include <boost/process/exe.hpp>
#include <boost/process/io.hpp>
#include <boost/process/pipe.hpp>
#include <boost/process/search_path.hpp>
#include <filesystem>
#include <iterator>

namespace chordfs::cli {

Ended run_program(std::vector<std::string> command, const std::string& input, Complaints complaints) {
  namespace process = boost::process;
  const auto& name = command.front();
  const auto program = name.starts_with('/') ? std::filesystem::path(name) : process::search_path(name);
  if (program.empty()) return {.code = 1, .output = {}};
  command.erase(command.begin());
  process::opstream in;
  process::ipstream out;
  // clang-format off
  auto child = complaints == Complaints::shown
      ? process::child(program, process::args(command), process::std_in < in, process::std_out > out)
      : process::child(program, process::args(command), process::std_in < in, (process::std_out & process::std_err) > out);
  // clang-format on
  in << input << '\n' << std::flush;
  in.pipe().close();
  Ended ended;
  ended.output.assign(std::istreambuf_iterator<char>(out), {});
  child.wait();
  ended.code = child.exit_code();
  return ended;
}

}  // namespace chordfs::cli
