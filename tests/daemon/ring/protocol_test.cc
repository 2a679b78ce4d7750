// The ring's protocol in a small world: joins, crashes, departures, restarts, partitions; run to ideal, the invariant
// checked after every instant in which a node's state changed. A failure names the seed in its parameter.

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "tests/daemon/ring/world.h"
#include "tests/sim/seeds.h"

namespace chordfs::test {
namespace {

/// Settled, no violation on the way, and all lookups agree.
testing::AssertionResult well(Cluster& cluster, Duration limit = 120s) {
  auto reason = cluster.settle(limit);
  if (!reason.empty()) return testing::AssertionFailure() << reason << cluster.violation;
  if (!cluster.violation.empty()) return testing::AssertionFailure() << cluster.violation;
  reason = cluster.lookups_agree();
  if (!reason.empty()) return testing::AssertionFailure() << reason;
  return testing::AssertionSuccess();
}

class RingProtocol : public testing::TestWithParam<std::uint64_t> {
 protected:
  std::uint64_t seed() const { return GetParam(); }
};

TEST_P(RingProtocol, FirstNodeIsIdealAtOnceAndQuiet) {
  Cluster cluster(seed());
  cluster.create(0);
  EXPECT_TRUE(check_ideal(cluster.snapshot()).empty());
  auto before = cluster.snapshot().live;
  cluster.world.run_for(10s);
  EXPECT_EQ(cluster.snapshot().live, before);
  EXPECT_EQ(cluster.network.calls(), 0U);
}

TEST_P(RingProtocol, OneByOneIdealAfterEveryJoin) {
  for (int positions : {1, 8}) {
    Cluster cluster(seed(), positions);
    cluster.checked = RingMode::small;
    cluster.create(0);
    for (int n = 1; n < 10; ++n) {
      auto joined = cluster.join(n, n / 2);
      ASSERT_TRUE(joined) << joined.error().text();
      ASSERT_TRUE(well(cluster, 20s)) << n << " of " << positions;
    }
  }
}

TEST_P(RingProtocol, AllAtOnceThroughDifferentMembers) {
  for (int positions : {1, 3, 8}) {
    Cluster cluster(seed(), positions);
    cluster.checked = RingMode::small;
    cluster.create(0);
    ASSERT_TRUE(cluster.join(1, 0));
    ASSERT_TRUE(cluster.join(2, 1));
    for (int n = 3; n < 10; ++n) cluster.join_soon(n, n % 3);
    EXPECT_TRUE(well(cluster, 30s)) << positions;
  }
}

TEST_P(RingProtocol, AllAtOnceThroughOneThatIsStillJoining) {
  Cluster cluster(seed());
  cluster.checked = RingMode::small;
  cluster.create(0);
  for (int n = 1; n < 8; ++n) cluster.join_soon(n, n - 1);
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, TwoJoinARingOfOneAtOnce) {
  for (int positions : {1, 8}) {
    Cluster cluster(seed(), positions);
    cluster.checked = RingMode::small;
    cluster.create(0);
    cluster.join_soon(1, 0);
    cluster.join_soon(2, 0);
    EXPECT_TRUE(well(cluster, 30s)) << positions;
  }
}

TEST_P(RingProtocol, NobodyIsAStrangerInASmallRing) {
  Cluster cluster(seed());
  cluster.create(0);
  for (int n = 1; n < 5; ++n) {
    ASSERT_TRUE(cluster.join(n, n - 1));
    for (int i = 0; i <= n; ++i)
      EXPECT_EQ(cluster.node(i).ring().known_peers().size(), static_cast<std::size_t>(n)) << i << " of " << n;
  }
}

TEST_P(RingProtocol, SmallRingFindsTogetherThoughAllNeighboursOfTheJoinerDie) {
  Cluster cluster(seed(), 1, 3);
  cluster.grow(3);
  ASSERT_TRUE(cluster.join(3, 0));
  View joiner = cluster.node(3).ring().members().front();
  std::set<Endpoint> neighbours{joiner.predecessor.at, joiner.successors.front().at};
  for (const Endpoint& at : neighbours) cluster.crash(at.port - Cluster::at(0).port);
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, AListOfOneOutlivesALeaver) {
  Cluster cluster(seed(), 1, 1);
  cluster.grow(6);
  for (int n : {1, 4, 2}) {
    cluster.leave(n);
    EXPECT_TRUE(well(cluster, 30s)) << n;
  }
}

TEST_P(RingProtocol, JoinerSurvivesTheDeathOfItsSuccessor) {
  Cluster cluster(seed(), 1, 3);
  cluster.grow(8);
  cluster.checked = RingMode::ordinary;
  cluster.join_soon(20, 0);
  Ring& joiner = cluster.node(20).ring();
  ASSERT_TRUE(cluster.world.run_until([&] { return !joiner.members().empty(); }, 5s));
  Endpoint successor = joiner.members().front().successors.front().at;
  cluster.crash(successor.port - Cluster::at(0).port);
  EXPECT_TRUE(well(cluster, 30s));
}

TEST_P(RingProtocol, IdealIsQuiet) {
  Cluster cluster(seed(), 4);
  cluster.grow(7);
  auto before = cluster.snapshot().live;
  cluster.world.run_for(30s);
  EXPECT_EQ(cluster.snapshot().live, before);
}

TEST_P(RingProtocol, OneCrashAfterAnotherDownToOne) {
  for (int positions : {1, 8}) {
    Cluster cluster(seed(), positions);
    cluster.grow(7);
    for (int n = 0; n < 6; ++n) {
      cluster.crash(n);
      ASSERT_TRUE(well(cluster, 30s)) << n << " of " << positions;
    }
  }
}

TEST_P(RingProtocol, AllButOneOfAListCrashAtOnce) {
  Cluster cluster(seed(), 3, 3);
  cluster.grow(9);
  cluster.checked = RingMode::ordinary;
  cluster.crash(3);
  cluster.crash(5);
  EXPECT_TRUE(well(cluster, 30s));
}

TEST_P(RingProtocol, SilentDeathIsNoticedByTimeouts) {
  Cluster cluster(seed(), 4);
  cluster.grow(7);
  cluster.checked = RingMode::ordinary;
  cluster.network.link = [](const Endpoint&, const Endpoint& to) {
    return to == Cluster::at(2) ? Link::silent : Link::up;
  };
  cluster.crash(2);
  EXPECT_TRUE(well(cluster, 30s));
}

// The paper's table II found it: nobody could tell the asker whom its own successor hides, for it precedes the key
// itself.
TEST_P(RingProtocol, FindsOwnersBehindItsOwnSilentSuccessors) {
  Cluster cluster(seed(), 1, 4);
  cluster.configure = [](RingConfig& config) { config.locations_max = 0; };
  cluster.grow(12);
  const View asker = cluster.node(3).ring().members().front();
  // Remembered peers cannot help either.
  cluster.network.link = [](const Endpoint&, const Endpoint& to) {
    return to == Cluster::at(3) ? Link::up : Link::silent;
  };
  auto found = cluster.world.run(cluster.node(3).ring().find_successor(asker.successors[3].id));
  ASSERT_TRUE(found) << found.error().text();
  EXPECT_EQ(found->owner().id, asker.successors[3].id);
  cluster.network.link = nullptr;
}

/// `experiment failures` lost lookups where half of the nodes had died: the last living node before the key was asked
/// too early, and who fell silent after that was told only to whoever had named it.
TEST(RingLookup, FindsOwnersBehindARowOfSilentNodes) {
  Cluster cluster(1, 1, 20);
  cluster.configure = [](RingConfig& config) { config.locations_max = 0; };
  cluster.grow(60);
  cluster.world.run_for(20s);
  constexpr std::size_t kRow = 16;
  const View last = cluster.node(3).ring().members().front();
  std::set<Endpoint> silent;
  for (std::size_t i = 0; i < kRow; ++i) silent.insert(last.successors[i].at);
  cluster.network.link = [&](const Endpoint& from, const Endpoint& to) {
    return silent.contains(from) || silent.contains(to) ? Link::silent : Link::up;
  };
  const Id behind = last.successors[kRow - 1].id.plus_power(0);
  for (int from = 0; from < 60; ++from) {
    if (silent.contains(Cluster::at(from))) continue;
    auto found = cluster.world.run(cluster.node(from).ring().find_successor(behind));
    EXPECT_TRUE(found) << "from " << from << ": " << found.error().text();
  }
  cluster.network.link = nullptr;
}

TEST_P(RingProtocol, LeavesDownToOneAndBack) {
  for (int positions : {1, 8}) {
    Cluster cluster(seed(), positions);
    cluster.grow(7);
    for (int n = 0; n < 6; ++n) {
      cluster.leave(n);
      ASSERT_TRUE(well(cluster, 30s)) << n << " of " << positions;
    }
    for (int n = 10; n < 14; ++n) ASSERT_TRUE(cluster.join(n, 6));
    EXPECT_TRUE(well(cluster, 30s));
  }
}

TEST_P(RingProtocol, LeaveIsOverWithinTwoSeconds) {
  Cluster cluster(seed());
  cluster.grow(8);
  Time before = cluster.world.now();
  cluster.leave(3);
  EXPECT_EQ(cluster.settle(10s), "");
  EXPECT_LT(cluster.world.now() - before, 2s);
}

TEST_P(RingProtocol, OneThatLeftStillFindsOwners) {
  Cluster cluster(seed());
  cluster.grow(6);
  ASSERT_TRUE(cluster.world.run(cluster.node(2).ring().leave()));
  EXPECT_FALSE(cluster.node(2).ring().owns(Id::hash("x")));
  auto found = cluster.world.run(cluster.node(2).ring().find_successor(Id::hash("x")));
  ASSERT_TRUE(found) << found.error().text();
  EXPECT_NE(found->owner().node, Cluster::uuid(2));
}

TEST_P(RingProtocol, RestartsBeforeAnyoneNoticed) {
  for (int nodes : {2, 3, 8}) {
    Cluster cluster(seed());
    cluster.grow(nodes);
    cluster.crash(1);
    cluster.resume_soon(1);
    EXPECT_TRUE(well(cluster, 20s)) << nodes;
  }
}

TEST_P(RingProtocol, RestartsAfterEveryoneNoticed) {
  Cluster cluster(seed());
  cluster.grow(6);
  cluster.crash(1);
  ASSERT_EQ(cluster.settle(), "");
  cluster.resume_soon(1);
  EXPECT_TRUE(well(cluster, 20s));
}

TEST_P(RingProtocol, ARestartedNodeKeepsTryingToRejoin) {
  Cluster cluster(seed());
  cluster.grow(3);
  cluster.crash(1);
  ASSERT_EQ(cluster.settle(), "");
  cluster.network.link = [](const Endpoint& from, const Endpoint& to) {
    return from == Cluster::at(1) && to == Cluster::at(2) ? Link::silent : Link::up;
  };
  cluster.resume_soon(1);
  cluster.world.run_for(3 * RingConfig().join_for);
  cluster.network.link = nullptr;
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, ANewNodeKeepsTryingToJoin) {
  Cluster cluster(seed());
  cluster.grow(3);
  cluster.network.link = [](const Endpoint& from, const Endpoint& to) {
    return from == Cluster::at(3) && to != Cluster::at(0) ? Link::silent : Link::up;
  };
  cluster.join_soon(3, 0);
  cluster.world.run_for(3 * RingConfig().join_for);
  cluster.network.link = nullptr;
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, ARestartedNodeKeepsSettingsThatItsPeerHasMissed) {
  Cluster cluster(seed());
  cluster.grow(2);
  cluster.node(0).ring().set_replicas(1);
  cluster.node(0).ring().set_level(7);
  cluster.crash(1);
  cluster.resume_soon(1);
  cluster.node(1).ring().set_replicas(3);
  cluster.node(1).ring().set_level(8);
  EXPECT_TRUE(well(cluster, 20s));
  EXPECT_EQ(cluster.node(1).ring().replicas(), 3);
  EXPECT_EQ(cluster.node(1).ring().level(), 8U);
}

TEST_P(RingProtocol, AllRestartAtOnce) {
  for (int nodes : {2, 7}) {
    Cluster cluster(seed(), 4);
    cluster.grow(nodes);
    for (int n = 0; n < nodes; ++n) cluster.crash(n);
    for (int n = 0; n < nodes; ++n) cluster.resume_soon(n);
    EXPECT_TRUE(well(cluster, 120s)) << nodes;
  }
}

TEST_P(RingProtocol, PausedLongerThanTheTimeoutThenResumed) {
  Cluster cluster(seed(), 4);
  cluster.grow(7);
  cluster.network.link = [](const Endpoint& from, const Endpoint& to) {
    return from == Cluster::at(4) || to == Cluster::at(4) ? Link::silent : Link::up;
  };
  cluster.world.run_for(20s);
  cluster.network.link = nullptr;
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, HalvesAreSeparatedAndHealed) {
  for (int nodes : {4, 10}) {
    Cluster cluster(seed(), 4);
    cluster.grow(nodes);
    cluster.network.link = [](const Endpoint& from, const Endpoint& to) {
      return from.port % 2 == to.port % 2 ? Link::up : Link::silent;
    };
    cluster.world.run_for(60s);
    auto half = cluster.snapshot();
    std::erase_if(half.live, [](const View& view) { return view.self.at.port % 2 == 0; });
    EXPECT_TRUE(check_ideal(half).empty()) << text_of(check_ideal(half));
    cluster.network.link = nullptr;
    EXPECT_TRUE(well(cluster, 120s)) << nodes;
  }
}

TEST_P(RingProtocol, RingsMergeAlthoughTheLastPositionOfEachHasJoinedWhileTheyWereApart) {
  std::array order{0, 1, 2, 3, 4};
  std::ranges::sort(order, {}, [](int n) { return position_id(Cluster::uuid(n), 0); });
  Cluster cluster(seed(), 1);
  cluster.create(order[0]);
  for (const int n : {order[1], order[3]}) ASSERT_TRUE(cluster.join(n, order[0]));
  ASSERT_TRUE(well(cluster));
  const auto side = [&](const Endpoint& at) { return at == Cluster::at(order[3]) || at == Cluster::at(order[4]); };
  cluster.network.link = [&](const Endpoint& from, const Endpoint& to) {
    return side(from) == side(to) ? Link::up : Link::refused;
  };
  cluster.world.run_for(10s);
  ASSERT_TRUE(cluster.join(order[2], order[1]));
  ASSERT_TRUE(cluster.join(order[4], order[3]));
  cluster.world.run_for(5s);
  cluster.network.link = nullptr;
  EXPECT_EQ(cluster.settle(120s), "");
}

TEST_P(RingProtocol, RingsMergeAfterAnotherRingHasHadANodesAddress) {
  for (const bool restarts : {false, true}) {
    Cluster cluster(seed(), 2);
    cluster.grow(2);
    cluster.crash(0);
    cluster.network.attach(Cluster::at(0), [](Request, Sender) -> awaitable<Reply> {
      co_return error_reply({Errc::wrong_ring, "another ring"});
    });
    if (restarts) {
      cluster.crash(1);
      cluster.resume_soon(1);
    }
    cluster.world.run_for(20s);
    // It had died before it could write down its peer.
    cluster.create(0);
    EXPECT_EQ(cluster.settle(120s), "");
  }
}

TEST_P(RingProtocol, LossDelaysButDoesNotBreak) {
  Cluster cluster(seed(), 3);
  cluster.grow(8);
  cluster.network.loss = 0.05;
  cluster.world.run_for(60s);
  cluster.network.loss = 0;
  cluster.world.run_for(3s);  // Suspicions last two: until then lookups pass over a live owner.
  EXPECT_TRUE(well(cluster, 60s));
}

TEST_P(RingProtocol, FingersMakeLookupsShort) {
  Cluster cluster(seed(), 2);
  cluster.grow(40);
  cluster.world.run_for(60s);
  double hops = 0;
  for (int i = 0; i < 400; ++i) {
    Id key = Id::hash(std::to_string(i));
    auto found = cluster.world.run(cluster.node(i % 40).ring().find_successor(key));
    ASSERT_TRUE(found) << found.error().text();
    hops += static_cast<double>(found->hops.size()) / 400;
  }
  EXPECT_LT(hops, 2.7);  // 1/2 log2 40; union of tables and successor lists make it less.
}

/// A merge that finds nothing to do must find that out from a few, and not ask everybody in turn.
TEST_P(RingProtocol, AskingIsRareInARingInOrder) {
  Cluster cluster(seed(), 1);
  cluster.grow(40);
  cluster.world.run_for(60s);
  const auto before = cluster.network.calls();
  cluster.world.run_for(30s);
  const auto calls = static_cast<double>(cluster.network.calls() - before) / 40 / 30;
  EXPECT_LT(calls, 15) << "by each node, a second";
}

TEST_P(RingProtocol, ChurnWithinTheProofsPremiseNeverBreaksTheInvariant) {
  Cluster cluster(seed(), 2, 2);
  cluster.grow(8);
  cluster.checked = RingMode::ordinary;
  int crashes = 0, next = 8;
  for (int event = 0; event < 120; ++event) {
    cluster.world.run_for(cluster.world.jitter(400ms, 1.0));
    auto numbers = cluster.numbers();
    int n = numbers[cluster.world.below(numbers.size())];
    bool many = numbers.size() > 10;
    if (!many && (numbers.size() < 6 || cluster.world.below(2) == 0)) {
      cluster.join_soon(next++, n);
    } else if (cluster.node(n).ring().joined() && cluster.may_fail(n)) {
      ++crashes;
      cluster.crash(n);
    }
    ASSERT_EQ(cluster.violation, "") << "after event " << event;
  }
  for (int n : cluster.numbers())  // Joins through a node that crashed have failed.
    if (!cluster.node(n).ring().joined()) cluster.crash(n);
  EXPECT_TRUE(well(cluster));
  EXPECT_GT(crashes, 20);
  EXPECT_GT(cluster.checks, 300U);
}

/// Remembers which nodes have ever known of each other.
class Acquaintances {
 public:
  void note(Cluster& cluster) {
    for (const int n : cluster.numbers())
      for (const auto& peer : cluster.node(n).ring().known_peers()) {
        const int other = static_cast<int>(peer.port()) - Cluster::at(0).port;
        known_[n].insert(other);
        known_[other].insert(n);
      }
  }
  /// Returns the largest group of these nodes that chains of acquaintances among them link.
  std::vector<int> largest_group(const std::vector<int>& nodes) {
    std::vector<int> largest;
    for (std::set left(nodes.begin(), nodes.end()); !left.empty();) {
      std::vector group{left.extract(left.begin()).value()};
      for (size_t i = 0; i < group.size(); ++i)
        for (const int other : known_[group[i]])
          if (left.erase(other) > 0) group.push_back(other);
      if (group.size() > largest.size()) largest = std::move(group);
    }
    return largest;
  }

