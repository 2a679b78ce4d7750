// Nodes that come back under other addresses, on whole nodes in a virtual world: the ring and every arc find them
// again.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/client/ring_client.h"
#include "tests/sim/scenario_test.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

constexpr Duration kSettleMax = 60s;
using Index = RingWorld::Index;

/// A mount that was told of one node, and whose programs use one arc.
class Mount final : public Program, LeaseHolder {
 public:
  Mount(Runtime& runtime, Transport& transport, Endpoint door, ArcNumber arc, std::vector<std::string>& errors)
      : runtime_(runtime), client_(runtime, transport, {std::move(door)}), tasks_(runtime), errors_(errors) {
    client_.lease(*this);
    tasks_.spawn("use", use(arc));
  }
  awaitable<void> stop() override {
    tasks_.stop();
    co_await client_.stop();
    co_await tasks_.join();
  }

 private:
  bool recalled(Recall) override { return true; }
  awaitable<void> give_back(Recall) override { co_return; }
  void note(const Result<void>& done) {
    if (!done) errors_.push_back(done.error().text());
  }
  awaitable<void> use(ArcNumber arc) {
    note(co_await client_.connect());
    note(co_await client_.open_session("m"));
    for (;;) {
      wire::Query query;
      query.mutable_arc_usage();
      auto answer = co_await client_.query(arc, std::move(query));
      if (answer.code() == Errc::cancelled) co_return;
      if (!answer) note(answer.error());
      co_await runtime_.sleep(50ms);
    }
  }

  Runtime& runtime_;
  RingClient client_;
  TaskGroup tasks_;
  std::vector<std::string>& errors_;
};

class NewAddresses : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }

  void begin(std::size_t nodes) {
    ring_.found();
    for (Index i = 1; i < nodes; ++i) ring_.add_node({0});
    ASSERT_EQ(ring_.settle(kSettleMax), "");
  }
  void TearDown() override {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }
  void power_off(Index index) { ring_.host(index).power_off(); }
  /// Every arc has a leader whose log all other members hold and go on confirming: any one node may go.
  bool whole() const {
    for (ArcNumber number = 0; number < ring_.map().count(); ++number)
      if (!whole(number)) return false;
    return true;
  }
  bool whole(ArcNumber number) const {
    for (Index i = 0; i < ring_.node_count(); ++i) {
      const auto arc = ring_.node(i) == nullptr ? nullptr : ring_.node(i)->arcs()->find(number);
      if (!arc || !arc->raft || !arc->serves()) continue;
      const auto& raft = *arc->raft;
      return std::ranges::all_of(raft.view().everybody(), [&raft](const auto& member) {
        const auto* known = raft.progress(member);
        return known == nullptr || (known->match >= raft.commit() && known->silent <= 2);
      });
    }
    return false;
  }

  RingWorld ring_{{.seed = GetParam()}};
};

// The view in each arc's log names three addresses at which there is nobody any more.
TEST_P(NewAddresses, OfAllNodesAtOnce) {
  begin(7);
  for (Index i = 0; i < ring_.node_count(); ++i) power_off(i);
  for (Index i = 0; i < ring_.node_count(); ++i) ring_.move(i);
  ring_.restart(0);
  for (Index i = 1; i < ring_.node_count(); ++i) ring_.restart(i, 0);
  EXPECT_EQ(ring_.settle(kSettleMax), "");

  // Nobody is told a peer this time: what was learnt has been saved.
  for (Index i = 0; i < ring_.node_count(); ++i) power_off(i);
  for (Index i = 0; i < ring_.node_count(); ++i) ring_.restart(i);
  EXPECT_EQ(ring_.settle(kSettleMax), "");
}

// Each finds a living node of its ring where the other was, which answers for itself only.
TEST_P(NewAddresses, SwappedByTwoNodes) {
  begin(5);
  for (Index i : {1, 2}) power_off(i);
  ring_.swap(1, 2);
  for (Index i : {1, 2}) ring_.restart(i, 0);
  EXPECT_EQ(ring_.settle(kSettleMax), "");
}

// The last of the nodes that a mount knows may go a moment after the first has come back.
TEST_P(NewAddresses, OneAfterTheOtherUnderAMount) {
  begin(3);
  std::vector<std::string> errors;
  const auto arc = static_cast<ArcNumber>(GetParam() % ring_.map().count());
  auto& client = ring_.world().add_host({.program = [&](Runtime& runtime, Transport& transport) {
    return std::make_unique<Mount>(runtime, transport, ring_.host(0).endpoint(), arc, errors);
  }});
  client.start();
  ring_.world().run_for(1s);
  for (Index i = 0; i < 3; ++i) {
    ring_.world().run(ring_.host(i).stop());
    ring_.move(i);
    ring_.restart(i, (i + 1) % 3);
    const auto until = ring_.world().now() + kSettleMax;
    do ring_.world().run_for(10ms);
    while (!whole() && ring_.world().now() < until);
    ASSERT_TRUE(whole()) << i << ": " << ring_.unsettled() << "; " << ring_.settle(kSettleMax);
  }
  ring_.world().run_for(5s);
  EXPECT_THAT(errors, testing::IsEmpty());
  client.power_off();
}

INSTANTIATE_TEST_SUITE_P(Sim, NewAddresses, each_of({.deep = 20}));

}  // namespace
}  // namespace chordfs
