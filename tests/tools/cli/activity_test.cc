#include "tools/cli/reports/activity.h"

#include <gtest/gtest.h>

namespace chordfs::cli {
namespace {

void add(google::protobuf::RepeatedPtrField<wire::Timed>& calls, const std::string& what, std::uint64_t count,
         std::uint64_t microseconds) {
  auto& one = *calls.Add();
  one.set_what(what);
  one.set_count(count);
  one.set_microseconds(microseconds);
}

wire::MountWork& add_mount(wire::Status& node, const std::string& name) {
  auto& mount = *node.mutable_work()->add_mounts();
  mount.set_name(name);
  return mount;
}

Activity between(std::vector<wire::Status> before, std::vector<wire::Status> after, Duration time) {
  return activity_over({{Time(), std::move(before)}, {Time() + time, std::move(after)}});
}

wire::Status node(const std::string& id) {
  wire::Status status;
  status.mutable_peer()->set_node(id);
  return status;
}

TEST(ActivityTest, RatesAreWhatCameBetweenTwoLooks) {
  std::vector<wire::Status> before{node("a")}, after{node("a")};
  add(*add_mount(before[0], "one:/mnt").mutable_calls(), "read", 100, 5000);
  auto& mount = add_mount(after[0], "one:/mnt");
  add(*mount.mutable_calls(), "read", 300, 25'000);
  add(*mount.mutable_calls(), "write", 100, 180'000);
  mount.set_bytes_read(2000);
  after[0].mutable_work()->mutable_syncs()->set_count(4);
  after[0].mutable_work()->mutable_syncs()->set_microseconds(8000);
  add(*after[0].mutable_work()->mutable_requests(), "query", 10, 10);

  const auto activity = between(before, after, 10s);
  ASSERT_EQ(activity.mounts.size(), 1);
  const auto& doing = activity.mounts[0];
  EXPECT_DOUBLE_EQ(doing.per_second, 30);
  EXPECT_EQ(doing.each, 666us);
  EXPECT_EQ(doing.mostly, "write");
  EXPECT_DOUBLE_EQ(doing.read, 200);
  ASSERT_EQ(activity.nodes.size(), 1);
  EXPECT_EQ(activity.nodes[0].sync, 2ms);
}

TEST(ActivityTest, WhoStartedAnewBeginsAtNothingAndWhoDidNothingIsLeftOut) {
  std::vector<wire::Status> before{node("a")}, after{node("a")};
  add(*add_mount(before[0], "again").mutable_calls(), "read", 1000, 5000);
  add(*add_mount(after[0], "again").mutable_calls(), "read", 10, 50);
  add(*add_mount(before[0], "idle").mutable_calls(), "read", 7, 7);
  add(*add_mount(after[0], "idle").mutable_calls(), "read", 7, 7);
  const auto activity = between(before, after, 1s);
  ASSERT_EQ(activity.mounts.size(), 1);
  EXPECT_DOUBLE_EQ(activity.mounts[0].per_second, 10);
  EXPECT_TRUE(activity.nodes.empty());
}

TEST(ActivityTest, OfAMountThatTwoNodesTellOfTheLaterWordCounts) {
  std::vector<wire::Status> before{node("a"), node("b")}, after{node("a"), node("b")};
  add(*add_mount(before[0], "moved").mutable_calls(), "read", 100, 100);
  add(*add_mount(after[0], "moved").mutable_calls(), "read", 100, 100);
  add(*add_mount(after[1], "moved").mutable_calls(), "read", 150, 150);
  const auto activity = between(before, after, 1s);
  ASSERT_EQ(activity.mounts.size(), 1);
  EXPECT_DOUBLE_EQ(activity.mounts[0].per_second, 50);
}

TEST(ActivityTest, AMountThatCameMeanwhileIsCountedFromThenOn) {
  std::vector<wire::Status> first{node("a")}, second{node("a")}, third{node("a")};
  add(*add_mount(second[0], "new").mutable_calls(), "read", 5000, 5000);
  add(*add_mount(third[0], "new").mutable_calls(), "read", 5010, 5010);
  const auto activity = activity_over({{Time(), first}, {Time() + 8s, second}, {Time() + 10s, third}});
  ASSERT_EQ(activity.mounts.size(), 1);
  EXPECT_DOUBLE_EQ(activity.mounts[0].per_second, 5);
  EXPECT_TRUE(activity_over({{Time(), first}, {Time() + 8s, second}}).mounts.empty()) << "nothing to compare with yet";
}

}  // namespace
}  // namespace chordfs::cli
