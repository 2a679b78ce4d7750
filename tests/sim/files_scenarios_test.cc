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

}  // namespace
}  // namespace chordfs
