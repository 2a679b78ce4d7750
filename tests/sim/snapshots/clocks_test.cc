// One host's wrong clock ends nothing early.
#include "proto/snapshots/ring_time.h"
#include "tests/sim/cluster/cluster.h"
#include "tests/sim/namespace/name_bed.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

constexpr Duration kYear = 365 * 24h;

/// The parameter is the number of nodes. The leader of the only arc has the wrong clock.
class WrongLeaderClock : public testing::TestWithParam<std::size_t>, public Cluster {
 protected:
  WrongLeaderClock() : Cluster(GetParam(), {.arc_bits = 0, .evict_after = 1h, .quarantine = 20s}) {}

  void set_error(Duration error) {
    ring.host(order[0]).set_wall_error(error);
    wait(2s);
  }
  Errc change_keys(const std::string& fields) {
    return accepted(world.run(client().operate(0, with_fields<wire::Operation>("keys {" + fields + "}")))).code();
  }
  void invite(char token) {
    EXPECT_EQ(change_keys(fmt::format("invite {{ hash: '{}' role: 1 uses: 1 seconds: 60 }}", std::string(32, token))),
              Errc::ok);
  }
  Errc enrol(char token) {
    return change_keys(fmt::format("enrol {{ hash: '{}' key: '{}' name: 'new' }}", std::string(32, token),
                                   std::string(Uuid::kBytes, token)));
  }
};
INSTANTIATE_TEST_SUITE_P(Nodes, WrongLeaderClock, testing::Values(2, 3));

TEST_P(WrongLeaderClock, KeepsTheQuarantineForItsTime) {
  auto& store = *const_cast<BlockStore*>(ring.node(order[0])->blocks());
  const std::string id(kBlockIdBytes, 'b');
  for (const auto first : {kYear, -kYear}) {
    set_error(first);
    ASSERT_TRUE(world.run(store.put(0, id, Bytes::copy("x"), crc32c("x"))));
    ASSERT_TRUE(world.run(store.erase(0, {id}, BlockStore::Tombstone::no, Disposal::quarantine)));
    for (const auto error : {-first, first, Duration()}) set_error(error);
    EXPECT_EQ(world.run(store.list_quarantine({})).value().size(), 1U);
    wait(21s);
    EXPECT_EQ(world.run(store.list_quarantine({})).value().size(), 0U);
  }
}

TEST_P(WrongLeaderClock, NeitherEndsNorProlongsTokens) {
  invite('a');
  set_error(kYear);
  invite('b');
  EXPECT_EQ(enrol('a'), Errc::ok);
  for (auto* host : ring.members()) host->set_wall_error(1h);
  for (const auto error : {Duration(1h), -kYear}) {
    set_error(error);
    EXPECT_EQ(enrol('b'), Errc::not_permitted);
  }
}

TEST_P(WrongLeaderClock, EndsNoMaintenanceAndDropsNoForgottenNode) {
  const auto lost = ring.add_node({0});
  ASSERT_EQ(ring.settle(60s), "");
  wait(5s);
  peers.push_back(ring.node(lost)->self());
  ring.host(lost).crash();
  wait(12s);
  auto& wrong = ring.host(leader());
  wrong.set_wall_error(-kYear);
  forget(lost);
  wait(8s);
  auto request = with_fields("maintenance { seconds: 3600 }");
  request.mutable_maintenance()->add_nodes(peers[0].node());
  ASSERT_TRUE(call(leader(), request));
  for (const auto error : {Duration(), kYear}) {
    wrong.set_wall_error(error);
    wait(3s);
    EXPECT_GT(listed(0).maintenance_until(), world.runtime().wall_now());
    EXPECT_EQ(listed(lost).state(), wire::Roster::FORGOTTEN);
  }
}

TEST_P(WrongLeaderClock, MisleadsNoCommandOnItsHost) {
  set_error(kYear);
  console.set_wall_error(kYear);
  const auto time = world.run(ring_time(client())).value();
  const auto error = [&](std::int64_t at) {
    return std::chrono::round<std::chrono::seconds>(Duration(at - world.runtime().wall_now()));
  };
  EXPECT_EQ(error(time.earliest), 0s);
  EXPECT_EQ(error(time.latest), GetParam() == 2 ? kYear : 0s);
}

TEST(WrongClock, OfOneOfTwoNodesEmptiesNoTrash) {
  ShellBed bed({.arc_bits = 0, .evict_after = 1h, .keep_deleted = 24h});
  bed.ring.host(bed.ring.holders(0).back()).crash();
  auto& wrong = *bed.ring.leader_of(0);
  wrong.set_wall_error(-48h);
  bed.wait(11s);
  bed.sh("rm dir/file; sync");
  wrong.set_wall_error(0s);
  bed.sh("sweep; restore dir/file");
}

TEST(WrongClock, OfAMountDoesNotHideThatADirectoryIsShared) {
  for (const auto level : {8U, kLevelCurrent}) {
    NameBed bed({.arc_bits = 0, .level = level});
    bed.far.host().set_wall_error(-1h);
    const auto dir = Bed::make(bed.far, kRootIno, "locks", kNewDirectory);
    ASSERT_TRUE(bed.gets_delegation(dir));
    ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
    Bed::make(bed.near, dir, "lock");
    EXPECT_EQ(NameBed::getattr(bed.near, dir).value().shared_until() != 0, supports(level, feature::kRingTime));
  }
}

TEST(WrongClock, DoesNotFreezeTheMtimeOfASplitDirectory) {
  for (const auto level : {8U, kLevelCurrent}) {
    ShellBed bed({.arc_bits = 1, .entries_max = 8, .level = level});
    bed.sh("crowd dir");
    const auto future = bed.far.host().runtime().wall_now() + kYear.count();
    bool has_always_moved = true;
    for (const auto& name : ShellBed::ls(bed.far, "dir")) {
      NameBed::setattr(bed.far, bed.dir, {.mtime = future});
      bed.unlink(bed.far, name);
      bed.wait(2s);
      has_always_moved &= NameBed::getattr(bed.near, bed.dir).value().mtime() < future;
    }
    EXPECT_EQ(has_always_moved, supports(level, feature::kRingTime));
  }
}

TEST(SplitDirectoryTimes, MoveAtOnceForMountsThatKnowOfAChangeAndAfterASyncForAll) {
  ShellBed bed({.arc_bits = 1, .entries_max = 8});
  bed.sh("crowd dir");
  bed.far.host().set_wall_error(-2s);
  const auto mtime = [&](auto& host) { return NameBed::getattr(host, bed.dir).value().mtime(); };
  for (int turn = 0; turn < 40; ++turn) {
    const auto before = mtime(bed.near), own_before = mtime(bed.far);
    const auto name = "new" + std::to_string(turn);
    const auto ino = Bed::make(bed.far, bed.dir, name);
    EXPECT_GT(mtime(bed.far), own_before) << turn;
    if (turn % 4 == 0) EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, name));
    if (turn % 4 == 1) ShellBed::ls(bed.near, "dir");
    if (turn % 4 == 2) EXPECT_EQ(Bed::fsync(bed.far, Bed::open(bed.far, ino), ino), Errc::ok);
    if (turn % 4 == 3) Bed::run(bed.far, [&](FileSystem& files) { return files.sync_directory(bed.dir); });
    EXPECT_GT(mtime(bed.near), before) << turn;
  }
  NameBed::setattr(bed.near, bed.dir, {.mtime = 7});
  EXPECT_EQ(mtime(bed.far), 7);
}

}  // namespace
}  // namespace chordfs
