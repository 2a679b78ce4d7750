#include "daemon/arc/news/node_news.h"

#include <gmock/gmock.h>

#include "daemon/arc/news/condition_news.h"
#include "proto/base/recent_times.h"

namespace chordfs {
namespace {

using testing::HasSubstr;

class NodeNewsTest : public testing::Test {
 protected:
  std::vector<NodeNews::Line> after(Duration time) { return news.look(members, start + time); }
  void hear(Duration time, bool silent) { members[node] = {{"10.0.0.7", 6000}, start + time, silent, false}; }

  const Uuid node{1, 2};
  const Time start{1000s};
  NodeNews news{60s};
  std::map<Uuid, NodeNews::Member> members;
};

TEST_F(NodeNewsTest, TellOnceThatANodeIsLostAndThatItIsBack) {
  hear(0s, false);
  EXPECT_TRUE(after(1s).empty());
  hear(0s, true);
  EXPECT_TRUE(after(9s).empty()) << "it may just be started again";
  const auto lost = after(12s);
  ASSERT_EQ(lost.size(), 1);
  EXPECT_TRUE(lost[0].warns);
  EXPECT_THAT(lost[0].text, HasSubstr("node 10.0.0.7:6000 has not answered for 12 s"));
  EXPECT_THAT(lost[0].text, HasSubstr("in 48 s"));
  EXPECT_TRUE(after(30s).empty()) << "that is no news any more";
  hear(0s, false);
  EXPECT_TRUE(after(35s).empty()) << "this node does not expect a word from it now, and has not had one";
  hear(40s, false);
  const auto back = after(40s);
  ASSERT_EQ(back.size(), 1);
  EXPECT_EQ(back[0].text, "node 10.0.0.7:6000 is back after 40 s");
  EXPECT_TRUE(after(41s).empty());
}

TEST_F(NodeNewsTest, TellThatOthersHaveItsCopies) {
  hear(0s, true);
  EXPECT_EQ(after(20s).size(), 1);
  members.clear();
  const auto copied = after(90s);
  ASSERT_EQ(copied.size(), 1);
  EXPECT_THAT(copied[0].text, HasSubstr("is evicted after 90 s"));
  EXPECT_TRUE(news.take_replaced().contains(node));
  EXPECT_TRUE(news.take_replaced().empty());
}

TEST_F(NodeNewsTest, ANodeThatHasSaidThatItLeavesIsNotLost) {
  hear(0s, true);
  members[node].leaving = true;
  EXPECT_TRUE(after(50s).empty());
}

TEST_F(NodeNewsTest, ANewNodeAtTheSameAddressMeansALostDisk) {
  hear(0s, true);
  members[Uuid(3, 4)] = {members[node].at, start + 11s, false, false};
  const auto lost = after(12s);
  ASSERT_EQ(lost.size(), 1);
  EXPECT_THAT(lost[0].text, HasSubstr("node 10.0.0.7:6000 has lost its data"));
  EXPECT_TRUE(after(14s).empty());
}

class ConditionNewsTest : public testing::Test {
 protected:
  std::string at(Duration time) {
    node.heard = Time(time);
    std::string all;
    for (const auto& line : news.look({{Uuid(1, 2), node}}, own_sync, Time(time))) all += line.text;
    return all;
  }

  Messenger::Node node{.at = {"10.0.0.7", 6000}};
  Duration own_sync = 2ms;
  ConditionNews news;
};

TEST_F(ConditionNewsTest, TellOnceThatANodeLeaves) {
  EXPECT_EQ(at(1s), "");
  node.leaving = true;
  EXPECT_THAT(at(2s), HasSubstr("node 10.0.0.7:6000 is leaving the ring"));
  EXPECT_EQ(at(3s), "");
}

TEST_F(ConditionNewsTest, RoomThatComesAndGoesIsOneLine) {
  node.room = Room::upkeep;
  EXPECT_THAT(at(1s), HasSubstr("has a full disk"));
  node.room = Room::growth;
  EXPECT_EQ(at(10s), "");
  node.room = Room::none;
  EXPECT_EQ(at(20s), "");
  node.room = Room::growth;
  EXPECT_EQ(at(79s), "");
  EXPECT_EQ(at(80s), "node 10.0.0.7:6000 has free space again");
  EXPECT_EQ(at(200s), "");
}

TEST_F(ConditionNewsTest, ADiskIsSlowOnlyBesideAFasterOne) {
  node.sync_time = 90ms;
  for (const auto own : {0ms, 80ms}) {
    own_sync = own;
    EXPECT_EQ(at(1s), "");
  }
  own_sync = 2ms;
  EXPECT_THAT(at(2s), HasSubstr("has a slow disk: a sync takes 90 ms there and 2.0 ms here"));
}

TEST(RecentTimesTest, ShowASlowDiskAfterYearsAndNoSingleStall) {
  RecentTimes times;
  for (int i = 0; i < 100'000; ++i) times.add(1ms);
  times.add(30s);
  EXPECT_EQ(times.median(), 1ms);
  for (std::size_t i = 0; i < RecentTimes::kCount / 2; ++i) times.add(80ms);
  EXPECT_EQ(times.median(), 80ms);
}

}  // namespace
}  // namespace chordfs
