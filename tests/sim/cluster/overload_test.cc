// All replies are late, as on machines or links that are overloaded.
#include "proto/base/at_once.h"
#include "proto/rpc/health/queueing_delay.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

class QueueingDelays : public testing::Test {
 protected:
  void round_trip(int node, Duration delay) {
    const auto sent = std::exchange(now, now + 300ms);
    delays.add({"node", static_cast<std::uint16_t>(node)}, delay, sent, now);
  }
  QueueingDelay delays;
  Time now = Time() + 1h;
};

TEST_F(QueueingDelays, CountWhileSeveralNodesAreLate) {
  for (int i = 0; i < 40; ++i) round_trip(i % 3, i % 3 == 0 ? 0ms : 240ms);
  EXPECT_GT(delays.get(now), 140ms);
  EXPECT_LT(delays.get(now), 200ms);
  for (int i = 0; i < 40; ++i) round_trip(i % 3, 30ms);
  EXPECT_EQ(delays.get(now), 0s);
}

TEST_F(QueueingDelays, OfOneNodeDoNotCount) {
  for (int i = 0; i < 40; ++i) round_trip(1, 290ms);
  EXPECT_EQ(delays.get(now), 0s);
}

TEST_F(QueueingDelays, OfOneNodeDoNotCountBesideRareOnesOfOthers) {
  for (int i = 0; i < 60; ++i) {
    round_trip(i % 3, i % 3 == 0 ? 1s : i % 12 == 1 ? 45ms : 0ms);
    EXPECT_EQ(delays.get(now), 0s);
  }
}

TEST_F(QueueingDelays, OfOnePauseOfThisProcessDoNotCount) {
  for (std::uint16_t node = 0; node < 40; ++node) delays.add({"node", node}, 3s, now - 3s, now);
  EXPECT_EQ(delays.get(now), 0s);
}

class Overload : public testing::Test, protected Cluster {
 protected:
  Overload() : Cluster(3, {.arc_bits = 4}) {}
  void TearDown() override { EXPECT_EQ(ring.violations(), std::vector<std::string>()); }

  void delay_messages() {
    network.options().latency = [this](const SimHost&, const SimHost&) {
      return std::max<Duration>(stalled_until - world.now(), 0s);
    };
    network.options().spike = 0.7;
    wait(20s);
  }
  /// Asks each arc something, and returns how many requests that took.
  std::uint64_t ask_all(RingClient& user) {
    const auto before = user.counters().calls;
    std::ignore = world.run(at_once(user.runtime(), 16, 16, [&](std::size_t arc) -> awaitable<Result<void>> {
      std::ignore = co_await user.level_of(static_cast<ArcNumber>(arc));
      co_return Result<void>();
    }));
    return user.counters().calls - before;
  }

  SimNetwork& network = world.network();
  Time stalled_until{};
};

TEST_F(Overload, LateHeartbeatsCauseNoElectionButADeadLeaderDoes) {
  delay_messages();
  const auto term = raft(leader()).term();
  for (int stall = 0; stall < 6; ++stall) {
    stalled_until = world.now() + 1300ms;
    wait(4300ms);
  }
  EXPECT_EQ(raft(leader()).term(), term);
  const auto former = leader();
  ring.host(former).power_off();
  wait(1ms);
  EXPECT_NE(leader(), former);
}

TEST_F(Overload, FewArcsMoveAtOnce) {
  delay_messages();
  refuse(&wire::Request::has_arc_page);
  for (int i = 0; i < 3; ++i) ring.add_node({0});
  wait(20s);
  std::size_t joining = 0;
  for (const auto node : order)
    for (const auto& [number, arc] : arcs(node).parts())
      if (arc->leads() && !arc->raft->view().learners.empty()) ++joining;
  EXPECT_GT(joining, 0U);
  EXPECT_LE(joining, 2 * order.size());
  refuse(nullptr);
  network.options().spike = 0;
  EXPECT_EQ(ring.settle(120s), "");
}

TEST_F(Overload, CallsWaitForNodesThatAreLaterThanTheirTimeout) {
  auto& user = client();
  user.set_timeout(60s);
  ask_all(user);
  network.options().latency = [this](const SimHost& from, const SimHost&) { return &from == &console ? 300ms : 0ms; };
  for (int i = 0; i < 12; ++i)
    std::ignore = world.run(user.call(at(order.at(i % 3)), {with_fields("ring_info {}"), {}}, 5s));
  network.options().latency = [this](const SimHost& from, const SimHost&) { return &from == &console ? 2s : 0s; };
  EXPECT_EQ(ask_all(user), 16U);
}

TEST_F(Overload, RetriesBackOff) {
  auto& user = client();
  user.set_timeout(20s);
  ask_all(user);
  network.options().latency = [this](const SimHost& from, const SimHost&) { return &from == &console ? 60ms : 0ms; };
  network.options().refuse = [this](const SimHost& from, const Request& request) {
    return &from == &console && request.header.has_query() ? Error{Errc::not_owner, "refused"} : Result<void>();
  };
  // At the usual pace they would be 18,000.
  EXPECT_LT(ask_all(user), 8000U);
}

TEST_F(Overload, AnArcIsFoundBeforeAnyNodeNearItsKeyHasAReplica) {
  delay_messages();
  refuse(&wire::Request::has_arc_page);
  for (int i = 0; i < 14; ++i) ring.add_node({0});
  wait(30s);
  RingClient user(console.runtime(), console.transport(), {at(ring.node_count() - 1)});
  user.set_timeout(20s);
  ASSERT_TRUE(world.run(user.connect()));
  const auto find_all = [&] {
    return world.run(at_once(user.runtime(), 16, 16, [&](std::size_t arc) -> awaitable<Result<void>> {
      const auto question = with_fields(fmt::format("arc_view {{ arc: {} }}", arc));
      CO_TRY_VOID(co_await user.call_arc(static_cast<ArcNumber>(arc), {question, {}}, 15s));
      co_return Result<void>();
    }));
  };
  EXPECT_TRUE(find_all());
  // The first request of each call is lost.
  network.options().latency = [this, sent = world.now()](const SimHost& from, const SimHost&) {
    return &from == &console && world.now() == sent ? 1h : 0h;
  };
  EXPECT_TRUE(find_all());
  world.run(user.stop());
}

}  // namespace
}  // namespace chordfs
