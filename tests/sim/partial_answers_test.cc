// An answer that may be incomplete does not pass for a complete one.
#include <gtest/gtest.h>

#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/epochs.h"
#include "proto/wire/posix/names.h"
#include "tests/sim/scenario_test.h"
#include "tests/sim/two_mounts.h"
#include "tools/mirror/sync/foreign_changes.h"

namespace chordfs {
namespace {

class PartialAnswers : public TwoMounts {
 protected:
  /// Takes two snapshots, between which "dir/new" is made.
  void SetUp() override {
    TwoMounts::SetUp();
    near_->run([&](FileSystem& files) -> awaitable<void> {
      const auto dir = (co_await files.make(kRootIno, "dir", kNewDirectory, {})).value().ino();
      older_ = (co_await take_snapshot(client_of(files), kRootIno, "older")).value();
      EXPECT_TRUE(co_await files.make(dir, "new", {}, {}));
      newer_ = (co_await take_snapshot(client_of(files), kRootIno, "newer")).value();
    });
    diff_ = {.dir = kRootIno, .older = older_.cut(), .newer = newer_.cut()};
  }
  static RingClient& client_of(FileSystem& files) { return dynamic_cast<RingClient&>(files.client()); }

  wire::Snapshot older_, newer_;
  DiffOptions diff_;
};

TEST_P(PartialAnswers, TreesAreWalkedUntilTheRingIsVerified) {
  near_->run([&](FileSystem& files) -> awaitable<void> {
    auto& client = client_of(files);
    const auto indexed = (co_await diff_trees(client, diff_)).value();
    EXPECT_TRUE(co_await ask_for_verify(client));
    EXPECT_EQ((co_await list_changed_names(client, diff_)).code(), Errc::not_supported);
    EXPECT_TRUE((co_await diff_trees(client, diff_)).value() == indexed);

    mirror::SyncedNames synced;
    synced.emplace()[""].insert(name_hash("dir"));
    EXPECT_EQ((co_await mirror::find_foreign_change(client, older_, newer_, synced)).value(), "dir/new");
    (*synced)["dir"].insert(name_hash("new"));
    EXPECT_EQ((co_await mirror::find_foreign_change(client, older_, newer_, synced)).value(), "");

    EXPECT_TRUE(co_await note_verify(client, 0, true));
    EXPECT_TRUE(co_await list_changed_names(client, diff_));
  });
}

TEST_P(PartialAnswers, ARecoveryByVersion04BeginsAnEpochOnceItIsNoted) {
  near_->run([&](FileSystem& files) -> awaitable<void> {
    auto& client = client_of(files);
    EXPECT_EQ((co_await recovery_epoch(client)).value(), 0U);
    EXPECT_TRUE(co_await change_settings(client, [](wire::RingSettings& settings) {
      settings.set_older_recoveries(1);
      return Result<void>();
    }));
    EXPECT_EQ((co_await recovery_epoch(client)).value(), 1U);
    EXPECT_EQ((co_await list_changed_names(client, diff_)).code(), Errc::not_supported);

    const auto later = (co_await take_snapshot(client, kRootIno, "later")).value();
    EXPECT_EQ(epoch_of_cut(later.cut()), 1U);
    EXPECT_EQ((co_await recovery_epoch(client)).value(), 1U);
  });
}

TEST_P(PartialAnswers, TheIndexIsNotTrustedWithoutTheSettings) {
  network().options().refuse = [](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.query().query().has_get_settings()) return Error{Errc::io_error, "a read has failed"};
    return {};
  };
  near_->run([&](FileSystem& files) -> awaitable<void> { EXPECT_FALSE(co_await diff_trees(files.client(), diff_)); });
}

TEST_P(PartialAnswers, ALeaderCountsItsFilesWithoutItsFollowers) {
  for (std::size_t i = 0; i < 3; ++i) network().cut_both(ring_.host(i), ring_.host((i + 1) % 3));
  near_->run([&](FileSystem& files) -> awaitable<void> {
    const auto nodes = co_await client_of(files).walk(true);
    std::uint64_t inodes = 0;
    for (const auto& node : nodes.value()) inodes += node.files_total();
    EXPECT_EQ(inodes, 3U);
  });
  network().heal();
}

INSTANTIATE_TEST_SUITE_P(Sim, PartialAnswers, each_of({.quick = 1, .deep = 3}), seed_name);

}  // namespace
}  // namespace chordfs
