// Rings that are nothing but rings: the checklist of Zave's protocol after every step, within her theorem and in
// storms. That the judge finds what is planted: tests/tools/sim/chord_world_test.cc.
#include "tests/sim/scenario_test.h"

namespace chordfs {
namespace {

class ChordScenario : public ScenarioTest {};

TEST_P(ChordScenario, BecomesOneOrderedQuietRing) {
  run("chord", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, ChordScenario, each_of({.quick = 10, .deep = 200}), seed_name);

/// The smallest sizes, one by one: up to r + 1 nodes the theorem does not reach.
class ChordOfSize : public ScenarioTest {};

TEST_P(ChordOfSize, BecomesOneOrderedQuietRing) {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) run("chord", {.seed = 1000 * seed + GetParam(), .nodes = GetParam()});
}
INSTANTIATE_TEST_SUITE_P(Sim, ChordOfSize, testing::Values(1, 2, 3, 4, 5, 6, 7, 8));

/// A thousand nodes take half a minute, so the quick tier runs fewer.
TEST_F(ChordScenario, AThousandNodes) {
  const bool few = !is_full_size();
  run("chord", {.seed = 4, .nodes = few ? 100 : 1000});  // Within the theorem.
  run("chord", {.seed = 2, .nodes = few ? 50 : 300});    // A storm.
}

TEST_F(ChordScenario, OneSeedIsOneHistory) {
  for (std::uint64_t seed : {3, 49}) {
    auto first = run("chord", {.seed = seed, .nodes = {}});
    auto second = run("chord", {.seed = seed, .nodes = {}});
    EXPECT_EQ(first.trace_hash, second.trace_hash);
    EXPECT_EQ(first.numbers, second.numbers);
  }
  EXPECT_NE(run("chord", {.seed = 11, .nodes = 12}).trace_hash, run("chord", {.seed = 12, .nodes = 12}).trace_hash);
}

/// Seeds that found something once.
TEST_F(ChordScenario, KnownSeedsHold) {
  for (std::uint64_t seed :
       {49,   // Looking for one that somebody else found silent looked like an operation.
        58,   // What a node had sent before it died still was to be read, and counts (a fault of the judge).
        79,   // One that was leaving, and counted as gone, still had its list.
        121,  // A leaver's old list skipped one that had joined behind it (164, 278, 367 too).
        136,  // A leaver's list named one that nobody had heard in that operation (394 too).
        164, 278, 367, 394,
        215,  // Of two, one leaves: until the other hears of it, it lists nobody alive.
        503,  // A position looks at another one of its own node without a message (a fault of the judge; 669 too).
        669,
        2918})  // Ideal when the storm ended, while a lost call was about to make one suspected (a fault of the judge).
    run("chord", {.seed = seed, .nodes = {}});
}

}  // namespace
}  // namespace chordfs
