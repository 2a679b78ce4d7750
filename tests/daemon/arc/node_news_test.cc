#include "daemon/arc/node_news.h"

#include <gmock/gmock.h>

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
  EXPECT_THAT(copied[0].text, HasSubstr("copied to others, after 90 s"));
  EXPECT_TRUE(news.take_replaced().contains(node));
  EXPECT_TRUE(news.take_replaced().empty());
}

TEST_F(NodeNewsTest, ANodeThatHasSaidThatItLeavesIsNotLost) {
  hear(0s, true);
  members[node].leaving = true;
  EXPECT_TRUE(after(50s).empty());
}

}  // namespace
}  // namespace chordfs
