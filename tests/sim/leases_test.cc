// Leases of mounts that are gone, on whole nodes in a virtual world.
#include "daemon/node/sessions/leases.h"

#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <map>
#include <utility>

#include "proto/tree/names/delegation.h"
#include "tests/sim/scenario_test.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

class LeasesOfTheGone : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }
  void SetUp() override { found_calmly(ring_, 3); }
  void TearDown() override {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }
  void visit(Visitor::Work work) {
    Visitor visitor(ring_);
    visitor.run(std::move(work));
    visitor.unmount();
  }

  RingWorld ring_{{.seed = GetParam()}};
};

// A leader that is cut off may not notice that before another one has let the leases run out.
TEST_P(LeasesOfTheGone, ALeaderRestsOnItsMajoritysWordOnlyBriefly) {
  const auto nodes = ring_.serving_nodes();
  const auto leader = *std::ranges::find_if(nodes, [this](auto node) { return ring_.node(node)->arcs()->leads(0); });
  auto& arcs = const_cast<Arcs&>(*ring_.node(leader)->arcs());
  wire::Query query;
  query.mutable_get_inode()->set_ino(kRootIno);
  const auto answers = [&] {
    return ring_.world().run(arcs.query(0, query.SerializeAsString(), 10ms, Arcs::Confirmed::lately)).has_value();
  };
  ASSERT_TRUE(answers());
  for (const auto node : nodes)
    if (node != leader) ring_.world().network().cut_both(ring_.host(leader), ring_.host(node));
  EXPECT_TRUE(answers());
  ring_.world().run_for(kSureFor);
  ASSERT_TRUE(arcs.leads(0));
  EXPECT_FALSE(answers());
}

// The first mount has told the nodes that it is gone. Nobody waits for its leases to run out.
TEST_P(LeasesOfTheGone, HoldUpNobody) {
  Ino dir = 0;
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto made = co_await files.make(kRootIno, "directory", kNewDirectory, {});
    EXPECT_TRUE(made);
    dir = made ? made->ino() : 0;
    // The first answer from a node comes without a lease.
    for (int i = 0; i < 3; ++i) {
      EXPECT_TRUE(co_await files.read_directory(dir, 0, 10, true));
      co_await ring_.world().runtime().sleep(100ms);
    }
  });
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto asked = ring_.world().now();
    EXPECT_TRUE(co_await files.make(dir, "another", kNewDirectory, {}));
    EXPECT_LT(ring_.world().now() - asked, kLeaseFor / 4);
  });
}

TEST_P(LeasesOfTheGone, TheirWriteDelegationsHoldUpNobody) {
  visit([&](FileSystem& files) -> awaitable<void> {
    // A create brings a write delegation only under a lease, and the first answer from a node comes without one.
    for (const auto* name : {"first", "second", "empty"}) {
      const auto file = co_await files.create(kRootIno, name, {}, {});
      co_await ring_.world().runtime().sleep(100ms);
      co_await files.release(file->handle);
    }
  });
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto asked = ring_.world().now();
    EXPECT_TRUE(co_await files.lookup(kRootIno, "empty"));
    EXPECT_LT(ring_.world().now() - asked, kWriterGrace / 4);
  });
}

TEST_P(LeasesOfTheGone, AnIdleMountDoesNotWaitForALeaderThatHasGoneMeanwhile) {
  Visitor idle(ring_);
  idle.run([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await files.get_attributes(kRootIno)); });
  for (RingWorld::Index node = 0; node < ring_.node_count(); ++node)
    if (ring_.node(node)->arcs()->leads(0)) ring_.host(node).power_off();
  ring_.world().run_for(3s);
  idle.run([&](FileSystem& files) -> awaitable<void> {
    const auto asked = ring_.world().now();
    EXPECT_EQ((co_await files.lookup(kRootIno, "absent")).code(), Errc::not_found);
    EXPECT_LT(ring_.world().now() - asked, kClientCallTimeout);
  });
}

