// What a mount holds stays although a node does not hear from it.
#include <gtest/gtest.h>

#include <string>

#include "tests/sim/scenario_test.h"
#include "tests/sim/two_mounts.h"

namespace chordfs {
namespace {

class UnheardMount : public TwoMounts {
 protected:
  static constexpr Duration kLong = 4 * kSessionTtl;

  /// The file lies in an arc that has another leader than the session's home.
  void SetUp() override {
    TwoMounts::SetUp();
    far_->run([&](FileSystem& files) -> awaitable<void> {
      auto& client = files.client();
      home_ = client.arc_of_ino(client.last_session());
      arc_ = home_;
      for (int i = 0; i < 100 && ring_.leader_of(arc_) == ring_.leader_of(home_); ++i) {
        dir_ = (co_await files.make(kRootIno, std::to_string(i), kNewDirectory, {}))->ino();
        arc_ = client.arc_of_ino(dir_);
      }
      const auto file = co_await files.create(dir_, "file", {}, {});
      ino_ = file->attr.ino();
      handle_ = file->handle;
      EXPECT_TRUE(co_await files.write(handle_, 0, Bytes::copy("synced")));
      EXPECT_TRUE(co_await files.sync(handle_, ino_));
    });
    ASSERT_NE(ring_.leader_of(arc_), ring_.leader_of(home_));
    ring_.world().run_for(kSessionRenewEvery + 1s);
  }

  void unlink_on(Visitor& mount) {
    mount.run([&](FileSystem& files) -> awaitable<void> {
      EXPECT_TRUE(co_await files.unlink(dir_, "file"));
      EXPECT_TRUE(co_await files.sync_directory(dir_));
    });
  }
  /// Nothing reaches the file's arc, not even through another node.
  void drop_lists_of_opens() {
    network().options().refuse = [arc = arc_](const SimHost&, const Request& request) -> Result<void> {
      if (!request.header.has_assert_opens() || request.header.assert_opens().arc() != arc) return {};
      return Error{Errc::unavailable, "the link is down"};
    };
  }
  bool exists_after(Duration time) {
    ring_.world().run_for(time);
    bool exists = false;
    near_->run([&](FileSystem& files) -> awaitable<void> {
      wire::Query query;
      query.mutable_get_inode()->set_ino(ino_);
      exists = (co_await files.client().query(arc_, query)).has_value();
    });
    return exists;
  }
  void close_file() {
    far_->run([&](FileSystem& files) { return files.release(handle_); });
  }
  bool can_lock_nearby() {
    bool is_taken = false;
    near_->run([&](FileSystem& files) -> awaitable<void> {
      const auto file = co_await files.open(ino_);
      is_taken = co_await try_lock(files, file->handle, 0);
    });
    return is_taken;
  }

  ArcNumber home_ = 0, arc_ = 0;
  Ino dir_ = 0, ino_ = 0;
  Handle handle_ = 0;
};

TEST_P(UnheardMount, KeepsItsDirtyDataWhileANewLeaderChecksItsKey) {
  std::uint64_t session = 0;
  far_->host().set_sender({.role = Role::rw, .key = Uuid(1, 1), .name = "far"});
  far_->run([&](FileSystem& files) -> awaitable<void> {
    session = files.client().last_session();
    for (std::uint64_t i = 0; i < 5; ++i) EXPECT_TRUE(co_await files.write(handle_, 10 * i, Bytes::copy("ten bytes.")));
  });
  const auto until = ring_.world().now() + 7s;
  network().options().refuse = [&](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.query().query().session_state().session() != session || ring_.world().now() >= until) return {};
    return Error{Errc::busy, "the session's home is slow"};
  };
  for (auto* node : ring_.members()) node->crash();
  for (auto* node : ring_.members()) ring_.restart(ring_.index_of(*node));
  near_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_EQ((co_await files.get_attributes(ino_)).value().size(), 50U);
  });
  network().options().refuse = nullptr;
}

TEST_P(UnheardMount, KeepsItsOrphanAtAnUnreachableNode) {
  unlink_on(*far_);
  network().cut_both(far_->host(), *ring_.leader_of(arc_));
  EXPECT_TRUE(exists_after(kLong));
}

TEST_P(UnheardMount, KeepsItsOrphanUntilItsHomeHearsOfTheClose) {
  unlink_on(*far_);
  drop_lists_of_opens();
  EXPECT_TRUE(exists_after(kLong));
  close_file();
  EXPECT_FALSE(exists_after(2 * kSessionTtl));
}

TEST_P(UnheardMount, KeepsItsOrphanUnderALeaderThatNeverHeardIt) {
  unlink_on(*far_);
  drop_lists_of_opens();
  ring_.leader_of(arc_)->crash();
  EXPECT_TRUE(exists_after(kLong));
  close_file();
  EXPECT_FALSE(exists_after(2 * kSessionTtl));
}

TEST_P(UnheardMount, KeepsAFileThatIsUnlinkedElsewhereUntilItsSessionEnds) {
  far_->cut_off();
  ring_.world().run_for(kLong);
  unlink_on(*near_);
  EXPECT_TRUE(exists_after(2 * kSessionTtl));
  kSessionTimeoutSeconds = kLockTimeout.count();
  EXPECT_FALSE(exists_after(2 * kSessionTtl));
}

TEST_P(UnheardMount, KeepsItsLockWhileItReachesAnyNode) {
  far_->run([&](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await try_lock(files, handle_, 0)); });
  network().cut_both(far_->host(), *ring_.leader_of(arc_));
  ring_.world().run_for(2 * kLockTimeout);
  EXPECT_FALSE(can_lock_nearby());
  far_->cut_off();
  ring_.world().run_for(kLockTimeout + 1s);
  EXPECT_TRUE(can_lock_nearby());
}

// With the session go its uncommitted blocks, its locks and its orphans in all arcs.
TEST_P(UnheardMount, KeepsItsSessionAtAnUnreachableHome) {
  kSessionTimeoutSeconds = kLockTimeout.count();
  network().cut_both(far_->host(), *ring_.leader_of(home_));
  ring_.world().run_for(kLong);
  network().heal();
  far_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(files.client().is_session_sure());
    EXPECT_TRUE(co_await files.client().confirm_session());
  });
}

INSTANTIATE_TEST_SUITE_P(Sim, UnheardMount, each_of({.quick = 1, .deep = 10}), seed_name);

}  // namespace
}  // namespace chordfs
