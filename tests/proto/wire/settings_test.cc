#include "proto/wire/settings.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

wire::Snapshot wish(std::uint64_t id, std::uint64_t dir, const std::string& name, bool scheduled = false) {
  wire::Snapshot snapshot;
  snapshot.set_id(id);
  snapshot.set_dir(dir);
  snapshot.set_name(name);
  snapshot.set_cut(id);
  snapshot.set_scheduled(scheduled);
  return snapshot;
}

TEST(Settings, HaveAnOddNumberOfCopies) {
  wire::RingSettings settings;
  for (std::uint32_t copies = 1; copies < 10; ++copies) {
    settings.set_replicas(copies);
    EXPECT_EQ(static_cast<bool>(check_settings(settings)), copies % 2 == 1 && copies <= 7) << copies;
  }
}

TEST(Settings, NameSnapshotsAsFilesAreNamed) {
  for (const auto& name : std::vector<std::string>{"", ".", "..", "a/b", std::string(256, 'x'), {'a', '\0'}}) {
    wire::RingSettings settings;
    *settings.add_snapshots() = wish(1, 1, name);
    EXPECT_EQ(check_settings(settings).code(), Errc::invalid) << name;
  }
}

TEST(Settings, TakeAWishOnceAndANameOncePerDirectory) {
  wire::RingSettings settings;
  EXPECT_TRUE(want_snapshot(settings, wish(1, 10, "a")));
  EXPECT_TRUE(want_snapshot(settings, wish(1, 10, "a")));
  EXPECT_EQ(want_snapshot(settings, wish(2, 10, "a")).code(), Errc::exists);
  EXPECT_TRUE(want_snapshot(settings, wish(3, 11, "a")));
  EXPECT_EQ(settings.snapshots_size(), 2);
}

TEST(Settings, DropOnlyTheOldestOfASchedule) {
  wire::RingSettings settings;
  settings.add_schedules()->set_dir(10);
  settings.mutable_schedules(0)->set_keep(1);
  for (const auto& one : {wish(1, 10, "by hand"), wish(2, 10, "old", true), wish(3, 11, "of no schedule", true),
                          wish(4, 10, "new", true)})
    *settings.add_snapshots() = one;
  drop_surplus(settings);
  EXPECT_EQ(settings.snapshots_size(), 3);
  EXPECT_EQ(find_snapshot(settings, 10, "old"), nullptr);
}

}  // namespace
}  // namespace chordfs
