// Replicas have silently lost records. Nothing is destroyed on the word of one, and garbage can be restored.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <string>
#include <vector>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/ring_check.h"
#include "proto/snapshots/catalog.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/settings.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/rings/stored_blocks.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {
namespace {

/// Three nodes have one arc, with /dir/file in one block.
class RecordGap : public testing::Test {
 protected:
  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    found_calmly(ring, 3);
    ring.stop_watching_arcs();
    run([this](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto made, co_await files.make(kRootIno, "dir", kNewDirectory, {}));
      dir = made.ino();
      CO_TRY(const auto created, co_await files.create(dir, "file", {}, {}));
      file = created.attr.ino();
      co_return co_await write_and_close(files, created.handle, contents);
    });
    block = stored_blocks(ring.disk(0)).at(0);
  }

  /// Each time on a new mount, which has nothing cached.
  void run(const Stage::Work& work) {
    Visitor mount(ring);
    mount.run([&](FileSystem& files) -> awaitable<void> {
      const auto done = co_await work(files);
      EXPECT_TRUE(done) << done.error().text();
    });
    mount.unmount();
    ring.world().run_for(200ms);
  }
  static RingClient& client_of(FileSystem& files) { return dynamic_cast<RingClient&>(files.client()); }
  RingWorld::Index leader() const {
    const auto nodes = ring.serving_nodes();
    return *std::ranges::find_if(nodes, [this](auto node) { return ring.node(node)->arcs()->leads(0); });
  }
  awaitable<Result<wire::QueryAnswer>> ask_leader_once(FileSystem& files, wire::Query query) {
    Request request;
    *request.header.mutable_query()->mutable_query() = std::move(query);
    CO_TRY(const auto reply, answered(co_await client_of(files).call(ring.endpoints().at(leader()), request, 1s)));
    co_return reply.header.query();
  }
  /// Returns what brings the records back.
  Batch lose(RingWorld::Index node, const std::string& prefix) {
    Batch loss, undo;
    const auto range = tree::keys_with_prefix(prefix);
    ring.disk(node).visible()->scan(keys::record(0, range.from), keys::record(0, range.to), [&](auto key, auto value) {
      loss.erase(std::string(key));
      undo.put(std::string(key), std::string(value));
      return true;
    });
    EXPECT_FALSE(loss.changes.empty());
    ring.disk(node).set_records(std::move(loss));
    return undo;
  }
  /// After a start or a scrub, garbage collection asks about a block again.
  void collect_garbage() {
    for (const auto node : ring.serving_nodes()) {
      const auto view = ring.disk(node).visible();
      IndexEdit index(*view);
      index.set_unconfirmed(block, true);
      ring.disk(node).set_records(index.take());
    }
    ring.world().run_for(20s);
  }
  void quarantine_wrongly() {
    Batch undo;
    for (const auto node : ring.serving_nodes()) undo = lose(node, tree::block_key(block.id));
    collect_garbage();
    EXPECT_EQ(replicas(), 0);
    for (const auto node : ring.serving_nodes()) ring.disk(node).set_records(undo);
  }
  std::ptrdiff_t replicas() {
    return std::ranges::count_if(ring.serving_nodes(), [this](auto node) { return stores(ring.disk(node), block); });
  }
  void expect_contents(const std::vector<std::string>& path) {
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      auto ino = kRootIno;
      for (const auto& name : path) {
        CO_TRY(const auto found, co_await files.lookup(ino, name));
        ino = found.ino();
      }
      CO_TRY(const auto read, co_await contents_of(files, ino));
      EXPECT_TRUE(read == contents);
      co_return Result<void>();
    });
  }
  void expect_snapshot_survives_loss_of(const std::vector<std::string>& prefixes) {
    run([](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await take_snapshot(client_of(files), kRootIno, "kept"));
      co_return Result<void>();
    });
    const auto damaged = leader();
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto opened, co_await files.open(file));
      CO_TRY_VOID(co_await write_and_close(files, opened.handle, std::string(contents.size(), 'n')));
      for (const auto& prefix : prefixes) lose(damaged, prefix);
      co_return Result<void>();
    });
    ring.world().run_for(20s);
    ring.host(damaged).crash();
    ring.world().run_for(5s);
    expect_contents({std::string(kSnapshotsName), "kept", "dir", "file"});
  }

  const std::string contents = std::string(200'000, 'c');
  RingWorld ring{{.arc_bits = 0, .quarantine = 1h}};
  Ino dir = 0, file = 0;
  BlockName block;
};

TEST_F(RecordGap, ALeaderAloneMakesNoGarbage) {
  lose(leader(), tree::block_key(block.id));
  collect_garbage();
  EXPECT_EQ(replicas(), 3);
}

TEST_F(RecordGap, ASilentFollowerConfirmsNothing) {
  ring.host((leader() + 1) % 3).crash();
  lose(leader(), tree::block_key(block.id));
  collect_garbage();
  EXPECT_EQ(replicas(), 2);
}

