// These tests cover the moments and addresses that people type, and the options of volumes.
#include <fmt/chrono.h>
#include <gmock/gmock.h>
#include <rapidcheck/gtest.h>

#include <cstdlib>
#include <ctime>

#include "proto/rpc/endpoint.h"
#include "tools/cli/output/times.h"
#include "tools/cli/volumes/volume_protocol.h"

namespace chordfs::cli {
namespace {

constexpr std::int64_t kNanosecondsEach = 1'000'000'000;
/// This is 2026-07-01 12:00 UTC, and 14:00 in the time zone of these tests.
constexpr std::int64_t kNoon = 1'782'907'200 * kNanosecondsEach;

class Moment : public testing::Test {
 protected:
  void SetUp() override {
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
  }
  void TearDown() override {
    unsetenv("TZ");
    tzset();
  }
  static std::string why_not(std::string_view text) {
    const auto moment = parse_moment(text, kNoon);
    return moment ? "it was accepted" : moment.error().context;
  }
};

TEST_F(Moment, IsReadAsPeopleTypeIt) {
  for (const auto* text :
       {"12:00", "today 12:00", "2026-07-01 12:00", "2026-07-01T10:00:00Z", "2026-07-01 10:00 UTC",
        "2026-07-01T12:00:00+02:00", "2026-07-01 04:30:00 -0530", "2h", "2 hours ago", "@1782900000\n"})
    EXPECT_EQ(parse_moment(text, kNoon).value_or(0), kNoon - (7200 * kNanosecondsEach)) << text;
  for (const auto* text : {"yesterday", "Yesterday 14:00"})
    EXPECT_EQ(parse_moment(text, kNoon).value_or(0), kNoon - (86400 * kNanosecondsEach)) << text;
  EXPECT_EQ(parse_moment("2026-07-01T12:00:00,25Z", kNoon).value_or(0), kNoon + (kNanosecondsEach / 4));
}

TEST_F(Moment, RefusalNamesItsCause) {
  EXPECT_THAT(why_not("2026-10-25 02:30"), testing::HasSubstr("twice"));
  EXPECT_THAT(why_not("2026-03-29 02:30"), testing::HasSubstr("does not exist"));
  EXPECT_THAT(why_not("07/01/2026"), testing::HasSubstr("is ambiguous"));
  EXPECT_TRUE(parse_moment("2026-10-25 02:30+02:00", kNoon));
}

RC_GTEST_FIXTURE_PROP(Moment, IsTheSameWithEveryOffset, (std::uint32_t since_1971)) {
  const std::time_t seconds = since_1971 + (365L * 86400);
  const auto minutes_east = 15 * *rc::gen::inRange(-48, 57);
  const auto text = fmt::format("{:%Y-%m-%dT%H:%M:%S}{}{:02}:{:02}", fmt::gmtime(seconds + (60L * minutes_east)),
                                minutes_east < 0 ? '-' : '+', std::abs(minutes_east) / 60, std::abs(minutes_east) % 60);
  RC_ASSERT(parse_moment(text, kNoon).value_or(0) == seconds * kNanosecondsEach);
}

RC_GTEST_PROP(Addresses, AreReadAsTheyArePrinted, ()) {
  std::vector<Endpoint> all;
  std::string typed;
  for (auto left = *rc::gen::inRange(1, 5); left > 0; --left) {
    const auto host =
        *rc::gen::element<std::string>("node7", "db01.example.org", "10.0.0.7", "fd00::7", "fe80::1%eth0");
    const auto port = *rc::gen::oneOf(rc::gen::just(kPortDefault), rc::gen::nonZero<std::uint16_t>());
    auto text = all.emplace_back(host, port).text();
    if (port == kPortDefault && *rc::gen::arbitrary<bool>()) text.resize(text.rfind(':'));
    typed +=
        text + (left > 1 ? *rc::gen::element<std::string>(",", ", ", " ") : *rc::gen::element<std::string>("", "\r\n"));
  }
  RC_ASSERT(text_of(parse_endpoints(typed).value()) == text_of(all));
}

TEST(VolumeOptions, AreReadOrRefusedByName) {
  const auto options =
      parse_volume_options({{"size", "1.5G"}, {"files", "2k"}, {"uid", "999"}, {"mode", "0750"}}).value();
  EXPECT_EQ(options.bytes, 3U << 29U);
  EXPECT_EQ(options.files, 2000U);
  EXPECT_EQ(options.uid, 999U);
  EXPECT_EQ(options.mode, 0750U);
  EXPECT_THAT(parse_volume_options({{"sise", "1G"}}).error().context,
              testing::HasSubstr("unknown volume option 'sise'"));
  EXPECT_FALSE(parse_volume_options({{"mode", "999"}}));
}

TEST(VolumePlugin, ServesNoDirectoryOutsideOfARing) {
  const VolumeStore store(testing::TempDir());
  EXPECT_EQ(answer_volume_request(store, "/Plugin.Activate", "").body, R"({"Implements":["VolumeDriver"]})");
  const auto reply = answer_volume_request(store, "/VolumeDriver.Create", R"({"Name":"data"})");
  EXPECT_EQ(reply.status, 500U);
  EXPECT_THAT(reply.body, testing::HasSubstr("is not on a ChordFS mount"));
  EXPECT_THAT(answer_volume_request(store, "/VolumeDriver.Get", "{").body, testing::HasSubstr("not JSON"));
  for (const auto* name : {"", "..", "a/b", ".in-use"}) EXPECT_EQ(store.path_of(name).code(), Errc::invalid) << name;
}

}  // namespace
}  // namespace chordfs::cli
