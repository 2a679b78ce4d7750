#include "tools/cli/frame/node_file.h"

#include <gtest/gtest.h>

namespace chordfs::cli {
namespace {

constexpr const char* kFile =
    "# The port.\n"
    "port = 6000\n"
    "\n"
    "#listen = \"10.0.0.8\"\n"
    "#peer = \"10.0.0.7:6000\"\n";

TEST(NodeFileTest, AnOptionReplacesItsLineOrTheOneThatShowsIt) {
  const auto text = with_option(with_option(kFile, "port", "7000"), "peer", "\"10.0.0.1:6000\"");
  EXPECT_EQ(text,
            "# The port.\n"
            "port = 7000\n"
            "\n"
            "#listen = \"10.0.0.8\"\n"
            "peer = \"10.0.0.1:6000\"\n");
}

TEST(NodeFileTest, WhatTheFileDoesNotHaveComesLast) {
  EXPECT_EQ(with_option("port = 1", "zone", "\"a\""), "port = 1\nzone = \"a\"\n");
  EXPECT_EQ(with_option("", "port", "1"), "port = 1\n");
}

TEST(NodeFileTest, ALineThatIsSetCountsMoreThanOneThatShowsIt) {
  EXPECT_EQ(with_option("#port = 1\n  port=2\r\n", "port", "3"), "#port = 1\nport = 3\n");
  EXPECT_EQ(with_option("ports = 1\n", "port", "3"), "ports = 1\nport = 3\n") << "another option";
}

TEST(NodeFileAddress, IsWhereTheNodeListens) {
  EXPECT_EQ(node_in("port = 6001\nlisten = \"10.0.0.8\"\n"), "10.0.0.8:6001");
  EXPECT_EQ(node_in("\xef\xbb\xbflisten = 'fd00::8'\r\nport=6000\r\n"), "[fd00::8]:6000");
  EXPECT_EQ(node_in("port = 6000\n#listen = \"10.0.0.8\"\n"), "6000");
  EXPECT_EQ(node_in(""), "");
}

}  // namespace
}  // namespace chordfs::cli
