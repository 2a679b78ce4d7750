#include "tools/mirror/history.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <chrono>

namespace chordfs::mirror {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

class MirrorHistory : public testing::Test {
 protected:
  MirrorHistory() {
    mirror.set_every_seconds(3600);
    mirror.set_keep(3);
  }

  /// The times are by the clocks of the two rings. Commits have the IDs 1, 2 and so on.
  void commit(std::chrono::nanoseconds here, std::chrono::nanoseconds there) {
    constexpr std::chrono::nanoseconds kStart = 500'000h;
    wire::Snapshot snapshot;
    snapshot.set_id(mirror.base().id() + 1);
    snapshot.set_cut(snapshot.id());
    snapshot.set_at((kStart + here).count());
    snapshot.set_name(
        complete_name(name_stem(kMirrored, mirror, snapshot.at(), (kStart + there).count()), snapshot.id()));
    *mirror.mutable_base() = all.emplace_back(snapshot);
    for (const auto& gone : expired_snapshots(mirror, all))
      std::erase_if(all, [&](const wire::Snapshot& one) { return one.id() == gone.id(); });
  }
  void commit_hourly(int hours) {
    for (int hour = 0; hour < hours; ++hour) commit(hour * 1h, hour * 1h);
  }
  std::vector<std::uint64_t> ids() const {
    std::vector<std::uint64_t> left(all.size());
    std::ranges::transform(all, left.begin(), &wire::Snapshot::id);
    return left;
  }

  wire::Mirror mirror;
  std::vector<wire::Snapshot> all;
};

TEST_F(MirrorHistory, KeepsOneCommitOfEachOfTheLastIntervals) {
  commit_hourly(5);
  EXPECT_THAT(ids(), ElementsAre(3, 4, 5));
}

TEST_F(MirrorHistory, ExtraRoundsDoNotShortenIt) {
  commit_hourly(3);
  for (int minute = 1; minute <= 7; ++minute) commit(2h + (minute * 1min), 2h + (minute * 1min));
  EXPECT_THAT(ids(), ElementsAre(1, 2, 3, 8, 9, 10));
}

TEST_F(MirrorHistory, AClockThatJumpsInEitherRingDoesNotShortenIt) {
  commit_hourly(3);
  for (const auto wrong : {50h, -50h, 900h, 2h}) commit(wrong, 2h);
  for (const auto wrong : {50h, -50h, 900h}) commit(2h, wrong);
  EXPECT_THAT(ids(), ElementsAre(1, 2, 3, 8, 9, 10));
}

TEST_F(MirrorHistory, ARollbackIsNoFurtherCommit) {
  commit_hourly(3);
  mirror.set_superseded(3);
  commit(9h, 2h);
  EXPECT_THAT(ids(), ElementsAre(1, 2, 4));
}

TEST_F(MirrorHistory, LeavesKeptCommitsAndOtherSnapshotsAlone) {
  all.emplace_back().set_name("mirror-by-hand");
  mirror.add_kept()->set_id(2);
  commit_hourly(7);
  EXPECT_THAT(ids(), ElementsAre(0, 2, 5, 6, 7));
}

}  // namespace
}  // namespace chordfs::mirror