 private:
  std::map<int, std::set<int>> known_;
};

TEST_P(RingProtocol, ChurnOfAnyKindEndsIdeal) {
  Cluster cluster(seed(), 4);
  cluster.grow(6);
  std::vector<int> away;
  Acquaintances acquaintances;
  int next = 6;
  for (int event = 0; event < 60; ++event) {
    cluster.world.run_for(cluster.world.jitter(1s, 1.0));
    acquaintances.note(cluster);
    auto numbers = cluster.numbers();
    int n = numbers[cluster.world.below(numbers.size())];
    switch (cluster.world.below(4)) {
      case 0:
        if (numbers.size() < 9) cluster.join_soon(next++, n);
        break;
      case 1:
        if (numbers.size() > 3) {
          cluster.crash(n);
          away.push_back(n);
        }
        break;
      case 2:
        if (numbers.size() > 3 && cluster.node(n).ring().joined()) cluster.leave(n);
        break;
      default:
        if (away.empty()) break;
        cluster.resume_soon(away.back());
        away.pop_back();
    }
  }
  cluster.world.run_for(40s);
  for (int n : cluster.numbers())
    if (!cluster.node(n).ring().joined()) cluster.crash(n);
  // All members may have been replaced while a node was away. Then only an administrator can name it a peer.
  acquaintances.note(cluster);
  const auto group = acquaintances.largest_group(cluster.numbers());
  for (const int n : cluster.numbers()) {
    if (std::ranges::contains(group, n)) continue;
    cluster.crash(n);
    cluster.resume_soon(n, {Cluster::at(group.front())});
  }
  EXPECT_TRUE(well(cluster));
}

INSTANTIATE_TEST_SUITE_P(Seeds, RingProtocol, each_of({.quick = 3, .deep = 3}));

TEST(RingJoin, SaysThatNobodyIsThere) {
  Cluster cluster(1);
  auto joined = cluster.join(1, 0);
  EXPECT_EQ(joined.code(), Errc::unreachable);
  EXPECT_NE(joined.error().text().find("no node answers at 10.0.0.1:6000"), std::string::npos);
}

TEST(RingJoin, SaysThatItIsNoChordFsNode) {
  Cluster cluster(1);
  cluster.network.attach({"10.0.0.1", 80}, [](Request, Sender) -> awaitable<Reply> { co_return Reply(); });
  auto joined = cluster.join_stranger(Cluster::uuid(1), {"10.0.0.1", 80}, {});
  EXPECT_EQ(joined.code(), Errc::bad_message);
  EXPECT_NE(joined.error().text().find("not a ChordFS node"), std::string::npos);
}

TEST(RingJoin, RefusesAnotherRing) {
  Cluster cluster(1);
  cluster.create(0);
  EXPECT_EQ(cluster.join_stranger(Cluster::uuid(1), Cluster::at(0), Uuid(1, 2)).code(), Errc::wrong_ring);
}

TEST(RingJoin, RefusesItsOwnIdentity) {
  Cluster cluster(1);
  cluster.create(0);
  EXPECT_EQ(cluster.join_stranger(Cluster::uuid(0), Cluster::at(0), {}).code(), Errc::invalid);
}

TEST(RingTrace, SameSeedSameHistory) {
  auto history = [] {
    Cluster cluster(7, 3);
    cluster.grow(6);
    cluster.crash(2);
    cluster.world.run_for(20s);
    return std::pair(cluster.network.calls(), cluster.world.random());
  };
  EXPECT_EQ(history(), history());
}

}  // namespace
}  // namespace chordfs::test
