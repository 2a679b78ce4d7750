#include "tools/sim/swarm/oracle/history.h"

#include <gmock/gmock.h>

namespace chordfs::swarm {
namespace {

using testing::ElementsAre;

ChangePtr change(Change made) {
  return std::make_shared<Change>(made);
}

std::vector<History::Value> values(const History& history, std::uint64_t position, Window window,
                                   std::size_t mount = 9) {
  std::vector<History::Value> found;
  const auto runs = history.possible(position, position + 1, {mount, window});
  for (const auto& version : runs.front().versions) found.push_back(version.value);
  return found;
}

TEST(SwarmHistory, AnAcknowledgedChangeHidesEarlierOnesInItsRange) {
  History history;
  history.add(10, 20, 7, change({.begun = 1, .ended = 2}));
  EXPECT_THAT(values(history, 10, {3, 4}), ElementsAre(7));
  EXPECT_THAT(values(history, 20, {3, 4}), ElementsAre(0));
  EXPECT_EQ(history.possible(0, 30, {{}, {3, 4}}).size(), 3U);
}

TEST(SwarmHistory, AReaderBesideAChangeMaySeeEitherValue) {
  History history;
  history.add(0, 1, 7, change({.begun = 3, .ended = 6}));
  EXPECT_THAT(values(history, 0, {1, 2}), ElementsAre(0));
  EXPECT_THAT(values(history, 0, {4, 8}), ElementsAre(0, 7));
}

TEST(SwarmHistory, ConcurrentChangesMayHappenInEitherOrder) {
  History history;
  history.add(0, 1, 7, change({.mount = 1, .begun = 1, .ended = 4}));
  history.add(0, 1, 8, change({.mount = 2, .begun = 2, .ended = 3}));
  EXPECT_THAT(values(history, 0, {5, 6}), ElementsAre(7, 8));
}

TEST(SwarmHistory, OnlyOtherMountsMayMissADelayedChangeUntilItIsSynced) {
  History history;
  history.add(0, 1, 7, change({.begun = 1, .ended = 2, .durable = 10, .delayed = 5}));
  EXPECT_THAT(values(history, 0, {3, 4}), ElementsAre(7));
  EXPECT_THAT(values(history, 0, {6, 7}), ElementsAre(0, 7));
  EXPECT_THAT(values(history, 0, {6, 7}, 0), ElementsAre(7));
  EXPECT_THAT(values(history, 0, {11, 12}), ElementsAre(7));
}

TEST(SwarmHistory, ADelayedChangeIsSeenAfterTheOutageUnlessItsLossWasReported) {
  History history;
  history.add(0, 1, 7, change({.begun = 1, .ended = 2, .delayed = 3, .caught_up = 5}));
  history.add(1, 2, 7, change({.begun = 1, .ended = 2, .delayed = 3, .caught_up = 5, .lost = 4}));
  EXPECT_THAT(values(history, 0, {6, 7}), ElementsAre(7));
  EXPECT_THAT(values(history, 1, {6, 7}), ElementsAre(0, 7));
}

TEST(SwarmHistory, ADelayedChangeDoesNotOverwriteALaterOne) {
  History history;
  history.add(0, 1, 7, change({.mount = 1, .begun = 1, .ended = 2, .delayed = 3}));
  history.add(0, 1, 8, change({.mount = 2, .begun = 4, .ended = 5}));
  EXPECT_THAT(values(history, 0, {6, 7}, 1), ElementsAre(8));
}

TEST(SwarmHistory, AFailedChangeDoesNotOverwriteALaterOne) {
  History history;
  history.add(0, 1, 7, change({.mount = 1, .begun = 1, .ended = 2, .outcome = Change::Outcome::failed}));
  EXPECT_THAT(values(history, 0, {3, 4}), ElementsAre(0, 7));
  history.add(0, 1, 8, change({.mount = 2, .begun = 5, .ended = 6}));
  EXPECT_THAT(values(history, 0, {7, 8}), ElementsAre(8));
}

TEST(SwarmHistory, ADelayedPageMayComeLateUntilItsOwnMountOverwritesIt) {
  History history;
  history.add(0, 1, 7, change({.mount = 1, .begun = 1, .ended = 2, .delayed = 2, .ignores_conflicts = true}));
  history.add(0, 1, 8, change({.mount = 2, .begun = 3, .ended = 4}));
  EXPECT_THAT(values(history, 0, {5, 6}), ElementsAre(7, 8));
  history.add(0, 1, 9, change({.mount = 1, .begun = 7, .ended = 8}));
  EXPECT_THAT(values(history, 0, {9, 10}), ElementsAre(9));
}

TEST(SwarmHistory, ARefusedChangeIsNeverSeen) {
  History history;
  history.add(0, 1, 7, change({.begun = 1, .ended = 2, .outcome = Change::Outcome::refused}));
  EXPECT_FALSE(history.may_have(0, 7, {{}, {1, 9}}));
}

}  // namespace
}  // namespace chordfs::swarm
