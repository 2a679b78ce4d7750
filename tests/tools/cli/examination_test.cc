#include "tools/cli/reports/examination.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "tools/cli/reports/health.h"

namespace chordfs::cli {
namespace {

wire::Status node(const std::string& host, std::uint64_t sync_microseconds) {
  wire::Status status;
  status.mutable_peer()->set_node(host);
  status.mutable_peer()->set_host(host);
  status.mutable_peer()->set_port(6000);
  status.set_version("1");
  status.set_disk_total(1000);
  status.set_disk_free(500);
  status.mutable_work()->set_recent_sync_microseconds(sync_microseconds);
  return status;
}

/// What is not fine.
std::vector<std::string> complaints(std::vector<wire::Status> statuses) {
  RingLook look{.statuses = std::move(statuses), .health = {}};
  look.health.partial_failures = health_of(Uuid(1, 2), ArcMap(0), look.statuses).partial_failures;
  std::vector<std::string> texts;
  for (const auto& one : examine(look)) {
    EXPECT_EQ(one.fine, one.advice.empty()) << one.what;
    if (!one.fine) texts.push_back(one.what);
  }
  return texts;
}

TEST(ExaminationTest, NothingIsSaidOfNodesThatAreAlike) {
  EXPECT_TRUE(complaints({node("10.0.0.1", 2000), node("10.0.0.2", 3000), node("10.0.0.3", 30'000 / 4)}).empty());
}

TEST(ExaminationTest, OneSlowDiskIsNamedAndSlowOnesThatAreAlikeAreNot) {
  const auto found = complaints({node("10.0.0.1", 2000), node("10.0.0.2", 84'000), node("10.0.0.3", 2000)});
  ASSERT_EQ(found.size(), 1);
  EXPECT_EQ(found[0], "10.0.0.2:6000: its disk takes 84 ms for a sync, those of the other nodes 2.0 ms");
  EXPECT_TRUE(complaints({node("10.0.0.1", 80'000), node("10.0.0.2", 84'000), node("10.0.0.3", 90'000)}).empty());
}

using Complaints = std::vector<std::string>;

TEST(ExaminationTest, DisksAreComparedWithTheirOwnKindAndWithoutTheirQueues) {
  std::vector nodes{node("a", 500), node("b", 300'000), node("c", 500)};
  for (auto& one : nodes)
    for (const auto time : {500U, 25'000U}) one.mutable_blocks()->add_disks()->set_recent_sync_microseconds(time);
  EXPECT_EQ(complaints(nodes), Complaints());
  auto& disk = *nodes[2].mutable_blocks()->mutable_disks(1);
  disk.set_path("/d\n");
  disk.set_recent_sync_microseconds(200'000);
  EXPECT_EQ(complaints(nodes),
            Complaints{"c:6000: its disk /d\\x0a takes 200 ms for a sync, other data disks 25.0 ms"});
  nodes[2].mutable_work()->mutable_slowness()->set_lag_microseconds(90'000);
  EXPECT_EQ(complaints(nodes), Complaints{"c:6000 is slow: it waits 90 ms for a CPU"});
}

TEST(ExaminationTest, ReportsOfOneLinkAreMerged) {
  std::vector nodes{node("a", 500), node("b", 500), node("c", 500)};
  const auto report = [](auto* work, wire::LinkFault::Kind kind, const char* to) {
    auto& fault = *work->add_link_faults();
    fault.set_kind(kind);
    fault.set_to(to);
    fault.set_bytes_per_second(125'000);
  };
  report(nodes[0].mutable_work(), wire::LinkFault::BROKEN, "b:6000");
  report(nodes[1].mutable_work(), wire::LinkFault::DROPS_LARGE, "a:6000");
  report(nodes[2].mutable_work(), wire::LinkFault::SLOW, "b:6000");
  for (auto& one : nodes) {
    auto* mount = one.mutable_work()->add_mounts();
    mount->set_name(one.peer().host() + ":/\n");
    for (const auto* to : {"c:6000", "stranger:1"}) report(mount, wire::LinkFault::BROKEN, to);
  }
  EXPECT_EQ(complaints(nodes), (Complaints{"the link between a:6000 and b:6000 drops large packets",
                                           "the link between c:6000 and the mount a:/\\x0a (and 2 more) is broken",
                                           "the link between b:6000 and c:6000 carries only 1.0 Mbit/s"}));
}

TEST(ExaminationTest, APartialFailureChangesTheVerdictAndNotTheExitCode) {
  Health health;
  health.partial_failures.push_back({.node = "a:1", .text = "a:1 is slow"});
  EXPECT_EQ(verdict_line(health), "IMPAIRED: a:1 is slow; all replicas exist");
  EXPECT_TRUE(health.well());
}

TEST(ExaminationTest, FullDisksOtherVersionsAndAddressesOfOneMachine) {
  auto full = node("10.0.0.1", 1000), old = node("10.0.0.2", 1000), alone = node("127.0.0.1", 1000);
  full.set_disk_free(50);
  old.set_version("0");
  EXPECT_EQ(complaints({full, old, alone}).size(), 3);
  EXPECT_TRUE(complaints({alone, alone}).empty()) << "all on one machine";
}

/// Returns the notes on a ring of three replicas whose nodes have these zones and sizes in GiB.
std::vector<std::string> notes_on(const std::vector<std::pair<std::string, std::uint64_t>>& nodes) {
  RingLook look;
  look.health.replicas = 3;
  for (const auto& [zone, size] : nodes) {
    auto& status = look.statuses.emplace_back(node("10.0.0." + std::to_string(look.statuses.size()), 1000));
    status.mutable_peer()->set_node(status.peer().host());
    status.set_replicas(3);
    status.set_zone(zone);
    status.set_disk_total(size << 30U);
    status.set_disk_free(size << 30U);
    look.health.nodes.emplace_back();
  }
  look.health.map = ClusterMap::of(look.statuses);
  std::vector<std::string> notes;
  for (const auto& one : examine(look)) {
    EXPECT_TRUE(one.fine) << "a note does not change the exit code: " << one.what;
    if (!one.advice.empty()) notes.push_back(one.what);
  }
  return notes;
}

TEST(ExaminationTest, UnequalZonesOrNodesGetANoteOnTheCapacityThatTheyStrand) {
  using Notes = std::vector<std::string>;
  EXPECT_EQ(notes_on({{"a", 100}, {"a", 100}, {"a", 100}, {"b", 100}, {"c", 100}}),
            Notes{"200.0 GiB of the disks' 500.0 GiB cannot be used, because the zones are unequal in size"});
  EXPECT_EQ(notes_on({{"", 400}, {"", 100}, {"", 100}}),
            Notes{"300.0 GiB of the disks' 600.0 GiB cannot be used, because the hosts or nodes are unequal in size"});
  EXPECT_EQ(notes_on({{"a", 100}, {"a", 100}, {"b", 200}, {"c", 195}}), Notes{});
}

TEST(ExaminationTest, ANodeThatIsDownIsNamed) {
  RingLook look{.statuses = {node("10.0.0.1", 1000)}, .health = {}};
  look.health.nodes.push_back({.state = NodeHealth::State::down, .at = {"10.0.0.2", 6000}, .node = "02", .zone = ""});
  EXPECT_FALSE(examine(look).front().fine);
  EXPECT_EQ(examine(look).front().what, "10.0.0.2:6000 is down");
}

TEST(ExaminationTest, LimitsKeysAndNames) {
  auto cramped = node("10.0.0.1", 1000);
  cramped.set_open_files_max(1024);
  EXPECT_EQ(complaints({cramped}),
            std::vector<std::string>{"10.0.0.1:6000: it may open only 1024 files and connections"});
  EXPECT_EQ(examine(wire::EVERYBODY).advice, "chordfs secure");
  EXPECT_FALSE(examine(wire::PLAIN_TOO).fine);
  EXPECT_TRUE(examine(wire::Admission_MAX).fine);
  EXPECT_TRUE(
      examine(Machine{.kernel = "6.1.0", .unknown_hosts = {"rack4"}}).front().advice.starts_with("getent hosts rack4"));
}

TEST(ExaminationTest, AMachineThatCannotMount) {
  EXPECT_TRUE(examine(Machine{.kernel = "6.1.0-18-amd64"}).front().fine);
  EXPECT_FALSE(examine(Machine{.kernel = "5.4.0"}).front().fine);
  EXPECT_FALSE(examine(Machine{.kernel = "6.1.0", .has_fuse = false}).front().fine);
  EXPECT_FALSE(examine(Machine{.kernel = "6.1.0", .can_unmount = false}).front().fine);
  EXPECT_TRUE(examine(Machine{.kernel = "6.1.0", .can_unmount = false, .is_root = true}).front().fine);
}

}  // namespace
}  // namespace chordfs::cli
