#include "tools/cli/frame/subcommand.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "tools/cli/frame/suggestion.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr const char* kExitCodes =
    "Exit codes: 0 done; 1 failed or interrupted; 2 wrong command line; 3 no node answered.";
}  // namespace

Program::Program()
    : command_line("chordfs",
                   "Administers a ChordFS ring, and reads and writes its files without a mount.\n"
                   "  chordfs ring --via 6000\n"
                   "  chordfs put report.pdf /\n"
                   "  chordfs locate /report.pdf --trace") {
  command_line.set_footer(std::string("\nFor the options of a command: chordfs help put, or chordfs put --help\n") +
                          kExitCodes);
  command_line.add_version_flag();
  command_line.on_unknown_subcommand([this](const std::string& word) {
    const auto meant = likeliest(word, command_line.subcommands());
    return fmt::format("chordfs: there is no command {}{}", printable(word),
                       meant ? fmt::format(": did you mean chordfs {}?", *meant) : " (see chordfs --help)");
  });
}

std::optional<int> Program::parse(std::vector<const char*> words) {
  const auto is = [&](std::size_t at, std::string_view word) { return at < words.size() && words[at] == word; };
  if (is(1, "version") && words.size() == 2) {
    words[1] = "--version";
  } else if (is(1, "help")) {
    words.erase(words.begin() + 1);
    if (is(1, "help") || is(1, "version")) words.resize(1);
    // With --help, a misspelt subcommand would get the general help instead of a suggestion.
    const auto names = command_line.subcommands();
    if (words.size() == 1 || std::ranges::count(names, std::string_view(words[1])) > 0) words.push_back("--help");
  }
  return command_line.parse(static_cast<int>(words.size()), words.data());
}

Arguments add(Program& program, const Description& description, std::function<int(const Shared&)> run) {
  std::string footer = "\nFor example:  " + description.example + "\n";
  if (!description.json.empty()) footer += "--json prints " + description.json + "\n";
  auto chosen = [&program, run = std::move(run), name = description.name] {
    program.shared.name = name;
    program.chosen = [&program, run] { return run(program.shared); };
  };
  const auto sub =
      program.command_line.add_subcommand(description.name, description.what, footer + kExitCodes, std::move(chosen));
  sub.option("--via", program.shared.via,
             "Nodes to ask: PORT, HOST or HOST:PORT[,...] (default: $CHORDFS_VIA, this machine's node, or recently "
             "used nodes)")
      .value_name("PEER");
  sub.flag("--plain", program.shared.plain,
           "Connect to a ring that has no keys, although this user has a key for another ring");
  if (!description.json.empty()) sub.flag("--json", program.shared.json, "Print JSON, for programs");
  return sub;
}

void add_limit(Arguments subcommand, std::uint64_t& limit) {
  subcommand.option("--limit", limit, "Limit the transfer rate, in bytes a second: 500000, 20K, 5M")
      .value_name("RATE")
      .in_bytes();
}

int wrong_usage(const Shared& shared, const std::string& what) {
  fmt::print(stderr, "chordfs {0}: {1} (see chordfs {0} --help)\n", shared.name, printable(what));
  return kWrongUsage;
}

}  // namespace chordfs::cli
