// One replica's metadata is damaged, on whole nodes in a virtual world.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "daemon/arc/keys.h"
#include "proto/overview/health.h"
#include "proto/tree/records/keys.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

class DamagedMetadata : public testing::Test {
 protected:
  using Index = RingWorld::Index;
  using Rot = RingWorld::Rot;

  void start(Index nodes, Duration compare_every = kCompareReplicasEvery) {
    spdlog::set_level(spdlog::level::off);
    ring_.emplace(RingWorldOptions{.arc_bits = 2, .evict_after = 10min, .compare_every = compare_every});
    ring_->found();
    for (Index i = 1; i < nodes; ++i) ring_->add_node({0});
    ASSERT_EQ(ring_->settle(60s), "");
    visit([this](FileSystem& files) -> awaitable<void> {
      ino_ = (co_await files.make(kRootIno, "file", {.mode = 0644}, {})).value().ino();
      EXPECT_TRUE(co_await write_and_close(files, (co_await files.open(ino_)).value().handle, contents_));
    });
    ring_->world().run_for(5s);
    holders_ = ring_->holders(0);
  }
  void TearDown() override {
    for (const auto& violation : ring_->violations()) ADD_FAILURE() << violation;
  }

  void visit(Visitor::Work work) {
    Visitor visitor(*ring_);
    visitor.run(std::move(work));
    visitor.unmount();
  }
  void rot(Index node, Rot kind) { ring_->rot(node, keys::record(0, tree::inode_key(ino_)), kind); }
  void expect_read(Errc expected = Errc::ok) {
    visit([&](FileSystem& files) -> awaitable<void> {
      const auto read = co_await contents_of(files, ino_);
      EXPECT_EQ(read.code(), expected);
      EXPECT_TRUE(!read || *read == contents_);
      EXPECT_TRUE(co_await files.get_attributes(kRootIno));
    });
  }
  wire::MetadataDamage damage_at(Index node) {
    wire::MetadataDamage damage;
    ring_->node(node)->arcs()->add_damage(damage);
    return damage;
  }
  void expect_healed(Index node, std::uint64_t new_databases) {
    EXPECT_TRUE(ring_->world().run_until([&] { return !ring_->disk(node).has_rot(); }, 90s));
    ASSERT_EQ(ring_->settle(60s), "");
    EXPECT_EQ(ring_->wipes(node), new_databases);
    for (const auto one : holders_) EXPECT_EQ(damage_at(one).found(), one == node && new_databases == 0 ? 1U : 0U);
    ring_->arcs().compare_records();
    expect_read();
  }

