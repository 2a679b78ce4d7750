// The promises of "The point of no return" in packaging/manual/upgrade.md.
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

struct OldRing {
  using Step = wire::UpgradeRequest;

  OldRing(Cluster::Index nodes, std::uint32_t level)
      : bed(nodes, {.arc_bits = 2, .level = level, .configure = [this](auto node, NodeConfig& config) {
                      config.keep_level = [this, node](std::uint32_t kept) -> Result<void> {
                        if (is_read_only) return Error{Errc::io_error, "read-only"};
                        formats[node] = kept;
                        return {};
                      };
                    }}) {}

  Result<wire::UpgradeProgress> ask(Cluster::Index node, Step::Step step = Step::LOOK,
                                    std::uint32_t level = kLevelCurrent) {
    wire::Request request;
    request.mutable_upgrade()->set_step(step);
    request.mutable_upgrade()->set_level(level);
    TRY(const auto reply, bed.call(node, request));
    return reply.header.upgrade();
  }
  void ask_all(Step::Step step) {
    for (const auto node : bed.ring.serving_nodes()) EXPECT_TRUE(node == absent || ask(node, step));
  }
  void upgrade_without(Cluster::Index node, bool is_cut_off = false) {
    auto& network = bed.ring.world().network();
    absent = node;
    if (!is_cut_off) bed.ring.host(node).crash();
    for (auto* other : bed.ring.members())
      if (other != &bed.ring.host(node)) network.cut_both(*other, bed.ring.host(node));
    bed.wait(20s);
    ask_all(Step::PREPARE);
    ask_all(Step::BEGIN);
    bed.wait(5s);
    EXPECT_EQ(ask(bed.leader()).value().arcs_left(), 0U);
    network.heal();
    if (!is_cut_off) bed.reboot({node});
    EXPECT_EQ(bed.ring.settle(60s), "");
  }

  std::map<Cluster::Index, std::uint32_t> formats;  ///< Programs of lower levels cannot open these data directories.
  std::optional<Cluster::Index> absent;
  bool is_read_only = false;
  Cluster bed;
};

TEST(Upgrade, ChangesNoMoreThanIsAskedAndPossible) {
  OldRing old(1, 5);
  EXPECT_EQ(old.ask(0, OldRing::Step::BEGIN, kLevelCurrent + 1).code(), Errc::wrong_version);
  old.is_read_only = true;
  EXPECT_EQ(old.ask(0, OldRing::Step::BEGIN).code(), Errc::io_error);
  old.is_read_only = false;
  EXPECT_EQ(old.ask(0).value().level(), 5U);
  wire::Request secure;
  secure.mutable_secure();
  EXPECT_EQ(old.bed.call(0, secure).code(), Errc::not_supported);
  EXPECT_EQ(old.ask(0, OldRing::Step::PREPARE, 0).value().level(), 6U) << "version 0.2 names no level";
  EXPECT_EQ(old.ask(0, OldRing::Step::PREPARE, 5).value().level(), 6U);
  EXPECT_EQ(old.formats[0], 6U);
}

TEST(Upgrade, PreparationIsDurableAndRaisesNoArc) {
  OldRing old(3, 8);
  for (int round = 0; round < 2; ++round) {
    old.ask_all(OldRing::Step::PREPARE);
    if (round == 0) old.bed.reboot({0, 1, 2});
    old.bed.wait(2s);
    for (const auto node : old.bed.order) {
      EXPECT_EQ(old.ask(node).value().level(), kLevelCurrent);
      EXPECT_EQ(old.ask(node).value().arcs_left(), 4U);
    }
  }
  const auto joined = old.bed.ring.add_node({0});
  old.bed.wait(10s);
  EXPECT_EQ(old.formats[joined], kLevelCurrent);
}

TEST(Upgrade, ThatWasInterruptedGoesOnAfterARestart) {
  OldRing old(3, 8);
  old.ask_all(OldRing::Step::PREPARE);
  const auto begun = old.bed.leader();
  ASSERT_TRUE(old.ask(begun, OldRing::Step::BEGIN));
  old.bed.wait(2s);
  ASSERT_THAT(old.ask(begun).value().arcs_left(), testing::AnyOf(1U, 2U, 3U));
  std::ranges::for_each(old.bed.ring.members(), &SimHost::crash);
  old.bed.reboot({0, 1, 2});
  EXPECT_EQ(old.ask(begun).value().arcs_left(), 0U);
}

TEST(Upgrade, ANodeThatHasMissedItTakesPartInPlacement) {
  OldRing old(4, 6);
  old.upgrade_without(3);
  old.bed.wait(10s);
  EXPECT_GT(old.bed.listed(3).weight(), 0U);
  EXPECT_TRUE(old.bed.health().well());
}

TEST(Upgrade, ANodeThatHasMissedItRefusesOlderProgramsToo) {
  for (const auto node : {0U, 3U}) {
    OldRing old(4, 8);
    old.upgrade_without(node, node == 3);
    old.bed.wait(10s);
    EXPECT_EQ(old.ask(node).value().level(), kLevelCurrent);
    EXPECT_EQ(old.formats[node], kLevelCurrent);
  }
}

TEST(Upgrade, RaisesAllArcsAlsoTheSecondTime) {
  OldRing old(1, 7);
  for (const auto level : {8U, kLevelCurrent}) {
    ASSERT_TRUE(old.ask(0, OldRing::Step::PREPARE, level));
    old.bed.wait(2s);
    EXPECT_EQ(old.ask(0, OldRing::Step::LOOK, level).value().arcs_left(), 4U);
    ASSERT_TRUE(old.ask(0, OldRing::Step::BEGIN, level));
    old.bed.wait(2s);
    EXPECT_EQ(old.ask(0, OldRing::Step::LOOK, level).value().arcs_left(), 0U);
    EXPECT_EQ(old.bed.arcs(0).can_cross_check(), level > 8);
  }
}

TEST(Upgrade, ListsAVoterThatIsDownInTheFirstRoster) {
  Cluster bed(3, {.arc_bits = 0, .level = 6, .evict_after = 1h});
  bed.ring.host(2).crash();
  for (const auto node : {0U, 1U}) ASSERT_TRUE(bed.call(node, with_fields("upgrade { step: BEGIN level: 7 }")));
  bed.wait(15s);
  EXPECT_EQ(bed.roster().nodes_size(), 3);
}

}  // namespace
}  // namespace chordfs
