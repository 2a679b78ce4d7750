#include "proto/client/arc_call.h"

#include <gmock/gmock.h>

namespace chordfs {
namespace {

using testing::HasSubstr;
using Then = ArcCall::Then;

const Time kCallBegan{100s};
const Endpoint kFirst{"10.0.0.1", 6000}, kSecond{"10.0.0.2", 6000}, kThird{"10.0.0.3", 6000};

class ArcCallTest : public testing::Test {
 protected:
  ArcCall::Asked asked(const Endpoint& node, Errc code, bool replied) const {
    return {.node = node, .code = code, .replied = replied, .took = 100ms, .timeout = 1s};
  }
  void found(std::vector<Endpoint> nodes, Time now = kCallBegan) { call.found(std::move(nodes), now); }

  ArcCall call{7, kCallBegan, 2500ms};
};

TEST_F(ArcCallTest, AsksTheRingWhenNobodyIsLeftToAsk) {
  EXPECT_EQ(call.next(), std::nullopt);
  found({kFirst, kSecond});
  EXPECT_EQ(call.next(), kFirst);
  EXPECT_EQ(call.next(), kSecond);
  EXPECT_EQ(call.next(), std::nullopt);
}

TEST_F(ArcCallTest, AsksKnownNodesAgainWhileLookupsNameOnlyOneWithoutALeader) {
  call.know(std::vector{kFirst, kSecond});
  int asked_second = 0;
  for (int round = 0; round < 10; ++round) {
    found({kFirst});
    while (const auto node = call.next()) {
      if (node == kSecond) ++asked_second;
      call.take(asked(*node, Errc::not_owner, true), kCallBegan);
    }
  }
  EXPECT_EQ(asked_second, 5);
}

TEST_F(ArcCallTest, AsksAnAnnouncedLeaderAgainAfterItsTimeout) {
  auto referral = asked(kFirst, Errc::not_owner, true);
  referral.announced_leader = kThird;
  for (int round = 0; round < 2; ++round) {
    call.take(referral, kCallBegan);
    EXPECT_EQ(call.next(), kThird);
    call.take(asked(kThird, Errc::timed_out, false), kCallBegan);
  }
  EXPECT_THAT(call.known(), testing::Contains(kThird));
}

TEST_F(ArcCallTest, WordsNameTheNodesThatHoldItUp) {
  EXPECT_EQ(call.words(), "arc 7");
  call.doubt(kFirst);
  call.take(asked(kSecond, Errc::timed_out, false), kCallBegan);
  EXPECT_EQ(call.words(),
            "arc 7 after 10.0.0.2:6000 timed_out after 100 ms; nodes that timed out earlier: 10.0.0.1:6000");
}

TEST_F(ArcCallTest, AsksNodesThatWereSilentLast) {
  call.doubt(kFirst);
  call.begin(kFirst);
  EXPECT_EQ(call.next(), std::nullopt) << "not even if it led a moment ago";
  EXPECT_EQ(call.take(asked(kSecond, Errc::timed_out, false), kCallBegan), Then::next_node);
  found({kFirst, kSecond, kThird});
  EXPECT_EQ(call.next(), kThird);
  EXPECT_EQ(call.next(), std::nullopt);
  found({kFirst, kSecond, kThird}, call.until() - 100ms);
  EXPECT_EQ(call.next(), kThird);
  EXPECT_EQ(call.next(), kFirst) << "at the end all are asked";
}

TEST_F(ArcCallTest, AsksOtherKnownNodesFirstIfTheLookupNamesOnlySilentOnes) {
  call.know(std::vector{kFirst, kSecond});
  call.take(asked(kFirst, Errc::timed_out, false), kCallBegan);
  found({kFirst});
  EXPECT_EQ(call.next(), kSecond);
  EXPECT_EQ(call.next(), std::nullopt) << "an election may be under way";
  found({kFirst}, kCallBegan + 1200ms);
  EXPECT_EQ(call.next(), kSecond);
  EXPECT_EQ(call.next(), kFirst) << "it may be the arc's only voter";
}

TEST_F(ArcCallTest, AsksOtherKnownNodesIfThoseOfTheLookupKnowNoLeader) {
  call.know(std::vector{kFirst, kSecond, kThird});
  call.take(asked(kFirst, Errc::not_owner, true), kCallBegan);
  found({kFirst});
  EXPECT_EQ(call.next(), kFirst);
  EXPECT_EQ(call.next(), kSecond);
  call.take(asked(kSecond, Errc::not_owner, true), kCallBegan);
  call.found(Error{Errc::unavailable, "no node is left to ask"}, kCallBegan);
  EXPECT_EQ(call.next(), kThird);
}

TEST_F(ArcCallTest, FollowsToTheLeaderUnlessThatWasSilentJustNow) {
  auto elsewhere = asked(kFirst, Errc::not_owner, true);
  elsewhere.leader = kSecond;
  EXPECT_EQ(call.take(elsewhere, kCallBegan), Then::next_node);
  EXPECT_EQ(call.next(), kSecond);
  EXPECT_EQ(call.take(asked(kSecond, Errc::timed_out, false), kCallBegan), Then::next_node);
  for (const auto after : {100ms, 400ms, 1100ms}) {
    call.take(elsewhere, kCallBegan + after);
    EXPECT_EQ(call.next(), std::nullopt) << "it may have failed just before the timeout, and the others still name it";
  }
  call.take(elsewhere, kCallBegan + 1200ms);
  EXPECT_EQ(call.next(), kSecond) << "they hear it";
}

TEST_F(ArcCallTest, FollowsToASilentLeaderOnceThatHasAnsweredAProbe) {
  auto elsewhere = asked(kFirst, Errc::not_owner, true);
  elsewhere.leader = kSecond;
  call.take(asked(kSecond, Errc::timed_out, false), kCallBegan);
  call.answers(kSecond);
  call.take(elsewhere, kCallBegan + 100ms);
  EXPECT_EQ(call.next(), kSecond);
}

TEST_F(ArcCallTest, WaitsForANodeThatSaysThatItIsSlow) {
  EXPECT_EQ(call.take(asked(kFirst, Errc::timed_out, true), kCallBegan + 2s), Then::same_node);
  EXPECT_EQ(call.until(), kCallBegan + 4500ms);
  EXPECT_EQ(call.take(asked(kFirst, Errc::busy, true), kCallBegan + 3s), Then::same_node);
  EXPECT_EQ(call.until(), kCallBegan + 4500ms) << "busy alone is no reason to wait longer";
  EXPECT_EQ(call.take(asked(kFirst, Errc::busy, false), kCallBegan + 3s), Then::next_node)
      << "too much waits to be sent";
}

TEST_F(ArcCallTest, HasTimeToFindTheSuccessorOfASlowLeader) {
  call.take(asked(kFirst, Errc::timed_out, true), kCallBegan + 2s);
  auto handed_over = asked(kFirst, Errc::not_owner, true);
  handed_over.took = handed_over.timeout = 3s;
  for (const auto after : {5s, 8s}) {
    EXPECT_EQ(call.take(handed_over, kCallBegan + after), Then::next_node);
    EXPECT_EQ(call.until(), kCallBegan + 7500ms);
  }
}

TEST_F(ArcCallTest, TellsTheNextLookupOfANodeThatIsGone) {
  call.take(asked(kFirst, Errc::timed_out, false), kCallBegan);
  EXPECT_EQ(call.take_dead(), std::nullopt);
  call.take(asked(kFirst, Errc::wrong_ring, true), kCallBegan);
  EXPECT_EQ(call.take_dead(), kFirst);
  EXPECT_EQ(call.take_dead(), std::nullopt);
}

TEST_F(ArcCallTest, WatchesTheMajorityOnceAfterASilence) {
  call.take(asked(kFirst, Errc::unreachable, false), kCallBegan);
  EXPECT_FALSE(call.begins_to_watch());
  call.take(asked(kFirst, Errc::timed_out, false), kCallBegan);
  EXPECT_TRUE(call.begins_to_watch());
  EXPECT_FALSE(call.begins_to_watch());
}

TEST_F(ArcCallTest, GivesALookupThatFailedMoreTimeForEachHop) {
  const auto first = call.hop_time();
  call.found(Error{Errc::unavailable, "nobody left to ask"}, kCallBegan);
  EXPECT_EQ(call.hop_time(), 2 * first);
}

TEST_F(ArcCallTest, LeavesOtherErrorsToTheCaller) {
  EXPECT_EQ(call.take(asked(kFirst, Errc::ok, true), kCallBegan), Then::answered);
  EXPECT_EQ(call.take(asked(kFirst, Errc::disk_full, true), kCallBegan), Then::answered);
  EXPECT_EQ(call.take(asked(kFirst, Errc::cancelled, false), kCallBegan), Then::answered);
}

TEST_F(ArcCallTest, ExplainsItselfByWhatANodeSaid) {
  auto busy = asked(kFirst, Errc::busy, true);
  busy.context = "a transaction holds it";
  call.take(busy, kCallBegan);
  call.take(asked(kSecond, Errc::timed_out, false), kCallBegan);
  EXPECT_EQ(call.given_up().code, Errc::unavailable);
  EXPECT_THAT(call.given_up().context, HasSubstr("a transaction holds it"));
  EXPECT_THAT(call.given_up().context, HasSubstr("10.0.0.2:6000 timed_out after 100 ms"));
}

}  // namespace
}  // namespace chordfs
