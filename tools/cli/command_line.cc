#include "tools/cli/command_line.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <map>

#include "tools/cli/subcommand.h"
#include "tools/cli/suggestion.h"
#include "tools/cli/text.h"

namespace chordfs::cli {

Option Option::required() const {
  return Option(option_->required());
}

Option Option::value_name(const std::string& name) const {
  return Option(option_->type_name(name));
}

Option Option::excludes(Option other) const {
  return Option(option_->excludes(other.option_));
}

Option Option::needs(Option other) const {
  return Option(option_->needs(other.option_));
}

Option Option::check(std::function<std::string(const std::string&)> why_wrong) const {
  return Option(option_->check(std::move(why_wrong)));
}

Option Option::one_of(std::vector<std::string> words) const {
  return Option(option_->check(CLI::IsMember(std::move(words))));
}

Option Option::one_of(std::vector<int> numbers) const {
  return Option(option_->check(CLI::IsMember(std::move(numbers))));
}

Option Option::between(int least, int most) const {
  return Option(option_->check(CLI::Range(least, most)));
}

Option Option::positive() const {
  return Option(option_->check(CLI::PositiveNumber.description("")));
}

Option Option::at_most(std::int64_t most) const {
  return Option(option_->check(CLI::Range(std::int64_t{0}, most).description("")));
}

Option Option::in_bytes() const {
  return Option(option_->transform(CLI::AsSizeValue(/*kb_is_1000=*/false).description("")));
}

Option Option::in_thousands() const {
  return Option(option_->transform(CLI::AsSizeValue(/*kb_is_1000=*/true).description("")));
}

Option Option::in_milliseconds(std::uint64_t least, std::uint64_t most) const {
  const std::map<std::string, std::uint64_t> units{{"s", 1000}, {"min", 60'000}, {"h", 3'600'000}, {"d", 86'400'000}};
  option_->transform(CLI::AsNumberWithUnit(units, CLI::AsNumberWithUnit::UNIT_REQUIRED, "TIME"));
  return Option(option_->check(CLI::Range(least, most)));
}

template <class T>
Option Arguments::option(const std::string& name, T& variable, const std::string& help) const {
  return Option(subcommand_->add_option(name, variable, help));
}
template Option Arguments::option(const std::string&, std::string&, const std::string&) const;
template Option Arguments::option(const std::string&, std::vector<std::string>&, const std::string&) const;
template Option Arguments::option(const std::string&, int&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint16_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint32_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint64_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::optional<std::int64_t>&, const std::string&) const;

Option Arguments::flag(const std::string& name, bool& variable, const std::string& help) const {
  return Option(subcommand_->add_flag(name, variable, help));
}

Option Arguments::flag(const std::string& name, std::function<void()> given, const std::string& help) const {
  return Option(subcommand_->add_flag_callback(name, std::move(given), help));
}

CommandLine::CommandLine(const std::string& description, const std::string& footer)
    : app_(std::make_unique<CLI::App>(description, "chordfs")) {
  app_->footer(footer);
  app_->require_subcommand(1);
  app_->set_version_flag("--version", "chordfs " CHORDFS_VERSION);
  app_->failure_message([this](const CLI::App* failed, const CLI::Error& error) {
    const auto chosen = failed->get_subcommands();
    const auto typed = failed->remaining();
    if (chosen.empty() && !typed.empty() && !typed.front().starts_with('-')) {
      const auto meant = likeliest(typed.front(), subcommands());
      return fmt::format("chordfs: there is no command {}{}\n", printable(typed.front()),
                         meant ? fmt::format(": did you mean chordfs {}?", *meant) : " (see chordfs --help)");
    }
    const std::string name = chosen.empty() ? "chordfs" : "chordfs " + chosen.front()->get_name();
    return fmt::format("{}: {} (see {} --help)\n", name, error.what(), name);
  });
}

CommandLine::~CommandLine() = default;

Arguments CommandLine::add_subcommand(const std::string& name, const std::string& description,
                                      const std::string& footer, std::function<void()> chosen) {
  return Arguments(app_->add_subcommand(name, description)->footer(footer)->callback(std::move(chosen)));
}

std::optional<int> CommandLine::parse(int argc, const char* const* argv) {
  try {
    app_->parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app_->exit(error) == 0 ? kDone : kWrongUsage;
  }
  return std::nullopt;
}

std::vector<std::string> CommandLine::subcommands() const {
  std::vector<std::string> names;
  for (const auto* one : app_->get_subcommands({})) names.push_back(one->get_name());
  return names;
}

std::string CommandLine::help_of(const std::string& subcommand) const {
  return app_->get_subcommand(subcommand)->help();
}

bool CommandLine::takes(const std::string& subcommand, const std::string& option) const {
  return app_->get_subcommand(subcommand)->get_option_no_throw(option) != nullptr;
}

}  // namespace chordfs::cli