TEST_P(LeasesOfTheGone, AnIdleMountFollowsItsArcToTheNewLeader) {
  Visitor idle(ring_);
  idle.run([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await files.get_attributes(kRootIno)); });
  ring_.world().run_for(1s);
  for (RingWorld::Index node = 0; node < ring_.node_count(); ++node)
    if (ring_.node(node)->arcs()->leads(0)) ring_.host(node).power_off();
  const auto has_lease = [&] {
    bool has = false;
    idle.run([&](FileSystem& files) -> awaitable<void> {
      has = files.client().lease_stamp(0) != 0;
      co_return;
    });
    return has;
  };
  ring_.world().run_for(1s);
  bool has_followed = false;
  for (auto left = Duration(kWriterGrace); left > 0s && !has_followed; left -= 100ms) {
    ring_.world().run_for(100ms);
    has_followed = has_lease();
  }
  EXPECT_TRUE(has_followed);
  ring_.world().run_for(kLeaseIdle + 2s);
  EXPECT_FALSE(has_lease());
}

TEST_P(LeasesOfTheGone, AnIdleMountThatIsCutOffStopsLookingForLeaders) {
  Visitor idle(ring_);
  idle.run([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await files.get_attributes(kRootIno)); });
  ring_.world().run_for(1s);
  auto& network = ring_.world().network();
  network.partition({{&idle.host()}});
  ring_.world().run_for(kLeaseIdle + 5s);
  network.heal_partition();
  ring_.world().run_for(5s);
  idle.run([](FileSystem& files) -> awaitable<void> {
    EXPECT_EQ(files.client().lease_stamp(0), 0U);
    co_return;
  });
}

// A listing brings leased attributes of more files than the program is shown.
TEST_P(LeasesOfTheGone, AnOpenFileIsReadAnewThoughAListingHasBroughtItsAttributes) {
  Ino ino = 0;
  bool written = false;
  Visitor reader(ring_);
  reader.begin([&](FileSystem& files) -> awaitable<void> {
    for (const auto* name : {"one", "other"}) EXPECT_TRUE(co_await files.make(kRootIno, name, {}, {}));
    const auto entries = co_await files.read_directory(kRootIno, 0, 2, false);
    const auto opened = co_await files.open(entries->back().ino);
    ino = opened->attr.ino();
    while (!written) co_await files.client().runtime().sleep(1s);
    EXPECT_TRUE(co_await files.read_directory(kRootIno, 0, 1, true));
    EXPECT_EQ((co_await files.read(opened->handle, 0, 10))->view(), "new");
  });
  ASSERT_TRUE(ring_.world().run_until([&] { return ino != 0; }, 60s));
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto opened = co_await files.open(ino);
    EXPECT_TRUE(co_await files.write(opened->handle, 0, Bytes::copy("new")));
  });
  written = true;
  reader.wait();
}

TEST_P(LeasesOfTheGone, AreGivenToANewMountWithinMilliseconds) {
  visit([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.get_attributes(kRootIno));
    co_await files.client().runtime().sleep(8ms);
    EXPECT_NE(files.client().lease_stamp(0), 0U);
  });
}

TEST_P(LeasesOfTheGone, DoNotLapseOnASlowLink) {
  for (const Duration round_trip : {70ms, 200ms}) {
    Visitor far(ring_);
    ring_.world().network().options().latency = [&](const SimHost& from, const SimHost& to) {
      return &from == &far.host() || &to == &far.host() ? round_trip / 2 : Duration();
    };
    far.run([&](FileSystem& files) -> awaitable<void> {
      std::set<std::uint64_t> stamps;
      for (int i = 0; i < 200; ++i) {
        EXPECT_TRUE(co_await files.get_attributes(kRootIno));
        co_await files.client().runtime().sleep(50ms);
        if (i >= 50) stamps.insert(files.client().lease_stamp(0));
      }
      EXPECT_EQ(stamps.size(), 1U) << round_trip / 1ms << " ms";
      EXPECT_FALSE(stamps.contains(0));
    });
    far.unmount();
    ring_.world().network().options().latency = {};
  }
}

