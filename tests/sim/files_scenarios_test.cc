// Clients at work while things happen to the ring: nothing acknowledged is lost.
#include "tests/sim/scenario_test.h"

namespace chordfs {
namespace {

class Owners : public ScenarioTest {};
TEST_P(Owners, LoseNothingAcknowledgedWhileTheyLive) {
  run("owners", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Owners, each_of({.deep = 20}), seed_name);

class Beginnings : public ScenarioTest {};
TEST_P(Beginnings, AreWhatADeadMountLeaves) {
  run("beginnings", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Beginnings, each_of({.quick = 10, .deep = 100}), seed_name);

class Existing : public ScenarioTest {};
TEST_P(Existing, TreesKeepAPrefixOfWhatWasAcknowledged) {
  run("existing", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Existing, each_of({.quick = 12, .deep = 200}), seed_name);

class Neighbours : public ScenarioTest {};
TEST_P(Neighbours, ShareADirectoryExactly) {
  run("neighbours", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Neighbours, each_of({.quick = 10, .deep = 100}), seed_name);

class RemovedTrees : public ScenarioTest {};
TEST_P(RemovedTrees, FilesComeBackOrLeaveNothing) {
  run("trash", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, RemovedTrees, each_of({.deep = 10}), seed_name);

class NumbersOfCopies : public ScenarioTest {};
TEST_P(NumbersOfCopies, ChangeAndLoseNothing) {
  run("copies", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, NumbersOfCopies, each_of({.deep = 3}), seed_name);

class Limits : public ScenarioTest {};
TEST_P(Limits, HoldForAllMountsTogether) {
  run("quotas", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Limits, each_of({.deep = 6}), seed_name);

class Snapshotted : public ScenarioTest {};
TEST_P(Snapshotted, TreesStayAsAtOneMoment) {
  run("snapshots", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, Snapshotted, each_of({.deep = 6}), seed_name);

class StatusClaims : public ScenarioTest {};
TEST_P(StatusClaims, HoldWhenNodesAreDestroyed) {
  run("status", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, StatusClaims, each_of({.deep = 10}), seed_name);

class BlockPlacement : public ScenarioTest {};
TEST_P(BlockPlacement, LosesNoReplica) {
  run("placement", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, BlockPlacement, each_of({.deep = 100}), seed_name);

class ErasureCoding : public ScenarioTest {};
TEST_P(ErasureCoding, LosesNoBlockInAConversion) {
  run("coding", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, ErasureCoding, each_of({.deep = 100}), seed_name);

class Keys : public ScenarioTest {};
TEST_P(Keys, GiveNobodyMoreThanTheyAllow) {
  const auto report = run("keys", {.seed = GetParam(), .nodes = {}});
  EXPECT_GT(report.numbers.at("requests refused"), 1000U);
  EXPECT_GT(report.numbers.at("requests answered"), 100U);
}
INSTANTIATE_TEST_SUITE_P(Sim, Keys, each_of({.deep = 10}), seed_name);

/// Seeds that found something once.
TEST(KnownSeeds, Hold) {
  spdlog::set_level(spdlog::level::off);
  const std::pair<std::string_view, std::uint64_t> known[] = {
      {"placement",
       1439},  // A node that had just handed everything over became a holder again, and left with the blocks.
      {"placement", 2370},      // A returning node deleted a replica while another holder was out.
      {"placement", 1600},      // A late report of a node that had left kept a bucket's minimum of replicas too low.
      {"replicas", 820208},     // A lost report kept a former holder listed until the call timed out.
      {"coding", 1159},         // A block that was coded for its padding kept its replicas too.
      {"coding", 227},          // A replica stayed that arrived after its block was coded, from a node that had died.
      {"replicas", 889249},     // A former holder kept the only, damaged replica of a block that no file named.
      {"owners", 57},           // A leader compared blocks without end with a learner that only lacked its log.
      {"swarm", 2403214},       // A lookup that crossed the last close of the file showed its old mode.
      {"swarm", 2403282},       // A write that an earlier worker had taken failed with an older error.
      {"swarm", 2404557},       // A call waited for a dead leader again while the others elected a new one.
      {"swarm", 2804081},       // A lookup waited for the write delegation of a mount that had been unmounted.
      {"swarm", 2805699},       // After a restart of the worker, fsync gave EIO for a page that a quota had refused.
      {"swarm", 2810141},       // Mounts that wrote one file each found a dead holder by a timeout, one after another.
      {"swarm", 3100079},       // A power cut undid an unlink, which the next fsync of that file rightly reports.
      {"replicas", 1410239},    // A join waited for the roster, while a half-done upgrade waited for the join.
      {"coding", 1410021},      // Status counted a replica that was still on its way to a slow holder.
      {"beginnings", 1410045},  // A paused mount's rename took effect after a listing (a fault of the scenario).
      {"swarm", 1410305},       // The only replica was read before its disk was tested again (a fault of the scenario).
  };
  for (const auto& [name, seed] : known) {
    SCOPED_TRACE(fmt::format("chordfs-sim run {} --seed {}", name, seed));
    auto report = find_scenario(name)->run({.seed = seed, .nodes = {}});
    EXPECT_TRUE(report.ok()) << (report.ok() ? "" : report.violations.front());
  }
}

}  // namespace
}  // namespace chordfs
