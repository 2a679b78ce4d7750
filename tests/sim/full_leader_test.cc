// A node whose disk has no room for what it must apply, on whole nodes in a virtual world.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "tools/sim/load/visitor.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

constexpr Duration kFullLeaderSettleMax = 60s;
using Index = RingWorld::Index;

class FullLeader : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }
  void SetUp() override {
    ring_.found();
    for (Index i = 1; i < 3; ++i) ring_.add_node({0});
    ASSERT_EQ(ring_.settle(kFullLeaderSettleMax), "");
  }
  void TearDown() override {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }

  /// The logs of the first `nodes` are written, and nothing of them can be applied.
  void run_full(Duration duration, Index nodes = 1) {
    for (const auto until = ring_.world().now() + duration; ring_.world().now() < until;) {
      for (Index node = 0; node < nodes; ++node) ring_.disk(node).fail_next(DiskOperation::update, Errc::disk_full);
      ring_.world().run_for(10ms);
    }
  }
  /// Another program takes the last byte of the node's disk, so not even a vote can be written.
  void fill(Index node) { ring_.disk(node).options().capacity_bytes = 1; }
  std::optional<Index> leader_of(ArcNumber number) const {
    for (Index i = 0; i < ring_.node_count(); ++i) {
      const auto arc = ring_.node(i) == nullptr ? nullptr : ring_.node(i)->arcs()->find(number);
      if (arc && arc->serves()) return i;
    }
    return std::nullopt;
  }
  std::size_t arcs_led_by(std::optional<Index> node) const {
    std::size_t count = 0;
    for (ArcNumber number = 0; number < ring_.map().count(); ++number) count += leader_of(number) == node ? 1 : 0;
    return count;
  }
  std::size_t unserved() const { return arcs_led_by(std::nullopt); }

  RingWorld ring_{{.seed = GetParam()}};
};

// It is elected because its log is whole, and would wait for room for ever: nothing can be deleted in its arcs.
TEST_P(FullLeader, HandsOverWhatItCannotServe) {
  ring_.host(1).power_off();
  run_full(5s);
  ring_.restart(1);
  run_full(20s);
  EXPECT_EQ(unserved(), 0U);
  EXPECT_EQ(ring_.settle(kFullLeaderSettleMax), "") << "there is room again";
}

TEST_P(FullLeader, AnswersReadsWhileACommittedEntryCannotBeApplied) {
  Visitor writer(ring_), reader(ring_);
  bool is_created = false, is_read = false;
  run_full(10ms, 3);
  writer.begin([&](FileSystem& files) -> awaitable<void> {
    is_created = (co_await files.make(kRootIno, "new", kNewDirectory, {})).has_value();
  });
  run_full(1s, 3);
  reader.begin([&](FileSystem& files) -> awaitable<void> {
    wire::Query query;
    query.mutable_get_roster();
    is_read = (co_await files.client().query(0, std::move(query))).has_value();
  });
  run_full(5s, 3);
  EXPECT_FALSE(is_created);
  EXPECT_TRUE(is_read);
  writer.wait();
  reader.wait();
}

TEST_P(FullLeader, KeepsLeadershipIfNoMajorityCouldElectAnother) {
  fill(0);
  ring_.world().run_for(3s);
  EXPECT_EQ(arcs_led_by(0), 0U);
  fill(1);
  ring_.world().run_for(10s);
  EXPECT_EQ(unserved(), 0U);
}

TEST_P(FullLeader, KeepsLeadershipWhileAllDisksFillUpTogether) {
  for (Index node = 0; node < 3; ++node) {
    fill(node);
    ring_.world().run_for(static_cast<int>(GetParam()) * 40ms);
  }
  ring_.world().run_for(10s);
  EXPECT_EQ(unserved(), 0U);
}

TEST_P(FullLeader, ServesADelegatedDirectoryWhileTheSessionCannotBeRenewed) {
  std::optional<Visitor> visitor;
  const auto root_leader = leader_of(0);
  auto session_leader = root_leader;
  while (session_leader == root_leader)
    visitor.emplace(ring_).run([&](FileSystem& files) -> awaitable<void> {
      session_leader = leader_of(files.client().arc_of_ino(files.client().last_session()));
      co_return;
    });
  auto& mount = visitor.value();
  mount.run([](FileSystem& files) -> awaitable<void> {
    for (const auto* name : {"a", "b", "c"}) EXPECT_TRUE(co_await files.make(kRootIno, name, {.mode = 0644}, {}));
    EXPECT_TRUE(co_await files.sync_directory(kRootIno));
    const auto root = co_await files.get_attributes(kRootIno);
    EXPECT_TRUE(root && root->writer() == files.client().last_session());
  });
  ring_.world().run_for(1s);
  for (Index node = 0; node < 3; ++node) fill(node);
  ring_.host(session_leader.value()).power_off();
  for (const auto until = ring_.world().now() + 2 * kSessionTtl; ring_.world().now() < until;) {
    // The pause lets the lease run out.
    mount.host().pause();
    ring_.world().run_for(3s);
    mount.host().resume();
    const auto began = ring_.world().now();
    mount.run([](FileSystem& files) -> awaitable<void> {
      const auto root = co_await files.get_attributes(kRootIno);
      EXPECT_TRUE(root) << root.error().text();
    });
    EXPECT_LT(ring_.world().now() - began, kClientDeadline);
  }
}

INSTANTIATE_TEST_SUITE_P(Sim, FullLeader, testing::Range<std::uint64_t>(1, 6));

}  // namespace
}  // namespace chordfs