  std::optional<RingWorld> ring_;
  std::vector<Index> holders_;  ///< The first one leads the file's arc.
  Ino ino_ = 0;
  std::string contents_ = std::string(300'000, 'x');
};

TEST_F(DamagedMetadata, ReadFailsOver) {
  start(3);
  rot(holders_[0], Rot::flipped_bit);
  expect_read();
  expect_healed(holders_[0], 0);
}

TEST_F(DamagedMetadata, ANodeThatIsReplacedTwiceNeedsNoOperator) {
  for (const Duration pause : {700ms, 1100ms, 1300ms, 20'000ms}) {
    start(3);
    const auto replace_database = [&] {
      ring_->host(2).power_off();
      ring_->wipe(2, 0, RingWorld::Disks::records);
    };
    // Until the holders have compared their blocks, the placement tables list the former identity.
    ring_->world().network().options().refuse = [](const SimHost&, const Request& request) {
      return request.header.has_buckets() ? Error{Errc::busy, "not yet"} : Result<void>();
    };
    replace_database();
    ring_->world().run_for(pause);
    replace_database();
    ring_->world().network().options().refuse = {};
    ring_->world().run_for(60s);
    visit([&](FileSystem& files) -> awaitable<void> {
      const auto health = co_await look_at_health(dynamic_cast<RingClient&>(files.client()));
      EXPECT_TRUE(health && health->well()) << pause;
    });
    expect_read();
    TearDown();
  }
}

TEST_F(DamagedMetadata, TransientReadErrorIsRetried) {
  start(1);
  rot(0, Rot::extra_record);  // This keeps reads from being served from memory.
  visit([&](FileSystem& files) -> awaitable<void> {
    for (int i = 0; i < 5; ++i) {
      ring_->disk(0).fail_next(DiskOperation::read, Errc::io_error);
      wire::Query query;
      query.mutable_get_roster();
      EXPECT_TRUE(co_await files.client().query(0, std::move(query)));
    }
  });
  EXPECT_EQ(damage_at(0).found(), 0U);
}

TEST_F(DamagedMetadata, NoEntryIsAppliedToIt) {
  for (const Index holder : {0, 1}) {
    start(3);
    visit([&](FileSystem& files) -> awaitable<void> {
      const auto handle = (co_await files.open(ino_)).value().handle;
      contents_[holder] = 'y';
      EXPECT_TRUE(co_await files.write(handle, 0, Bytes::copy("y")));
      rot(holders_[holder], Rot::flipped_bit);
      EXPECT_TRUE(co_await write_and_close(files, handle, contents_));
    });
    expect_healed(holders_[holder], 0);
    TearDown();
  }
}

TEST_F(DamagedMetadata, ReplicaStillVotesForTheOnlySoundOne) {
  start(3);
  ring_->host(holders_[1]).power_off();
  rot(holders_[0], Rot::flipped_bit);
  expect_read();
  ring_->restart(holders_[1]);
  expect_healed(holders_[0], 0);
}

TEST_F(DamagedMetadata, DigestsFindAFollowerAndALeaderThatDiffer) {
  for (const Index holder : {0, 1}) {
    start(3, 8s);
    rot(holders_[holder], Rot::extra_record);
    expect_healed(holders_[holder], 0);
    TearDown();
  }
}

TEST_F(DamagedMetadata, OneReplicaDoesNotOutvoteAnother) {
  start(2, 8s);
  rot(1, Rot::extra_record);
  ring_->world().run_for(20s);
  EXPECT_TRUE(ring_->disk(1).has_rot());
  EXPECT_TRUE(damage_at(0).latest().contains("no majority"));
}

TEST_F(DamagedMetadata, ContradictedLeaderIsNotCopied) {
  start(2);
  rot(holders_[1], Rot::extra_record);
  ring_->add_node({0});
  ring_->world().run_for(10s);
  EXPECT_FALSE(ring_->disk(2).visible()->get(keys::record(0, tree::inode_key(ino_))));
  EXPECT_TRUE(damage_at(holders_[0]).latest().contains("no majority"));
  expect_read();
}

TEST_F(DamagedMetadata, OutvotedReplicaRemembersItAfterARestart) {
  start(3, 8s);
  const auto node = holders_[1];
  const auto is_marked = [&] { return ring_->disk(node).durable()->get(keys::outvoted(0)).has_value(); };
  rot(node, Rot::extra_record);
  ASSERT_TRUE(ring_->world().run_until(is_marked, 30s));
  ring_->host(node).power_off();
  ring_->restart(node);
  expect_healed(node, 0);
  EXPECT_TRUE(damage_at(node).latest().contains("restart"));
  EXPECT_FALSE(is_marked());
}

TEST_F(DamagedMetadata, SnapshotReplacesADamagedOldLogEntry) {
  start(3);
  ring_->host(holders_[1]).power_off();
  contents_[0] = 'y';
  visit([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await write_and_close(files, (co_await files.open(ino_)).value().handle, contents_));
  });
  ring_->world().run_for(5s);
  const auto applied = read_u64(ring_->disk(holders_[0]).visible()->get(keys::applied(0)).value());
  ring_->rot(holders_[0], keys::log(0, applied), Rot::flipped_bit);
  ring_->restart(holders_[1]);
  expect_healed(holders_[0], 0);
}

TEST_F(DamagedMetadata, SenderOfASnapshotFindsIt) {
  start(1);
  rot(0, Rot::flipped_bit);
  ring_->add_node({0});
  ring_->world().run_for(5s);
  EXPECT_EQ(damage_at(0).replicas(), 1U);
}

TEST_F(DamagedMetadata, DatabaseIsReplacedOnlyOnceTheOthersHaveAMajority) {
  start(3);
  ring_->host(holders_[1]).power_off();
  rot(holders_[0], Rot::damaged_table);
  expect_read();
  ring_->world().run_for(20s);
  EXPECT_EQ(ring_->wipes(holders_[0]), 0U);
  expect_read();
  ring_->restart(holders_[1]);
  expect_healed(holders_[0], 1);
}

TEST_F(DamagedMetadata, TwoDamagedDatabasesAreBothKept) {
  start(3, 8s);
  for (const Index holder : {0, 1}) rot(holders_[holder], Rot::damaged_table);
  ring_->world().run_for(30s);
  expect_read();
  for (const auto node : holders_) EXPECT_EQ(ring_->wipes(node), 0U);
}

TEST_F(DamagedMetadata, LastReplicaServesWhatItCan) {
  start(1);
  rot(0, Rot::damaged_table);
  expect_read(Errc::corrupt);
  ring_->world().run_for(30s);
  expect_read(Errc::corrupt);
  EXPECT_EQ(damage_at(0).replicas(), 1U);
}

}  // namespace
}  // namespace chordfs
