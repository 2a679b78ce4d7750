#include "tools/cli/frame/suggestion.h"

#include <gtest/gtest.h>

namespace chordfs::cli {
namespace {

const std::vector<std::string> kNames = {"ring", "status", "rm", "mv", "ls", "locate", "leave"};

TEST(Suggestion, IsTheNearestName) {
  EXPECT_EQ(likeliest("rng", kNames), "ring");
  EXPECT_EQ(likeliest("rign", kNames), "ring");
  EXPECT_EQ(likeliest("stauts", kNames), "status");
  EXPECT_EQ(likeliest("leaves", kNames), "leave");
}

TEST(Suggestion, IsNoneForAnotherWord) {
  EXPECT_EQ(likeliest("format", kNames), std::nullopt);
  EXPECT_EQ(likeliest("", kNames), std::nullopt);
  EXPECT_EQ(likeliest(std::string(100'000, 'r'), kNames), std::nullopt);
}

}  // namespace
}  // namespace chordfs::cli
