#pragma once
// Subcommands declare their arguments through Arguments and Option, and CommandLine parses them. Only command_line.cc
// includes CLI11, which costs every file that uses it about ten seconds to compile.
//
// Owner: main owns the CommandLine; Arguments and Option are handles into it. Thread: main's.
// Errors: parse() prints one line on stderr and returns the exit code.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace chordfs::cli {

/// An Option is one option, flag or positional argument. Each method adds a rule and returns the same Option.
class Option {
 public:
  explicit Option(CLI::Option* option) : option_(option) {}

  Option required() const;
  /// --help shows the value under this name.
  Option value_name(const std::string& name) const;
  Option excludes(Option other) const;
  Option needs(Option other) const;

  /// `why_wrong` returns the reason to refuse a value, or an empty string.
  Option check(std::function<std::string(const std::string&)> why_wrong) const;
  Option one_of(std::vector<std::string> words) const;
  Option one_of(std::vector<int> numbers) const;
  Option between(int least, int most) const;
  Option positive() const;
  /// The value may be at most `most` and not negative. --help does not show this bound.
  Option at_most(std::int64_t most) const;

  /// The value may end in K, M, G and so on, as powers of 1024.
  Option in_bytes() const;
  /// The value may end in k, M, G and so on, as powers of 1000.
  Option in_thousands() const;
  /// The value must end in s, min, h or d, and is stored in milliseconds.
  Option in_milliseconds(std::uint64_t least, std::uint64_t most) const;

 private:
  CLI::Option* option_;
};

/// Arguments collects what one subcommand takes. Each variable must outlive the parsing.
class Arguments {
 public:
  explicit Arguments(CLI::App* subcommand) : subcommand_(subcommand) {}

  /// A name without dashes is a positional argument. command_line.cc lists the types that T can be.
  template <class T>
  Option option(const std::string& name, T& variable, const std::string& help) const;
  Option flag(const std::string& name, bool& variable, const std::string& help) const;
  Option flag(const std::string& name, std::function<void()> given, const std::string& help) const;

 private:
  CLI::App* subcommand_;
};

class CommandLine {
 public:
  CommandLine(const std::string& description, const std::string& footer);
  ~CommandLine();

  /// parse() calls `chosen` if the command line names this subcommand and is valid.
  Arguments add_subcommand(const std::string& name, const std::string& description, const std::string& footer,
                           std::function<void()> chosen);
  /// Returns the exit code if the program is to end now: after --help, --version or a mistake.
  std::optional<int> parse(int argc, const char* const* argv);

  std::vector<std::string> subcommands() const;
  std::string help_of(const std::string& subcommand) const;
  bool takes(const std::string& subcommand, const std::string& option) const;

 private:
  std::unique_ptr<CLI::App> app_;
};

}  // namespace chordfs::cli
