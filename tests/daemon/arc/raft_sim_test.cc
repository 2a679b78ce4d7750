// The Raft core in RaftWorld, seed after seed.
//   CHORDFS_SEEDS=FROM:COUNT CHORDFS_PLANT=NAME CHORDFS_VERBOSE=1 build-test/tests/raft_sim_test
//   --gtest_filter=*by_hand
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>

#include "proto/state/defects.h"
#include "tests/daemon/arc/raft_world.h"
#include "tests/sim/seeds.h"

namespace chordfs {
namespace {

struct Planting {
  explicit Planting(Defect defect) { plant(defect); }
  ~Planting() { plant(Defect::none); }
};

std::optional<std::uint64_t> first_failing(std::uint64_t from, std::uint64_t count, std::string* what) {
  for (auto seed = from; seed < from + count; ++seed) {
    RaftWorld world(seed);
    world.run();
    if (!world.violation()) continue;
    *what = *world.violation();
    return seed;
  }
  return std::nullopt;
}

TEST(RaftSim, holds_over_seeds) {
  std::string what;
  const auto failed = first_failing(Seeds::first(), Seeds{.quick = 50, .deep = 400}.count(), &what);
  EXPECT_FALSE(failed) << what << "\nagain: CHORDFS_VERBOSE=1 CHORDFS_SEEDS=" << *failed
                       << ":1 build-test/tests/raft_sim_test --gtest_filter=*by_hand";
}

/// With --durability relaxed nothing may be lost as long as no majority is in doubt, and otherwise nothing that is
/// stable. In a few runs the arc does not find a leader again in time: tests/sim/INVARIANTS.md says why.
void relaxed_is_safe(Durability durability, const char* name) {
  // The deep tier's seeds change, so it needs a sample in which chance does not reach the bound below.
  const std::uint64_t seeds = Seeds{.quick = 20, .deep = 2000}.count();
  std::uint64_t not_healed = 0;
  for (std::uint64_t seed = Seeds::first(); seed < Seeds::first() + seeds; ++seed) {
    RaftWorld world(seed, durability);
    world.run();
    if (!world.violation()) continue;
    const bool healing = world.violation()->find("I29") != std::string::npos;
    not_healed += healing ? 1 : 0;
    EXPECT_TRUE(healing) << *world.violation() << "\nagain: CHORDFS_RELAXED=" << name
                         << " CHORDFS_VERBOSE=1 CHORDFS_SEEDS=" << seed
                         << ":1 build-test/tests/raft_sim_test --gtest_filter=*by_hand";
  }
  EXPECT_LE(not_healed, seeds / 50);
}
TEST(RaftSim, relaxed_loses_nothing_while_a_majority_keeps_its_power) {
  relaxed_is_safe(Durability::power, "power");
}
TEST(RaftSim, relaxed_loses_nothing_synced_in_blackouts) {
  relaxed_is_safe(Durability::blackouts, "blackouts");
}

TEST(RaftSim, relaxed_does_not_roll_back_for_a_late_snapshot_message) {
  RaftWorld world(890016, Durability::power);
  world.run();
  EXPECT_EQ(world.violation(), std::nullopt);
}

/// In these runs a replica rolls back a lost entry after the new leader's entry at the same index has become stable.
TEST(RaftSim, relaxed_rolls_back_a_lost_entry_below_the_stable_index) {
  for (std::uint64_t seed : {772092, 774735, 775214}) {
    RaftWorld world(seed, Durability::blackouts);
    world.run();
    EXPECT_EQ(world.violation(), std::nullopt);
    EXPECT_GT(world.numbers().rolled_back, 0U) << seed;
  }
}

TEST(RaftSim, same_seed_same_trace) {
  for (std::uint64_t seed : {7, 8, 9}) {
    RaftWorld one(seed), two(seed);
    one.run();
    two.run();
    EXPECT_EQ(one.trace_hash(), two.trace_hash()) << seed;
  }
}

/// RaftWorld's checks find each planted mistake.
class Planted : public testing::TestWithParam<Defect> {};
TEST_P(Planted, is_found) {
  const Planting planting(GetParam());
  std::string what;
  const auto failed = first_failing(1, 4000, &what);
  ASSERT_TRUE(failed);
  fmt::print("{}\n", what);
}
INSTANTIATE_TEST_SUITE_P(RaftSim, Planted,
                         testing::Values(Defect::ack_before_fsync, Defect::vote_not_persisted,
                                         Defect::no_joint_consensus, Defect::stale_read, Defect::old_term_counted,
                                         Defect::generation_reused, Defect::learner_promoted_early,
                                         Defect::snapshot_drops_suffix, Defect::quorum_shrunk_on_suspicion,
                                         Defect::early_contact, Defect::removed_may_not_campaign,
                                         Defect::pre_vote_does_not_teach, Defect::append_before_joint_commits,
                                         Defect::applied_before_commit, Defect::amnesia_after_wipe,
                                         Defect::leases_not_waited_out),
                         [](const auto& test) { return std::string(name_of(test.param)); });

TEST(RaftSim, by_hand) {
  const char* seeds = std::getenv("CHORDFS_SEEDS");
  if (seeds == nullptr) GTEST_SKIP() << "CHORDFS_SEEDS=FROM:COUNT says which";
  char* end = nullptr;
  const auto from = std::strtoull(seeds, &end, 10);
  const auto count = *end == ':' ? std::strtoull(end + 1, nullptr, 10) : 1;
  const char* name = std::getenv("CHORDFS_PLANT");
  const Planting planting(name == nullptr ? Defect::none : find_defect(name).value());
  const std::string relaxed = std::getenv("CHORDFS_RELAXED") == nullptr ? "" : std::getenv("CHORDFS_RELAXED");
  const auto durability = relaxed.empty()      ? Durability::full
                          : relaxed == "power" ? Durability::power
                                               : Durability::blackouts;
  const bool all = std::getenv("CHORDFS_ALL") != nullptr;
  std::uint64_t failed = 0;
  RaftWorld::Numbers sum;
  Duration time{}, slowest{};
  for (auto seed = from; seed < from + count; ++seed) {
    RaftWorld world(seed, durability);
    world.set_verbose(std::getenv("CHORDFS_VERBOSE") != nullptr);
    world.run();
    const auto& numbers = world.numbers();
    sum.ok += numbers.ok, sum.failed += numbers.failed, sum.unknown += numbers.unknown;
    sum.elections += numbers.elections, sum.views += numbers.views, sum.crashes += numbers.crashes;
    sum.wipes += numbers.wipes, sum.snapshots += numbers.snapshots, sum.messages += numbers.messages;
    sum.power_losses += numbers.power_losses, sum.lost += numbers.lost, sum.rolled_back += numbers.rolled_back;
    time += world.virtual_time();
    slowest = std::max(slowest, numbers.settled);
    if (!world.violation()) continue;
    ++failed;
    fmt::print("{}\n", *world.violation());
    if (!all) break;
  }
  fmt::print(
      "{} failed; {} virtual seconds, {} messages, {} elections, {} views, {} crashes, {} wipes, {} snapshots; "
      "operations {} ok, {} failed, {} unknown; slowest healing {} ms; {} power losses, {} times something lost, {} "
      "rolled back\n",
      failed, time / 1s, sum.messages, sum.elections, sum.views, sum.crashes, sum.wipes, sum.snapshots, sum.ok,
      sum.failed, sum.unknown, slowest / 1ms, sum.power_losses, sum.lost, sum.rolled_back);
  EXPECT_EQ(failed, 0U);
}

}  // namespace
}  // namespace chordfs