TEST(LargeDirectory, IsEmptiedInBatchesByAnotherMount) {
  constexpr int kNames = 3000;
  RingWorld ring({.entries_max = kNames / 4});
  found_calmly(ring, 3);
  Ino dir = 0;
  Visitor maker(ring), remover(ring);
  maker.run([&](FileSystem& files) -> awaitable<void> {
    dir = (co_await files.make(kRootIno, "large", kNewDirectory, {}))->ino();
    for (int i = 0; i < kNames; ++i) EXPECT_TRUE(co_await files.make(dir, std::to_string(i), {}, {}));
  });
  maker.unmount();
  // Any sooner, the directory would count as shared between the two machines.
  ring.world().run_for(tree::kSharedWithin);
  const auto before = ring.arcs().entries_committed();
  remover.run([&](FileSystem& files) -> awaitable<void> {
    for (int page = 0; page < kNames / 1000; ++page) {
      const auto entries = co_await files.read_directory(dir, 0, 1000, false);
      for (const auto& entry : *entries) EXPECT_TRUE(co_await files.unlink(dir, entry.name));
    }
    EXPECT_TRUE(co_await files.remove_directory(kRootIno, "large"));
  });
  EXPECT_LT(ring.arcs().entries_committed() - before, kNames / 10U);
  EXPECT_TRUE(ring.violations().empty());
}

// The machine wakes about when its session ends: some arcs have heard of that, others not.
TEST_P(LeasesOfTheGone, OpenFilesGoOnWhenTheirMachineWakes) {
  auto rng = Rng::derived(GetParam(), "sleep");
  Visitor sleeper(ring_);
  std::map<Ino, Handle> handles;
  sleeper.run([&](FileSystem& files) -> awaitable<void> {
    for (int i = 0; i < 8; ++i) {
      const auto dir = co_await files.make(kRootIno, std::to_string(i), kNewDirectory, {});
      const auto parent = i % 4 == 0 ? kRootIno : dir->ino();
      const auto file = co_await files.create(parent, "file" + std::to_string(i), {}, {});
      EXPECT_TRUE(co_await files.write(file->handle, 0, Bytes::copy("synced ")));
      EXPECT_TRUE(co_await files.sync(file->handle, file->attr.ino()));
      handles[file->attr.ino()] = file->handle;
    }
    for (const auto& [ino, handle] : handles) EXPECT_TRUE(co_await files.write(handle, 7, Bytes::copy("unsent ")));
    EXPECT_TRUE(co_await files.sync_directory(kRootIno));
  });
  sleeper.host().pause();
  ring_.world().run_for(kSessionTtl + rng.between({}, 4s));
  ring_.world().network().options().spike = 0.2;
  ring_.world().network().options().spike_max = 50ms;
  sleeper.host().resume();
  for (const auto& file : handles)
    sleeper.begin([&](FileSystem& files) -> awaitable<void> {
      co_await files.client().runtime().sleep(rng.between({}, 50ms));
      auto done = co_await files.write(file.second, 14, Bytes::copy("awake"));
      if (done) done = co_await files.sync(file.second, file.first);
      EXPECT_TRUE(done) << done.error().text();
    });
  sleeper.wait();
  visit([&](FileSystem& files) -> awaitable<void> {
    for (const auto& [ino, handle] : handles) EXPECT_EQ(*co_await contents_of(files, ino), "synced unsent awake");
  });
}

INSTANTIATE_TEST_SUITE_P(Sim, LeasesOfTheGone, each_of({.quick = 5, .deep = 50}));

}  // namespace
}  // namespace chordfs
