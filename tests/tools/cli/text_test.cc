#include "tools/cli/output/text.h"

#include <gtest/gtest.h>

namespace chordfs::cli {
namespace {

TEST(Text, Sizes) {
  EXPECT_EQ(human(std::uint64_t{0}), "0 B");
  EXPECT_EQ(human(std::uint64_t{1023}), "1023 B");
  EXPECT_EQ(human(std::uint64_t{1536}), "1.5 KiB");
  EXPECT_EQ(human(std::uint64_t{5} << 40), "5.0 TiB");
  EXPECT_EQ(human(~std::uint64_t{0}), "16.0 EiB");
}

TEST(Text, Durations) {
  EXPECT_EQ(human(Duration(0s)), "0:00");
  EXPECT_EQ(human(Duration(61s)), "1:01");
  EXPECT_EQ(human(Duration(3723s)), "1:02:03");
}

TEST(Text, Modes) {
  EXPECT_EQ(mode_text('-', 0644), "-rw-r--r--");
  EXPECT_EQ(mode_text('d', 01777), "drwxrwxrwt");
  EXPECT_EQ(mode_text('-', 04755), "-rwsr-xr-x");
  EXPECT_EQ(mode_text('-', 06644), "-rwSr-Sr--");
}

TEST(Text, NamesCannotSteerTheTerminal) {
  EXPECT_EQ(printable("a\033[2Jb\nc\x7F\xFF"), "a\\x1b[2Jb\\x0ac\\x7f\\xff");
  EXPECT_EQ(printable("caf\xC3\xA9"), "caf\xC3\xA9");
  EXPECT_EQ(printable("\xC2\x9B"
                      "2J"),
            "\\xc2\\x9b2J")
      << "a terminal takes it for the beginning of a command";
  const std::string path(4000, 'p');
  EXPECT_EQ(printable(path), path);
}

TEST(Text, LastPartOfAPath) {
  EXPECT_EQ(base_name("/a/b"), "b");
  EXPECT_EQ(base_name("/a/b//"), "b");
  EXPECT_EQ(base_name("b"), "b");
  EXPECT_EQ(base_name("/"), "");
}

}  // namespace
}  // namespace chordfs::cli
