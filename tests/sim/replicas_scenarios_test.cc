// All faults (tests/sim/README.md) on whole nodes with few and busy arcs: the arcs' invariants after every
// step, and a healing that ends in full availability.
#include "tests/sim/scenario_test.h"

namespace chordfs {
namespace {

class ReplicatedArcs : public ScenarioTest {};
TEST_P(ReplicatedArcs, ForkAndLoseNothing) {
  run("replicas", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, ReplicatedArcs, each_of({.quick = 4, .deep = 300}), seed_name);

TEST(ReplicasDeterminism, OneSeedIsOneHistory) {
  spdlog::set_level(spdlog::level::off);
  auto first = find_scenario("replicas")->run({.seed = 2, .nodes = {}});
  auto second = find_scenario("replicas")->run({.seed = 2, .nodes = {}});
  EXPECT_EQ(first.trace_hash, second.trace_hash);
  EXPECT_EQ(first.numbers, second.numbers);
}

/// A checker that is shown nothing finds nothing.
TEST(ReplicasReach, EveryCheckerIsShownSomething) {
  spdlog::set_level(spdlog::level::off);
  std::map<std::string, std::uint64_t> sums;
  for (std::uint64_t seed = 1; seed <= 3; ++seed)
    for (const auto& [what, count] : find_scenario("replicas")->run({.seed = seed, .nodes = {}}).numbers)
      sums[what] += count;
  for (const auto* what : {"transactions decided", "blocks acknowledged", "records compared", "bytes checked"})
    EXPECT_GT(sums[what], 0U) << what;
  EXPECT_GT(sums["calls ok"], sums["calls failed"]);
}

}  // namespace
}  // namespace chordfs