TEST_F(RecordGap, OneFollowerCannotHoldUpAMajority) {
  for (const auto node : {leader(), (leader() + 1) % 3}) lose(node, tree::block_key(block.id));
  collect_garbage();
  EXPECT_EQ(replicas(), 0);
}

TEST_F(RecordGap, TheOutboxKeepsABlockThatTheOthersSnapshotNames) {
  run([](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await take_snapshot(client_of(files), kRootIno, "kept"));
    co_return Result<void>();
  });
  lose(leader(), tree::history_key());
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto opened, co_await files.open(file));
    co_return co_await write_and_close(files, opened.handle, std::string(contents.size(), 'n'));
  });
  ring.world().run_for(10s);
  EXPECT_EQ(replicas(), 3);
}

TEST_F(RecordGap, NothingIsTrimmedForALostDirectory) {
  expect_snapshot_survives_loss_of({tree::inode_key(dir)});
}

TEST_F(RecordGap, NothingIsTrimmedForALostInode) {
  auto versions = tree::old_value_key(tree::inode_key(file), 0);
  versions.resize(versions.size() - sizeof(std::uint64_t));
  expect_snapshot_survives_loss_of({tree::inode_key(file), versions});
}

TEST_F(RecordGap, NothingIsTrimmedForALostCatalog) {
  expect_snapshot_survives_loss_of({"vC"});
}

TEST_F(RecordGap, ALeaderAloneCallsNoSessionClosedAndNoTransactionUnknown) {
  const auto committed = keys::record(0, tree::coordinated_key(7));
  for (const auto node : ring.serving_nodes()) {
    Batch batch;
    for (const auto& key : {committed, keys::record(0, tree::open_session_key(7))})
      batch.put(key, seal_record(key, ""));
    if (node != leader()) ring.disk(node).set_records(std::move(batch));
  }
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    wire::Query query;
    // The answer about session 8 would list all open ones below it.
    for (const auto session : {7, 8}) {
      query.mutable_session_state()->set_session(session);
      const auto state = co_await ask_leader_once(files, query);
      EXPECT_TRUE(!state || state->session_open() || std::ranges::count(state->closed_sessions().open(), 7U) > 0);
    }
    query.mutable_transaction_state()->mutable_tx()->set_number(7);
    const auto state = co_await ask_leader_once(files, query);
    EXPECT_TRUE(!state || state->tx_state() == wire::QueryAnswer::COMMITTED);
    co_return Result<void>();
  });
}

TEST_F(RecordGap, FollowersThatAreTooFullToApplyStillConfirm) {
  const auto first = leader();
  ring.world().after_step([this, first] {
    for (const auto step : {1, 2}) ring.disk((first + step) % 3).fail_next(DiskOperation::update, Errc::disk_full);
  });
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    wire::Query query;
    query.mutable_session_state()->set_session(7);
    co_await files.client().runtime().sleep(200ms);
    CO_TRY_VOID(co_await ask_leader_once(files, query));
    co_return Result<void>();
  });
}

TEST_F(RecordGap, LostSettingsCanBeReadButDoNotShortenTheTrash) {
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await change_settings(client_of(files), [](wire::RingSettings& settings) {
      settings.set_keep_deleted_seconds(3600);
      return Result<void>();
    }));
    co_return co_await files.unlink(dir, "file");
  });
  const auto damaged = leader();
  ring.host(damaged).crash();
  ring.world().run_for(1ms);
  lose(damaged, tree::ring_settings_key());
  ring.restart(damaged);
  ring.world().run_for(45s);
  EXPECT_EQ(replicas(), 3);
  run([](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await read_settings(files.client()));
    co_return Result<void>();
  });
}

TEST_F(RecordGap, AReadRestoresFromTheQuarantine) {
  quarantine_wrongly();
  expect_contents({"dir", "file"});
  collect_garbage();
  EXPECT_EQ(replicas(), 3);
}

TEST_F(RecordGap, VerifyRestoresAfterRestartsAndAChangeOfHolders) {
  quarantine_wrongly();
  for (const auto node : ring.serving_nodes()) ring.host(node).crash();
  ring.world().run_for(1s);
  for (const RingWorld::Index node : {0, 1, 2}) ring.restart(node);
  for (int more = 0; more < 3; ++more) ring.add_node({0});
  ring.world().run_for(30s);
  EXPECT_EQ(replicas(), 0);
  run([](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto report, co_await fsck::check_ring(client_of(files)));
    EXPECT_EQ(report.restored, 3U);
    EXPECT_EQ(std::ranges::count(report.findings, fsck::Finding::Kind::block_lost, &fsck::Finding::kind), 0);
    co_return Result<void>();
  });
  EXPECT_EQ(ring.settle(60s), "");
  EXPECT_EQ(replicas(), 3);
  expect_contents({"dir", "file"});
}

}  // namespace
}  // namespace chordfs
