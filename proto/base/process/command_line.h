#pragma once
// The programs declare their arguments through Arguments and Option, and CommandLine parses them. Only command_line.cc
// includes CLI11, which costs every file that uses it about ten seconds to compile.
//
// Owner: the program owns the CommandLine; Arguments and Option are handles into it. Thread: main's.
// Errors: parse() prints one line on stderr and returns the exit code.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/process/config_file.h"
#include "proto/base/text/quantities.h"

namespace CLI {
class App;
class Error;
class Option;
}  // namespace CLI

namespace chordfs {

/// Every program ends with this exit code if its command line is wrong.
inline constexpr int kWrongUsage = 2;

/// An Option is one option, flag or positional argument. Each method adds a rule and returns the same Option.
class Option {
 public:
  explicit Option(CLI::Option* option) : option_(option) {}

  Option required() const;
  Option not_required() const;
  /// The option may be repeated, but each occurrence takes one value.
  Option one_value_each() const;
  /// The option may be repeated, and each occurrence takes a list.
  Option comma_separated() const;
  /// The environment variable gives the value if the command line does not.
  Option from_environment(const std::string& variable) const;
  /// --help shows the value under this name.
  Option value_name(const std::string& name) const;
  Option excludes(Option other) const;
  Option needs(Option other) const;

  /// `why_wrong` returns the reason to refuse a value, or an empty string.
  Option check(std::function<std::string(const std::string&)> why_wrong) const;
  Option one_of(std::vector<std::string> words) const;
  Option one_of(std::vector<int> numbers) const;
  Option between(int least, int most) const;
  Option between(std::uint64_t least, std::uint64_t most) const;
  Option positive() const;
  /// The value may be at most `most` and not negative. --help does not show this bound.
  Option at_most(std::int64_t most) const;

  /// These three read the value with the parsers of quantities.h.
  Option in_bytes() const;
  Option in_thousands() const;
  Option in_seconds(BareNumber bare) const;

 private:
  CLI::Option* option_;
};

/// Arguments collects what a program or one of its subcommands takes. Each variable must outlive the parsing.
class Arguments {
 public:
  explicit Arguments(CLI::App* app) : app_(app) {}

  /// A name without dashes is a positional argument. command_line.cc lists the types that T can be.
  template <class T>
  Option option(const std::string& name, T& variable, const std::string& help) const;
  Option flag(const std::string& name, bool& variable, const std::string& help) const;
  Option flag(const std::string& name, std::function<void()> given, const std::string& help) const;
  /// These two accept an argument and discard it.
  void ignored_flag(const std::string& name, const std::string& help) const;
  void ignored_option(const std::string& name, const std::string& help) const;

 private:
  CLI::App* app_;
};

class CommandLine {
 public:
  CommandLine(const std::string& program, const std::string& description);
  ~CommandLine();

  /// --help lists the arguments in the order in which they are added, and ends with the footer.
  Arguments arguments();
  void set_footer(const std::string& footer);
  void add_version_flag();
  /// The option names a TOML file that gives values to the options that the command line leaves out.
  Option add_config_file(const std::string& name, const std::string& help);

  /// --help lists the subcommands that are added from now on under this heading.
  void begin_group(std::string heading) { group_ = std::move(heading); }
  /// A program with subcommands requires one. parse() calls `chosen` if the command line names it and is valid.
  Arguments add_subcommand(const std::string& name, const std::string& description, const std::string& footer,
                           std::function<void()> chosen);
  /// `explain` returns the line that parse() prints for a word that is no subcommand.
  void on_unknown_subcommand(std::function<std::string(const std::string& word)> explain);

  /// Returns the exit code if the program is to end now: after --help, --version or a mistake.
  std::optional<int> parse(int argc, const char* const* argv);
  bool was_given(const std::string& option) const;
  /// Puts the file and line before a message that names an option ("--zone") whose value came from a file.
  std::string with_origin(const std::string& message) const;
  /// Returns an empty text if no file was named.
  std::string config_file() const;

  std::vector<std::string> subcommands() const;
  std::string help_of(const std::string& subcommand) const;
  bool takes(const std::string& subcommand, const std::string& option) const;

 private:
  std::string explain(const CLI::Error& error) const;

  std::unique_ptr<CLI::App> app_;
  Config config_;
  std::string group_ = "Commands";
  std::function<std::string(const std::string&)> explain_unknown_subcommand_;
};

}  // namespace chordfs
