#include "proto/wire/settings.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

wire::Snapshot wish(std::uint64_t id, std::uint64_t dir, const std::string& name) {
  wire::Snapshot snapshot;
  snapshot.set_id(id);
  snapshot.set_dir(dir);
  snapshot.set_name(name);
  snapshot.set_cut(id);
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

}  // namespace
}  // namespace chordfs
