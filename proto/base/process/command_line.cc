#include "proto/base/process/command_line.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdlib>
#include <sstream>

#include "proto/base/text/printable.h"

namespace chordfs {

namespace {
/// Editors on Windows begin a file with a byte order mark, which this reader skips.
class ConfigFile final : public CLI::ConfigTOML {
 public:
  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override {
    constexpr std::string_view kMark = "\xef\xbb\xbf";
    for (std::size_t i = 0; i < kMark.size() && input.peek() == static_cast<unsigned char>(kMark[i]); ++i) input.get();
    return CLI::ConfigTOML::from_config(input);
  }
};
}  // namespace

Option Option::required() const {
  return Option(option_->required());
}

Option Option::not_required() const {
  return Option(option_->required(false));
}

Option Option::one_value_each() const {
  return Option(option_->allow_extra_args(false));
}

Option Option::from_environment(const std::string& variable) const {
  return Option(option_->envname(variable));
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

Option Option::between(std::uint64_t least, std::uint64_t most) const {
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
  option_->transform(CLI::AsNumberWithUnit(units, CLI::AsNumberWithUnit::UNIT_REQUIRED).description(""));
  return Option(option_->check(CLI::Range(least, most).description("")));
}

template <class T>
Option Arguments::option(const std::string& name, T& variable, const std::string& help) const {
  return Option(app_->add_option(name, variable, help));
}
template Option Arguments::option(const std::string&, std::string&, const std::string&) const;
template Option Arguments::option(const std::string&, std::vector<std::string>&, const std::string&) const;
template Option Arguments::option(const std::string&, int&, const std::string&) const;
template Option Arguments::option(const std::string&, std::int64_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint16_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint32_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::uint64_t&, const std::string&) const;
template Option Arguments::option(const std::string&, std::optional<std::int64_t>&, const std::string&) const;

Option Arguments::flag(const std::string& name, bool& variable, const std::string& help) const {
  return Option(app_->add_flag(name, variable, help));
}

Option Arguments::flag(const std::string& name, std::function<void()> given, const std::string& help) const {
  return Option(app_->add_flag_callback(name, std::move(given), help));
}

void Arguments::ignored_flag(const std::string& name, const std::string& help) const {
  app_->add_flag(name)->description(help);
}

void Arguments::ignored_option(const std::string& name, const std::string& help) const {
  app_->add_option(name)->description(help);
}

CommandLine::CommandLine(const std::string& program, const std::string& description)
    : app_(std::make_unique<CLI::App>(description, program)) {
  app_->failure_message([this](const CLI::App*, const CLI::Error& error) { return explain(error) + "\n"; });
}

CommandLine::~CommandLine() = default;

Arguments CommandLine::arguments() {
  return Arguments(app_.get());
}

void CommandLine::set_footer(const std::string& footer) {
  app_->footer(footer);
}

void CommandLine::add_version_flag() {
  app_->set_version_flag("--version", app_->get_name() + " " CHORDFS_VERSION);
}

Option CommandLine::add_config_file(const std::string& name, const std::string& help) {
  app_->config_formatter(std::make_shared<ConfigFile>());
  app_->allow_config_extras(CLI::config_extras_mode::error);
  return Option(app_->set_config(name, "", help));
}

Arguments CommandLine::add_subcommand(const std::string& name, const std::string& description,
                                      const std::string& footer, std::function<void()> chosen) {
  app_->require_subcommand(1);
  return Arguments(app_->add_subcommand(name, description)->group(group_)->footer(footer)->callback(std::move(chosen)));
}

void CommandLine::on_unknown_subcommand(std::function<std::string(const std::string&)> explain) {
  explain_unknown_subcommand_ = std::move(explain);
}

std::optional<int> CommandLine::parse(int argc, const char* const* argv) {
  try {
    app_->parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app_->exit(error) == 0 ? 0 : kWrongUsage;
  }
  return std::nullopt;
}

std::string CommandLine::explain(const CLI::Error& error) const {
  std::string name = app_->get_name();
  if (error.get_name() == "ConfigError") {
    // CLI11 says "INI was not able to parse NAME".
    const std::string_view what = error.what();
    return fmt::format("{0}: {1}: {2} is no option of {0}", name, printable(app_->get_config_ptr()->as<std::string>()),
                       printable(what.substr(what.rfind(' ') + 1)));
  }
  const auto unknown = app_->remaining();
  if (const auto chosen = app_->get_subcommands(); !chosen.empty())
    name += " " + chosen.front()->get_name();
  else if (explain_unknown_subcommand_ && !unknown.empty() && !unknown.front().starts_with('-'))
    return explain_unknown_subcommand_(unknown.front());
  return fmt::format("{0}: {1} (see {0} --help)", name, error.what());
}

bool CommandLine::was_given(const std::string& option) const {
  return app_->count(option) > 0;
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

std::optional<std::uint64_t> parse_bytes(std::string text) {
  try {
    if (text.starts_with('-') || !CLI::AsSizeValue(/*kb_is_1000=*/false)(text).empty()) return std::nullopt;
  } catch (const CLI::Error&) {
    return std::nullopt;
  }
  return std::strtoull(text.c_str(), nullptr, 10);
}

std::map<std::string, std::string> parse_config(std::string_view text) {
  std::istringstream lines{std::string(text)};
  std::map<std::string, std::string> values;
  for (const auto& item : ConfigFile().from_config(lines))
    if (item.inputs.size() == 1) values[item.fullname()] = item.inputs.front();
  return values;
}

}  // namespace chordfs
