// Situations in which a simulation once found a fault. A seed has another history after each change of the code, so
// a test either sets the situation up, or runs seeds until one has reached its coverage point.
#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/node/blocks/transfer_rules.h"
#include "daemon/node/planner/planner.h"
#include "proto/base/reached.h"
#include "proto/client/bucket_comparison.h"
#include "tests/sim/scenario_test.h"
#include "tests/sim/seeds.h"
#include "tests/sim/two_mounts.h"
#include "tools/sim/rings/ring_world.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

/// Watches a coverage point from now on.
class Hits {
 public:
  explicit Hits(std::string_view name) {
    while (point_ != nullptr && point_->name != name) point_ = point_->next;
    if (point_ == nullptr)
      ADD_FAILURE() << "the code has no coverage point: " << name;
    else
      before_ = point_->hits;
  }
  bool any() const { return point_ != nullptr && point_->hits > before_; }

 private:
  const CoveragePoint* point_ = CoveragePoint::first;
  std::uint64_t before_ = 0;
};

class KnownFaults : public ScenarioTest {
 protected:
  /// Far more than the rarest point needs, so that a change of all histories does not fail a test.
  static constexpr std::uint64_t kSeedsMax = 1000;

  struct Situation {
    std::string_view scenario, point;
  };

  static void search(Situation situation) {
    ASSERT_NE(find_scenario(situation.scenario), nullptr);
    const Hits hits(situation.point);
    for (std::uint64_t tried = 0; !hits.any() && !HasFailure(); ++tried) {
      ASSERT_LT(tried, kSeedsMax) << situation.scenario << " no longer reaches \"" << situation.point << '"';
      run(situation.scenario, {.seed = Seeds::first() + tried, .nodes = {}});
    }
  }
};

TEST_F(KnownFaults, ALateReportLeavesNoMinimumOfReplicasTooLow) {
  search({.scenario = "placement", .point = "bucket needs settling under the same epoch"});
}

TEST_F(KnownFaults, NoFormerHolderStaysListedForAnUnansweredReport) {
  search({.scenario = "placement", .point = "placement report is repeated"});
}

TEST_F(KnownFaults, AReplicaThatArrivesAfterItsBlockWasCodedGoes) {
  search({.scenario = "coding", .point = "conversion brings an unwanted shard"});
}

TEST_F(KnownFaults, StatusCountsNoReplicaThatIsStillOnItsWay) {
  search({.scenario = "coding", .point = "status waits for the last holder of a put"});
}

TEST_F(KnownFaults, AFormerHolderKeepsNoBlockThatNoFileNames) {
  search({.scenario = "files", .point = "shard of an unfinished put is discarded"});
}

TEST_F(KnownFaults, ALeaderDoesNotSpinForALearner) {
  search({.scenario = "placement", .point = "learner lacks only its log"});
}

TEST_F(KnownFaults, AJoinDoesNotWaitForTheRoster) {
  search({.scenario = "churn", .point = "join finds no roster"});
}

TEST_F(KnownFaults, ARepeatedWriteHasItsOwnOutcome) {
  search({.scenario = "resumed", .point = "write was taken by an earlier worker"});
}

TEST_F(KnownFaults, MountsDoNotEachTimeOutAtADeadHolder) {
  search({.scenario = "one_down", .point = "block request avoids a node that a leader does not hear"});
}

// ---- Situations that are too rare for a search ----

TEST_F(KnownFaults, AFormerHolderKeepsItsReplicaWhileAHolderIsOut) {
  std::vector<wire::Peer> peers(4);
  for (std::uint64_t i = 0; i < peers.size(); ++i) peers[i].set_node(Uuid(1, i).bytes());
  const auto table = std::make_shared<PlacementTable>(first_table(0, peers));
  table->rows.fill(BucketRow(std::vector<NodeIndex>{0, 1, 2}, std::vector<NodeIndex>{3}, {}, 2));
  table->nodes.put(2, peers[2], wire::Roster::OUT);
  World world(1);
  const BucketComparison comparison(world.runtime(), table, {}, nullptr);
  const StoredShard surplus{.node = 3};
  BlockShards block{.id = "block", .shards = {{.node = 0}, {.node = 1}, surplus}};
  EXPECT_FALSE(may_release(*table, comparison, block, surplus));
  block.shards.push_back({.node = 2});
  EXPECT_TRUE(may_release(*table, comparison, block, surplus));
}

