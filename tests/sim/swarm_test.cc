// The swarm and its presets (tests/sim/README.md).
#include "tests/sim/scenario_test.h"
#include "tools/sim/swarm/presets.h"

namespace chordfs {
namespace {

class Swarm : public ScenarioTest {};
TEST_P(Swarm, KeepsEveryRule) {
  run("swarm", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Swarm, each_of({.quick = 100, .deep = 600}), seed_name);

class SwarmMirrors : public ScenarioTest {};
TEST_P(SwarmMirrors, EqualTheirSources) {
  run("mirror", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, SwarmMirrors, each_of({.quick = 10, .deep = 60}), seed_name);

class SwarmClasses : public ScenarioTest {};
TEST_P(SwarmClasses, KeepEveryRule) {
  run("classes", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, SwarmClasses, each_of({.quick = 15, .deep = 150}), seed_name);

class Failover : public ScenarioTest {};
TEST_P(Failover, KeepsEveryRule) {
  run("failover", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Failover, each_of({.quick = 30, .deep = 300}), seed_name);

class SwarmPresets : public ScenarioTest {};
TEST_P(SwarmPresets, KeepEveryRule) {
  for (const auto& preset : swarm::presets().subspan(1)) run(preset.name, {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, SwarmPresets, each_of({.quick = 2, .deep = 20}), seed_name);

TEST(SwarmDeterminism, OneSeedIsOneHistory) {
  spdlog::set_level(spdlog::level::off);
  const auto& play = find_scenario("swarm")->run;
  constexpr std::uint64_t kSeeds = 8;
  std::vector<ScenarioReport> first;
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) first.push_back(play({.seed = seed, .nodes = {}}));
  // The other order shows what one seed leaves behind for the next.
  for (auto seed = kSeeds; seed >= 1; --seed) {
    const auto again = play({.seed = seed, .nodes = {}});
    EXPECT_EQ(again.trace_hash, first[seed - 1].trace_hash) << "seed " << seed;
    EXPECT_EQ(again.numbers, first[seed - 1].numbers);
  }
  EXPECT_NE(first[0].trace_hash, first[1].trace_hash);
}

}  // namespace
}  // namespace chordfs
