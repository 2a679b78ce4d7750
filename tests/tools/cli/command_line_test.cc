#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tools/cli/frame/subcommand.h"

namespace chordfs::cli {
namespace {

using ::testing::HasSubstr;

int parse(std::vector<const char*> arguments) {
  Program program;
  add_all(program);
  arguments.insert(arguments.begin(), "chordfs");
  if (const auto code = program.parse(arguments)) return *code;
  return program.chosen ? kDone : kFailed;
}

TEST(CommandLine, EverySubcommandHasItsHelp) {
  Program program;
  add_all(program);
  const auto all = program.command_line.subcommands();
  EXPECT_EQ(all.size(), 46U);
  for (const auto& name : all) {
    auto help = program.command_line.help_of(name);
    EXPECT_THAT(help, HasSubstr("Exit codes: 0 done; 1 failed")) << name;
    EXPECT_THAT(help, HasSubstr("For example:  chordfs " + name)) << name;
    EXPECT_THAT(help, HasSubstr("--via")) << name;
    bool json = program.command_line.takes(name, "--json");
    EXPECT_EQ(json, help.find("--json prints ") != std::string::npos) << name;
  }
}

std::string printed_by(std::vector<const char*> arguments) {
  testing::internal::CaptureStdout();
  EXPECT_EQ(parse(std::move(arguments)), kDone);
  return testing::internal::GetCapturedStdout();
}

TEST(CommandLine, HelpAndVersionAreWordsToo) {
  EXPECT_THAT(printed_by({"help", "status"}), HasSubstr("--watch"));
  EXPECT_EQ(printed_by({"help", "put"}), printed_by({"put", "--help"}));
  EXPECT_EQ(printed_by({"help"}), printed_by({"--help"}));
  EXPECT_EQ(printed_by({"help", "version"}), printed_by({"--help"}));
  EXPECT_EQ(printed_by({"version"}), printed_by({"--version"}));
  EXPECT_EQ(printed_by({"ls", "help"}), "") << "a file of that name";
}

TEST(CommandLine, HelpForAMisspeltSubcommandSuggestsOne) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(parse({"help", "stauts"}), kWrongUsage);
  EXPECT_THAT(testing::internal::GetCapturedStderr(), HasSubstr("did you mean chordfs status?"));
}

TEST(CommandLine, WhatPrintsDataPrintsJson) {
  Program program;
  add_all(program);
  for (const char* name : {"ring", "status", "watch", "fingers", "files", "locate", "ls", "verify", "can-stop"})
    EXPECT_TRUE(program.command_line.takes(name, "--json")) << name;
}

TEST(CommandLine, MistakesAreOneLineThatNamesTheSubcommand) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(parse({"put", "file"}), kWrongUsage);
  auto line = testing::internal::GetCapturedStderr();
  EXPECT_EQ(line, "chordfs put: PATH is required (see chordfs put --help)\n");
}

TEST(CommandLine, WrongOnesAreRefused) {
  testing::internal::CaptureStderr();
  EXPECT_EQ(parse({}), kWrongUsage);
  EXPECT_EQ(parse({"dance"}), kWrongUsage);
  EXPECT_EQ(parse({"fingers", "ba/nana"}), kWrongUsage);
  EXPECT_EQ(parse({"can-stop", "ba/nana"}), kWrongUsage);
  EXPECT_EQ(parse({"maintenance", "ba/nana"}), kWrongUsage);
  EXPECT_EQ(parse({"get", "/a", "--resume", "-r"}), kWrongUsage);
  EXPECT_EQ(parse({"put", "a", "/b", "--limit", "fast"}), kWrongUsage);
  EXPECT_EQ(parse({"watch", "--count", "-1"}), kWrongUsage);
  testing::internal::GetCapturedStderr();
}

TEST(CommandLine, RightOnesAreTaken) {
  EXPECT_EQ(parse({"ring", "--via", "6000", "--json"}), kDone);
  EXPECT_EQ(parse({"put", "a", "/b", "--limit", "5M", "-r"}), kDone);
  EXPECT_EQ(parse({"fingers", "1f2e3d4c"}), kDone);
  EXPECT_EQ(parse({"rm", "-r", "/a", "/b"}), kDone);
  EXPECT_EQ(parse({"status", "--watch", "--json"}), kDone);
  EXPECT_EQ(parse({"can-stop", "6001"}), kDone);
  EXPECT_EQ(parse({"verify", "--quick"}), kDone);
  EXPECT_EQ(parse({"leave", "6001", "--force"}), kDone);
}

}  // namespace
}  // namespace chordfs::cli
