#include "proto/base/process/command_line.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdlib>
#include <sstream>
#include <type_traits>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs {

namespace {
/// ConfigFormat passes the options of a file to CLI11, and keeps them with their lines in `config`.
class ConfigFormat final : public CLI::ConfigTOML {
 public:
  ConfigFormat(const CLI::App& app, chordfs::Config& config) : app_(app), config_(config) {}

  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override {
    const auto file = printable(app_.get_config_ptr()->as<std::string>());
    auto parsed = parse_config(std::string(std::istreambuf_iterator<char>(input), {}));
    if (!parsed) throw CLI::ConfigError(fmt::format("{}:{}", file, parsed.error().context));
    config_ = *std::move(parsed);
    for (const auto& warning : config_.warnings) fmt::print(stderr, "{}: {}:{}\n", app_.get_name(), file, warning);

    std::vector<CLI::ConfigItem> items;
    std::vector<ConfigOption> used;
    for (const auto& option : config_.options) {
      const auto* known = app_.get_option_no_throw("--" + option.name);
      if (known == nullptr)
        throw CLI::ConfigError(fmt::format("{}:{}: {} is not an option of {}", file, option.line,
                                           printable(option.name), app_.get_name()));
      if (!known->empty()) continue;
      // A plain string stays whole, so a single path may contain a comma.
      const bool is_list = option.is_array && known->get_items_expected_max() > 1;
      items.push_back({.parents = {},
                       .name = option.name,
                       .inputs = is_list ? CLI::detail::split(option.value, ',') : std::vector{option.value}});
      used.push_back({.name = known->get_lnames().front(), .value = option.value, .line = option.line});
    }
    config_.options = std::move(used);
    return items;
  }

 private:
  const CLI::App& app_;
  chordfs::Config& config_;
};

/// Returns a CLI11 transformation that replaces a value by the number that `parse` reads in it.
template <class Parse>
CLI::Validator to_number(Parse parse) {
  const auto transform = [parse](std::string& text) {
    const auto number = parse(text);
    if (!number) return number.error().context;
    text = std::to_string(*number);
    return std::string();
  };
  return {transform, ""};
}

/// CLI11 would take a number with a leading zero for octal.
std::string without_leading_zeros(std::string& text) {
  text = std::string(trimmed(text));
  if (!text.empty() && text.find_first_not_of("0123456789") == std::string::npos)
    text.erase(0, std::min(text.find_first_not_of('0'), text.size() - 1));
  return {};
}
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

Option Option::comma_separated() const {
  return Option(option_->delimiter(',')).one_value_each();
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
  return Option(option_->transform(to_number(parse_size)));
}

Option Option::in_thousands() const {
  return Option(option_->transform(to_number(parse_count)));
}

Option Option::in_seconds(BareNumber bare) const {
  return Option(option_->transform(to_number([bare](std::string_view text) -> Result<std::int64_t> {
    TRY(const auto duration, parse_duration(text, bare));
    return duration.count();
  })));
}

template <class T>
Option Arguments::option(const std::string& name, T& variable, const std::string& help) const {
  auto* option = app_->add_option(name, variable, help);
  if constexpr (std::is_integral_v<T>) option->transform(CLI::Validator(without_leading_zeros, ""));
  return Option(option);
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
  app_->config_formatter(std::make_shared<ConfigFormat>(*app_, config_));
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
  if (error.get_name() == "ConfigError") return fmt::format("{}: {}", name, error.what());
  const auto unknown = app_->remaining();
  if (const auto chosen = app_->get_subcommands(); !chosen.empty())
    name += " " + chosen.front()->get_name();
  else if (explain_unknown_subcommand_ && !unknown.empty() && !unknown.front().starts_with('-'))
    return explain_unknown_subcommand_(unknown.front());
  return fmt::format("{0}: {1} (see {0} --help)", name, with_origin(printable(error.what())));
}

std::string CommandLine::with_origin(const std::string& message) const {
  for (const auto& option : config_.options)
    for (const auto* after : {":", " "})
      if (message.contains("--" + option.name + after))
        return fmt::format("{}:{}: {}", printable(config_file()), option.line, message);
  return message;
}

std::string CommandLine::config_file() const {
  const auto* option = app_->get_config_ptr();
  return option == nullptr || option->empty() ? std::string() : option->as<std::string>();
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

}  // namespace chordfs
