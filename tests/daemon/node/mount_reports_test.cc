#include "daemon/node/sessions/mount_reports.h"

#include <gmock/gmock.h>

namespace chordfs {
namespace {

const Time kNow{1000s};

wire::MountWork work_of(const std::string& name, const std::vector<std::string>& calls = {}) {
  wire::MountWork work;
  work.set_name(name);
  for (const auto& call : calls) work.add_calls()->set_what(call);
  return work;
}

wire::NodeWork shown(const MountReports& reports, Time now = kNow) {
  wire::NodeWork work;
  reports.add_to(work, now);
  return work;
}

TEST(MountReports, HistoryHasWhatWasAddedInEachOfTheLastMinutes) {
  constexpr std::int64_t kMinute = 60'000'000'000;
  MountReports reports;
  auto work = work_of("m", {"read"});
  for (std::int64_t report = 0; report < 200; ++report) {
    work.mutable_calls(0)->set_count(1000 + (10 * report));
    work.set_bytes_read(7 * report);
    reports.take(1, work, kNow, report * kMinute / 2);
  }
  reports.take(1, work_of("m"), kNow, 100 * kMinute);  // The worker was restarted.
  const auto history = shown(reports).history();
  ASSERT_EQ(history.size(), kMinutesKept);
  EXPECT_EQ(history.rbegin()->number(), 99);
  EXPECT_EQ(history.rbegin()->calls(), 20U);
  EXPECT_EQ(history.rbegin()->bytes_read(), 14U);
}

TEST(MountReports, ShowTheLastOfEachMountWhileItLives) {
  MountReports reports;
  reports.take(1, work_of("old"), kNow - 3s);
  reports.take(1, work_of("new"), kNow);
  ASSERT_EQ(shown(reports).mounts_size(), 1);
  EXPECT_EQ(shown(reports).mounts(0).name(), "new");
  EXPECT_EQ(shown(reports, kNow + kSessionTtl).mounts_size(), 0);
}

TEST(MountReports, GiveEachMountANameOfItsOwn) {
  MountReports reports;
  for (const Session session : {1, 2, 3}) reports.take(session, work_of("host:/mnt"), kNow);
  EXPECT_EQ(shown(reports).mounts(1).name(), "host:/mnt (2)");
  EXPECT_EQ(shown(reports).mounts(2).name(), "host:/mnt (3)");
}

TEST(MountReports, AreBounded) {
  MountReports reports;
  for (Session session = 1; session <= 2 * kMountsShownMax; ++session) reports.take(session, work_of("m"), kNow);
  EXPECT_EQ(shown(reports).mounts_size(), kMountsShownMax);

  std::vector<std::string> calls;
  for (int i = 0; i < 3 * kCallKindsMax; ++i) calls.emplace_back(1 + i % 20, static_cast<char>('a' + i / 20));
  reports.take(1, work_of(std::string(5000, 'n'), calls), kNow);
  EXPECT_EQ(shown(reports).mounts(0).calls_size(), kCallKindsMax);
  EXPECT_LT(shown(reports).mounts(0).name().size(), 300);
}

TEST(MountReports, TakeOnlyWhatCanBeAKindOfCall) {
  MountReports reports;
  reports.take(1, work_of("a\nb", {"read", "read", "", "Read\"} 1", "much_longer_than_any_call"}), kNow);
  ASSERT_EQ(shown(reports).mounts(0).calls_size(), 1);
  EXPECT_EQ(shown(reports).mounts(0).calls(0).what(), "read");
  EXPECT_EQ(shown(reports).mounts(0).name(), "a\\x0ab");
}

TEST(MountReports, KeepFewLinkFaultsAndOnlyAddresses) {
  MountReports reports;
  auto work = work_of("m");
  work.add_link_faults()->set_to("[::1]:6000");
  work.add_link_faults()->set_to("a\x1b:1");
  for (int i = 0; i < 100; ++i) work.add_link_faults()->set_relay(std::string(1000, 'a'));
  reports.take(1, work, kNow);
  const auto faults = shown(reports).mounts(0).link_faults();
  ASSERT_EQ(faults.size(), 16);
  EXPECT_EQ(faults[0].to(), "[::1]:6000");
  EXPECT_EQ(faults[1].to() + faults[2].relay(), "");
}

}  // namespace
}  // namespace chordfs
