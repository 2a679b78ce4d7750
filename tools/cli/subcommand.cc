#include "tools/cli/subcommand.h"

#include <fmt/format.h>

#include "tools/cli/suggestion.h"
#include "tools/cli/text.h"

namespace chordfs::cli {

namespace {
constexpr const char* kExitCodes =
    "Exit codes: 0 done; 1 failed or interrupted; 2 wrong command line; 3 no node answered.";

/// What was typed instead of a subcommand, and what was probably meant; empty: nothing was.
std::string no_subcommand(const CLI::App& app) {
  const auto typed = app.remaining();
  if (typed.empty() || typed.front().starts_with('-')) return {};
  std::vector<std::string> names;
  for (const auto* one : app.get_subcommands([](const CLI::App*) { return true; })) names.push_back(one->get_name());
  const auto meant = likeliest(typed.front(), names);
  return fmt::format("chordfs: there is no command {}{}\n", printable(typed.front()),
                     meant ? fmt::format(": did you mean chordfs {}?", *meant) : " (see chordfs --help)");
}
}  // namespace

Program::Program()
    : app("Looks at a ChordFS ring, and reads and writes its files without a mount.\n"
          "  chordfs ring --via 6000\n"
          "  chordfs put report.pdf /\n"
          "  chordfs locate /report.pdf --trace",
          "chordfs") {
  app.footer(std::string("\nEach says more with --help: chordfs put --help\n") + kExitCodes);
  app.require_subcommand(1);
  app.set_version_flag("--version", "chordfs " CHORDFS_VERSION);
  app.failure_message([](const CLI::App* failed, const CLI::Error& error) {
    auto chosen = failed->get_subcommands();
    if (auto text = chosen.empty() ? no_subcommand(*failed) : std::string(); !text.empty()) return text;
    std::string name = chosen.empty() ? "chordfs" : "chordfs " + chosen.front()->get_name();
    return fmt::format("{}: {} (see {} --help)\n", name, error.what(), name);
  });
}

CLI::App* add(Program& program, const Description& description, std::function<int(const Shared&)> run) {
  auto* sub = program.app.add_subcommand(description.name, description.what);
  std::string footer = "\nFor example:  " + description.example + "\n";
  sub->add_option("--via", program.shared.via,
                  "Node(s) to ask, PORT or HOST:PORT[,...] (default: $CHORDFS_VIA, that of `chordfs setup`, 6000)")
      ->type_name("PEER");
  sub->add_flag("--plain", program.shared.plain, "The ring has no keys, though this user has a key of another one");
  if (!description.json.empty()) {
    sub->add_flag("--json", program.shared.json, "Print JSON, for programs");
    footer += "--json prints " + description.json + "\n";
  }
  sub->footer(footer + kExitCodes);
  sub->callback([&program, run = std::move(run), name = description.name] {
    program.shared.name = name;
    program.chosen = [&program, run] { return run(program.shared); };
  });
  return sub;
}

void add_limit(CLI::App& subcommand, std::uint64_t& limit) {
  subcommand.add_option("--limit", limit, "No more than so many bytes a second: 500000, 20K, 5M")
      ->type_name("RATE")
      ->transform(CLI::AsSizeValue(false).description(""));
}

int wrong_usage(const Shared& shared, const std::string& what) {
  fmt::print(stderr, "chordfs {0}: {1} (see chordfs {0} --help)\n", shared.name, printable(what));
  return kWrongUsage;
}

void add_all(Program& program) {
  add_ring(program);
  add_status(program);
  add_watch(program);
  add_top(program);
  add_doctor(program);
  add_explain(program);
  add_fingers(program);
  add_files(program);
  add_locate(program);
  add_verify(program);
  add_can_stop(program);
  add_leave(program);
  add_forget(program);
  add_recover(program);
  add_upgrade(program);
  add_invite(program);
  add_join(program);
  add_setup(program);
  add_keys(program);
  add_revoke(program);
  add_secure(program);
  add_ls(program);
  add_cat(program);
  add_put(program);
  add_get(program);
  add_mkdir(program);
  add_mv(program);
  add_rm(program);
  add_trash(program);
  add_restore(program);
  add_keep_deleted(program);
  add_snapshot(program);
  add_du(program);
  add_quota(program);
  add_replicas(program);
}

}  // namespace chordfs::cli