TEST_F(KnownFaults, AnEmptyNodeDoesNotLeaveWhileItIsAHolder) {
  // Only before feature::kRosterPlacement do the arcs let a node go that the roster still counts on.
  RingWorldOptions options{.arc_bits = 1, .evict_after = 10min};
  options.level = feature::kRosterPlacement.first_level - 1;
  RingWorld ring(options);
  found_calmly(ring, 4);
  const RingWorld::Index leaver = ring.holders(ArcNumber{0}).back();
  auto& refuse = ring.world().network().options().refuse;
  refuse = [&](const SimHost& from, const Request& request) -> Result<void> {
    if (&from == &ring.host(leaver) && request.header.has_heartbeat()) return Error{Errc::busy, "refused by the test"};
    return {};
  };
  ring.leave(leaver);
  ring.world().run_for(20s);
  ASSERT_FALSE(ring.gone(leaver));
  EXPECT_EQ(ring.node(leaver)->arcs()->parts_left(), 0U);
  refuse = nullptr;
  EXPECT_TRUE(ring.world().run_until([&] { return ring.gone(leaver); }, 180s));
}

/// `far_` has created /file, and has it open.
class KnownFaultsOfAFile : public TwoMounts {
 protected:
  void SetUp() override {
    TwoMounts::SetUp();
    far_->run([this](FileSystem& files) -> awaitable<void> {
      const auto created = co_await files.create(kRootIno, "file", {}, {});
      ino = created.value().attr.ino();
      handle = created->handle;
    });
  }

  Ino ino = 0;
  Handle handle = 0;
};

TEST_P(KnownFaultsOfAFile, ALookupDoesNotWaitForAWriterWhoseSessionIsClosed) {
  const Hits hits("writer of a file has closed its session");
  far_->run([this](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.write(handle, 0, Bytes::take(std::string("takes the write delegation"))));
    co_await files.client().close_session();
  });
  far_->die();
  const auto asked = ring_.world().now();
  near_->run([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await files.lookup(kRootIno, "file")); });
  EXPECT_LT(ring_.world().now() - asked, 1s);
  EXPECT_TRUE(hits.any());
}

TEST_P(KnownFaultsOfAFile, ALookupThatCrossesTheLastCloseShowsTheNewMode) {
  const Hits hits("answer crosses the last close");
  near_->run([this](FileSystem& files) -> awaitable<void> { handle = (co_await files.open(ino)).value().handle; });
  network().options().latency = [this](const SimHost&, const SimHost& to) {
    return &to == &near_->host() ? 300ms : 0ms;
  };
  near_->begin([](FileSystem& files) -> awaitable<void> {
    const auto found = co_await files.lookup(kRootIno, "file");
    EXPECT_EQ(found.value().mode(), 0404U);
  });
  // The delay ends with the lookup's reply, or it might also hold up a recall that the chmod waits for.
  const auto& replies = network().counters().reply_kinds[wire::Request::kQuery].messages;
  ring_.world().run_until([&, before = replies] { return replies > before; }, 20ms);
  network().options().latency = nullptr;
  near_->run([this](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.set_attributes(ino, {.mode = 0404}));
    co_await files.release(handle);
  });
  EXPECT_TRUE(hits.any());
}

INSTANTIATE_TEST_SUITE_P(Sim, KnownFaultsOfAFile, each_of({.quick = 4, .deep = 20}), seed_name);

}  // namespace
}  // namespace chordfs
