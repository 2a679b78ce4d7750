#include "proto/client/routing/outages.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

constexpr Time kOutageBegins{1000s};

TEST(Outages, BeginWithTheFirstFailureAndEndWithTheLastArc) {
  Outages outages;
  EXPECT_TRUE(outages.failed(1, kOutageBegins, kOutageBegins + 3s));
  EXPECT_FALSE(outages.failed(1, kOutageBegins + 3s, kOutageBegins + 6s));
  EXPECT_FALSE(outages.failed(2, kOutageBegins + 4s, kOutageBegins + 7s));
  const auto now = kOutageBegins + 8s;
  EXPECT_EQ(outages.since(1, now), kOutageBegins);
  EXPECT_EQ(outages.since(3, now), now);
  EXPECT_EQ(outages.answered(1, now), std::nullopt);
  EXPECT_EQ(outages.answered(2, now), Duration(8s));
  EXPECT_FALSE(outages.any(now));
}

TEST(Outages, AnOldFailureDoesNotShortenALaterWait) {
  Outages outages;
  outages.failed(1, kOutageBegins, kOutageBegins + 3s);
  const auto later = kOutageBegins + 1h;
  EXPECT_FALSE(outages.any(later));
  EXPECT_TRUE(outages.failed(1, later, later + 3s));
  EXPECT_EQ(outages.since(1, later + 3s), later);
}

}  // namespace
}  // namespace chordfs
