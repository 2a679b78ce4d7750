// For how long a client trusts a lease, and when its requests expire.
#include <gtest/gtest.h>

#include "proto/client/client.h"
#include "proto/client/leases.h"
#include "proto/client/routing/request_expiry.h"
#include "tools/sim/world/world.h"

namespace chordfs {
namespace {

class LeaseKeeping : public testing::Test, public LeaseHolder {
 protected:
  void SetUp() override {
    leases.set_incarnation(1);
    leases.add_held()->set_term(1);
    keeper.answered(0, node, 1, {});
    world.run_for(150ms);
    ASSERT_NE(keeper.stamp(0), 0U);
  }
  void TearDown() override {
    tasks.stop();
    world.run(tasks.join());
  }
  bool recalled(Recall) override {
    ++recalls;
    return false;
  }
  awaitable<void> give_back(Recall) override { co_await world.runtime().sleep(1s); }
  awaitable<Result<Reply>> serve(Request request) {
    ++renewals;
    is_recall_done = is_recall_done || !request.header.renew_leases().done().empty();
    co_await world.runtime().sleep(100ms);
    Reply reply;
    *reply.header.mutable_leases() = leases;
    co_return reply;
  }
  awaitable<std::optional<Endpoint>> find_leader() {
    ++lookups;
    co_await world.runtime().sleep(1ms);
    co_return leader;
  }

  World world{1};
  TaskGroup tasks{world.runtime()};
  const Endpoint node{"node", 1};
  wire::Leases leases;
  int recalls = 0, renewals = 0, lookups = 0;
  std::optional<Endpoint> leader;
  bool is_recall_done = false, is_congested = false;
  LeaseKeeper keeper{world.runtime(),
                     tasks,
                     {.call = [this](Endpoint, Request request, Duration) { return serve(std::move(request)); },
                      .is_open = [](std::uint64_t) { return false; },
                      .find_leader = [this](ArcNumber) { return find_leader(); },
                      .is_congested = [this] { return is_congested; },
                      .holder = this}};
};

TEST_F(LeaseKeeping, ALeaseCountsFromWhenItsRenewalWasSent) {
  EXPECT_TRUE(keeper.holds(0, keeper.stamp(0), 349ms));
  EXPECT_FALSE(keeper.holds(0, keeper.stamp(0), 351ms));
}

TEST_F(LeaseKeeping, OnAFullLinkALapsedLeaseIsRenewedSeldomUntilAProgramAsks) {
  const auto renewals_in_3_s = [&] {
    renewals = 0;
    world.run_for(3s);
    return renewals;
  };
  is_congested = true;
  EXPECT_EQ(renewals_in_3_s(), 30);
  leases.mutable_held(0)->set_arc(1);
  world.run_for(600ms);
  leases.mutable_held(0)->set_arc(0);
  EXPECT_EQ(renewals_in_3_s(), 5);
  keeper.answered(0, node, 1, {});
  EXPECT_GT(renewals_in_3_s(), 20);
}

TEST_F(LeaseKeeping, ABackoffDelaysNoRenewalWithANewLeader) {
  is_congested = true;
  leases.mutable_held(0)->set_arc(1);
  world.run_for(2s);
  leases.mutable_held(0)->set_arc(0);
  world.run_for(1s);
  lookups = 0;
  world.run_for(3s);
  EXPECT_EQ(lookups, 0) << "the node confirms that it leads";
  leader = {"other", 1};
  leases.mutable_held(0)->set_arc(1);
  world.run_for(kLeaseHold + 2ms);
  EXPECT_NE(keeper.incarnation({"other", 1}), 0U);
}

TEST_F(LeaseKeeping, NoAnswerOutlastsATermAnIncarnationALapseOrALeader) {
  for (const std::string event : {"none", "term", "incarnation", "lapse", "leader"}) {
    const auto stamp = keeper.stamp(0);
    if (event == "term") leases.mutable_held(0)->set_term(2);
    if (event == "incarnation") leases.set_incarnation(2);
    if (event == "lapse") leases.mutable_held(0)->set_arc(1);
    if (event == "leader") keeper.answered(0, {"other", 1}, 1, {});
    world.run_for(600ms);
    leases.mutable_held(0)->set_arc(0);
    world.run_for(200ms);
    ASSERT_NE(keeper.stamp(0), 0U);
    EXPECT_EQ(keeper.holds(0, stamp), event == "none") << event;
  }
}

TEST_F(LeaseKeeping, OnlyAnAnswerOfThisIncarnationAndTermIsLeased) {
  EXPECT_NE(keeper.answered(0, node, 1, {.lease = 1, .term = 1}), 0U);
  EXPECT_EQ(keeper.answered(0, node, 1, {.lease = 0, .term = 1}), 0U);
  EXPECT_EQ(keeper.answered(0, node, 1, {.lease = 2, .term = 1}), 0U);
  EXPECT_EQ(keeper.answered(0, node, 1, {.lease = 1, .term = 2, .asked = world.runtime().now()}), 0U);
}

TEST_F(LeaseKeeping, ARecallOfANewIncarnationIsNotAnsweredByAnEarlierOne) {
  leases.set_recall(1);
  leases.add_numbers(1);
  leases.add_inos(7);
  world.run_for(500ms);
  for (const unsigned incarnation : {2U, 3U}) {
    leases.set_incarnation(incarnation);
    world.run_for(200ms);
    is_recall_done = false;
    world.run_for(600ms);
    EXPECT_FALSE(is_recall_done);
    world.run_for(500ms);
    EXPECT_TRUE(is_recall_done);
  }
  EXPECT_EQ(recalls, 3);
}

TEST(RequestLifetime, EndsByTheNodesLatestClockEvenIfThatIsSlow) {
  const Endpoint node{"node", 1};
  RequestExpiry expiry;
  wire::Reply reply;
  for (const unsigned id : {1U, 2U}) {
    reply.set_clock_id(id);
    reply.set_clock(Duration(id * 1h).count());
    expiry.note_reply(node, reply, Time());
  }
  wire::TransactionRequest request;
  expiry.stamp(request, node, Time() + 1000s);
  EXPECT_EQ(request.clock_id(), 2U);
  EXPECT_EQ(Duration(request.expires()), 2h + 999s);
}

}  // namespace
}  // namespace chordfs
