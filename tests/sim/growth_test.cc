// Each test does the same work at two sizes, ten or sixteen times apart. The cost must follow the work, and not the
// size of the ring, the tree or the past.
#include "daemon/arc/keys.h"
#include "fuse/fs/core/core.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/posix/amount.h"
#include "tests/sim/growth_bed.h"

namespace chordfs {
namespace {

/// Timers fall differently into two runs, which the slack allows for.
void expect_no_growth(const Cost& small, const Cost& large) {
  SCOPED_TRACE(testing::Message() << "small: " << small << "\nlarge: " << large);
  EXPECT_LE(large.requests, (small.requests * 3 / 2) + 5);
  EXPECT_LE(large.bytes, (small.bytes * 3 / 2) + 1000);
  EXPECT_LE(large.entries, (small.entries * 3 / 2) + 3);
}

Cost idle_cost(std::size_t nodes, int arc_bits, std::size_t mounts) {
  GrowthBed bed(nodes, {.arc_bits = arc_bits, .sweep_every = 600s});
  bed.add_idle_mounts(mounts, bed.make_volumes(100));
  const auto cost = bed.cost_of_idling();
  EXPECT_EQ(cost.entries, 0);
  return cost;
}

TEST(Growth, IdleCostDoesNotFollowTheArcs) {
  const auto small = idle_cost(3, 5, 3), large = idle_cost(3, 9, 3);
  expect_no_growth(small, large);
  EXPECT_LE(large.all_messages, small.all_messages * 3 / 2);
  // Leaders announce the numbers of their arcs.
  EXPECT_LE(large.all_bytes, small.all_bytes + (512 * GrowthBed::kIdleSeconds * 24));
}

TEST(Growth, IdleMountsDoNotAskEveryNode) {
  expect_no_growth(idle_cost(3, 6, 3), idle_cost(30, 6, 3));
}

TEST(Growth, AnIdleMountSendsLessThanARequestASecond) {
  for (const std::size_t mounts : {3, 30})
    EXPECT_LE(idle_cost(3, 6, mounts).requests, (mounts + 1) * GrowthBed::kIdleSeconds);
}

TEST(Growth, AJoinCostsEachArcFewEntries) {
  const auto entries_with = [](std::size_t nodes) {
    GrowthBed bed(nodes, {.arc_bits = 3, .evict_after = 60s, .sweep_every = 600s});
    bed.wait(30s);
    // Nodes at different distances report one after the other.
    bed.ring().world().network().options().latency = [](const SimHost& from, const SimHost&) {
      return from.index() * 5ms;
    };
    return bed
        .cost_of([&] {
          bed.ring().add_node({0});
          bed.wait(90s);
        })
        .entries;
  };
  EXPECT_LE(entries_with(30), entries_with(3));
}

TEST(Growth, ProbesDoNotFollowTheCallsThatWait) {
  const auto probes_with = [](std::size_t calls) {
    GrowthBed bed(5, {.arc_bits = 0, .evict_after = 600s});
    const auto& probes = bed.ring().world().network().counters().request_kinds.at(wire::Request::kArcView);
    const auto before = probes.messages;
    for (const auto node : bed.ring().holders(0)) {
      bed.ring().host(node).pause();
      bed.ring().world().after(2s, [&bed, node] { bed.ring().host(node).resume(); });
    }
    for (std::size_t i = 0; i < calls; ++i)
      GrowthBed::begin(bed.mounts().front(), [](FileSystem& files) -> awaitable<Result<void>> {
        CO_TRY_VOID(co_await read_settings(files.client()));
        co_return Result<void>();
      });
    bed.mounts().front().wait();
    return probes.messages - before;
  };
  const auto few = probes_with(20);
  EXPECT_GT(few, 0);
  EXPECT_LE(probes_with(200), few * 2);
}

TEST(Growth, LookupsDuringAnOutageDoNotFollowTheNodes) {
  const auto hops_with = [](std::size_t nodes) {
    GrowthBed bed(nodes, {});
    bed.add_idle_mounts(3, bed.make_volumes(1));
    bed.wait(5s);
    for (auto* node : bed.ring().members()) node->crash();
    return bed.cost_of([&] { bed.wait(10s); }).all_messages;
  };
  EXPECT_LE(hops_with(30), hops_with(3) * 2);
}

TEST(Growth, CountingTheFilesOfANodeDoesNotFollowItsArcs) {
  const auto time_with = [](int arc_bits) {
    GrowthBed bed(3, {.arc_bits = arc_bits});
    const auto dirs = bed.make_volumes(20);
    bed.ring().world().network().options().latency = [](const SimHost&, const SimHost&) { return 20ms; };
    Duration time{};
    bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
      const auto began = files.client().runtime().now();
      CO_TRY(const auto nodes, co_await ring_client_of(files).walk(true));
      time = files.client().runtime().now() - began;
      EXPECT_EQ(nodes.size(), 3);
      EXPECT_EQ(space_of(nodes).inodes, dirs.size() + 1);
      co_return Result<void>();
    });
    return time;
  };
  EXPECT_LE(time_with(8), time_with(4) * 2);
}

TEST(Growth, DfIsOneRequest) {
  const auto cost_with = [](std::size_t nodes) {
    GrowthBed bed(nodes, {});
    const auto df = [](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto space, co_await files.client().recent_space(kDefaultClass));
      EXPECT_GT(space.bytes_total, 0);
      co_return Result<void>();
    };
    bed.run(df);
    bed.wait(30s);
    return bed.cost_of_work(df);
  };
  EXPECT_EQ(cost_with(3).requests, 1);
  EXPECT_EQ(cost_with(30).requests, 1);
}

awaitable<Result<void>> set_quotas(FileSystem& files, std::vector<Ino> dirs) {
  CO_TRY_VOID(co_await change_settings(ring_client_of(files), [](wire::RingSettings& settings) {
    settings.set_quotas(true);
    return Result<void>();
  }));
  for (const auto dir : dirs) {
    wire::Step step;
    step.mutable_set_quota()->set_dir(dir);
    *step.mutable_set_quota()->mutable_limit() = wire::amount_of(1U << 30, 1000);
    CO_TRY_VOID(co_await files.client().transact(fs::transaction_of(files.client(), dir, std::move(step)), 0));
  }
  co_return co_await settle_sums(files.client());
}

awaitable<Result<void>> write_files(FileSystem& files, Ino dir, int count) {
  for (int i = 0; i < count; ++i) CO_TRY_VOID(co_await make_file(files, dir, std::to_string(i), 10, 'x'));
  co_return co_await files.sync_directory(dir);
}

TEST(Growth, AWriteUnderAQuotaDoesNotFollowQuotasOrArcs) {
  const auto cost_with = [](int quotas, int arc_bits) {
    GrowthBed bed(3, {.arc_bits = arc_bits, .sweep_every = 600s});
    const auto dirs = bed.make_volumes(quotas);
    bed.run([&](FileSystem& files) { return set_quotas(files, dirs); });
    bed.wait(60s);
    return bed.cost_of_work([&](FileSystem& files) { return write_files(files, dirs[0], 1); }, 15s);
  };
  expect_no_growth(cost_with(10, 4), cost_with(100, 8));
}

awaitable<Result<void>> take_snapshots(FileSystem& files, Ino dir, int count, std::string prefix = "") {
  for (int i = 0; i < count; ++i)
    CO_TRY_VOID(co_await take_snapshot(ring_client_of(files), dir, prefix + std::to_string(i)));
  co_return Result<void>();
}

awaitable<Result<void>> chmod_files(FileSystem& files, Ino dir, int count) {
  for (int i = 0; i < count; ++i) {
    CO_TRY(const auto file, co_await files.lookup(dir, std::to_string(i)));
    CO_TRY_VOID(co_await files.set_attributes(file.ino(), {.mode = 0600}));
  }
  co_return co_await files.sync_directory(dir);
}

TEST(Growth, TakingASnapshotAndTrimmingDoNotFollowTheSnapshots) {
  const auto costs_with = [](int snapshots) {
    GrowthBed bed(3, {.arc_bits = 3});
    const auto dirs = bed.make_volumes(2);
    bed.run([&](FileSystem& files) { return write_files(files, dirs[1], 20); });
    bed.run([&](FileSystem& files) { return take_snapshots(files, dirs[0], snapshots); });
    bed.wait(60s);
    const auto taking = bed.cost_of_work([&](FileSystem& files) { return take_snapshots(files, dirs[0], 1, "more"); });
    return std::pair(taking, bed.cost_of_work([&](FileSystem& files) { return chmod_files(files, dirs[1], 20); }, 30s));
  };
  const auto small = costs_with(10), large = costs_with(100);
  expect_no_growth(small.first, large.first);
  expect_no_growth(small.second, large.second);
}

TEST(Growth, TheLogsOfIdleArcsLeaveRoomForWhatANodeMisses) {
  // The logs of 64 arcs with 80 cuts each exceed this budget's 4,096 entries.
  GrowthBed bed(3, {.arc_bits = 6, .evict_after = 600s, .configure = [](std::size_t, NodeConfig& config) {
                      config.memory.total = 8U << 20;
                    }});
  const auto dir = bed.make_volumes(1).front();
  bed.run([&](FileSystem& files) { return take_snapshots(files, dir, 80); });
  const auto& pages = bed.ring().world().network().counters().request_kinds.at(wire::Request::kArcPage);
  const auto before = pages.messages;
  bed.ring().host(2).power_off();
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (std::uint32_t mode = 0; mode < 300; ++mode) {
      CO_TRY_VOID(co_await files.set_attributes(dir, {.mode = mode}));
      CO_TRY_VOID(co_await files.sync_directory(dir));
    }
    co_return Result<void>();
  });
  bed.ring().restart(2);
  EXPECT_EQ(bed.ring().settle(60s), "");
  EXPECT_EQ(pages.messages, before);
}

TEST(Growth, OldValuesBelowManySnapshotsArePinnedInSeveralEntries) {
  GrowthBed bed(3, {.arc_bits = 0, .sweep_every = 600s});
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    std::vector<Ino> dirs{kRootIno};
    while (dirs.size() < 30) {
      CO_TRY(const auto dir, co_await files.make(dirs.back(), "below", kNewDirectory, {}));
      dirs.push_back(dir.ino());
    }
    const auto name = [](int i) { return fmt::format("{:0255}", i); };
    for (int i = 0; i < 1000; ++i) CO_TRY_VOID(co_await make_file(files, dirs.back(), name(i), 1, 'x'));
    CO_TRY_VOID(co_await files.sync_directory(dirs.back()));
    for (const auto dir : dirs) CO_TRY_VOID(co_await take_snapshots(files, dir, 1));
    for (int i = 0; i < 1000; ++i) CO_TRY_VOID(co_await files.unlink(dirs.back(), name(i)));
    CO_TRY(const auto last, co_await take_snapshot(ring_client_of(files), kRootIno, "last"));
    co_await files.client().runtime().sleep(10s);
    wire::Query query;
    query.mutable_list_history()->set_source(wire::ListHistory::UNEXAMINED);
    query.mutable_list_history()->set_decided(last.cut() - 1);
    CO_TRY(const auto left, co_await files.client().query(0, std::move(query)));
    EXPECT_EQ(left.old_size(), 0);
    co_return Result<void>();
  });
}

TEST(Growth, SchedulesThatAreDueTogetherShareOneCut) {
  GrowthBed bed(3, {});
  const auto dirs = bed.make_volumes(100);
  const auto last_cut = [&] {
    std::uint64_t cut = 0;
    bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto settings, co_await read_settings(files.client()));
      cut = settings.last_cut();
      co_return Result<void>();
    });
    return cut;
  };
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto dir : dirs) {
      wire::Schedule schedule;
      schedule.set_dir(dir);
      schedule.set_every_seconds(20);
      schedule.set_keep(2);
      CO_TRY_VOID(co_await set_schedule(ring_client_of(files), schedule));
      co_await files.client().runtime().sleep(200ms);
    }
    co_return Result<void>();
  });
  bed.wait(25s);
  const auto before = last_cut();
  bed.wait(60s);
  EXPECT_EQ(last_cut() - before, 3);
}

TEST(Growth, RemovingASnapshotAndADiffDoNotFollowTheFiles) {
  const auto costs_with = [](int count) {
    GrowthBed bed(3, {.arc_bits = 3});
    const auto dirs = bed.make_volumes(2);
    wire::Snapshot empty;
    DiffOptions diff{.dir = dirs[0]};
    bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
      auto& client = ring_client_of(files);
      CO_TRY_VOID(co_await write_files(files, dirs[0], count));
      CO_TRY_VOID(co_await take_snapshot(client, dirs[0], "first"));
      CO_TRY(empty, co_await take_snapshot(client, dirs[1], "empty"));
      CO_TRY_VOID(co_await chmod_files(files, dirs[0], count));
      CO_TRY(const auto older, co_await take_snapshot(client, dirs[0], "older"));
      CO_TRY_VOID(co_await chmod_files(files, dirs[0], 2));
      CO_TRY(const auto newer, co_await take_snapshot(client, dirs[0], "newer"));
      diff.older = older.cut();
      diff.newer = newer.cut();
      co_return Result<void>();
    });
    bed.wait(60s);
    const auto comparing = bed.cost_of_work([&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto differences, co_await diff_trees(files.client(), diff));
      EXPECT_EQ(differences.size(), 2);
      co_return Result<void>();
    });
    return std::pair(
        comparing,
        bed.cost_of_work([&](FileSystem& files) { return remove_snapshot(ring_client_of(files), empty); }, 30s));
  };
  const auto small = costs_with(200), large = costs_with(2000);
  expect_no_growth(small.first, large.first);
  expect_no_growth(small.second, large.second);
}

/// The leader needs several requests' time for the deep path.
TEST(Growth, ADiffsRequestsDoNotFollowTheDepth) {
  const auto requests_with = [](int depth) {
    GrowthBed bed(3, {.arc_bits = 2});
    auto dir = bed.make_volumes(1).front();
    DiffOptions diff{.dir = dir};
    bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
      for (int level = 0; level < depth; ++level) {
        CO_TRY(const auto below, co_await files.make(dir, "d", kNewDirectory, {}));
        dir = below.ino();
      }
      CO_TRY_VOID(co_await files.sync_directory(dir));
      CO_TRY(const auto older, co_await take_snapshot(ring_client_of(files), diff.dir, "older"));
      CO_TRY_VOID(co_await write_files(files, dir, 1));
      CO_TRY_VOID(co_await files.sync_directory(dir));
      CO_TRY(const auto newer, co_await take_snapshot(ring_client_of(files), diff.dir, "newer"));
      diff.older = older.cut();
      diff.newer = newer.cut();
      co_return Result<void>();
    });
    bed.wait(60s);
    bed.ring().world().network().options().latency = [](const SimHost&, const SimHost&) { return 500us; };
    std::uint64_t requests = 0;
    bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
      const auto& calls = ring_client_of(files).counters().calls;
      const auto before = calls;
      CO_TRY(const auto differences, co_await diff_trees(files.client(), diff));
      requests = calls - before;
      EXPECT_EQ(std::ranges::count(differences, Difference::Kind::added, &Difference::kind), 1);
      co_return Result<void>();
    });
    return requests;
  };
  const auto shallow = requests_with(20);
  EXPECT_GT(shallow, 0);
  EXPECT_LE(requests_with(200), 2 * shallow);
}

void expect_diff_to_see_dirty_changes(Duration block_write) {
  GrowthBed bed(3, {.arc_bits = 3, .disk = {.latency = {.put_file = block_write}}});
  const auto dir = bed.make_volumes(1).front();
  DiffOptions diff{.dir = dir};
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto below, co_await files.make(dir, "below", kNewDirectory, {}));
    CO_TRY_VOID(co_await write_files(files, below.ino(), 20));
    CO_TRY(const auto older, co_await take_snapshot(ring_client_of(files), dir, "older"));
    diff.older = older.cut();
    co_return Result<void>();
  });
  bool has_written = false;
  GrowthBed::begin(bed.mounts().emplace_back(bed.ring()), [&](FileSystem& files) -> awaitable<Result<void>> {
    while (!has_written) co_await files.client().runtime().sleep(1ms);
    CO_TRY(const auto differences, co_await diff_trees(files.client(), diff));
    EXPECT_EQ(std::ranges::count(differences, Difference::Kind::removed, &Difference::kind), 20);
    co_return Result<void>();
  });
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto below, co_await files.lookup(dir, "below"));
    // The journal is written back in order, so the removals wait for this file's block.
    CO_TRY_VOID(co_await make_file(files, below.ino(), "large", 100'000, 'x'));
    for (int i = 0; i < 20; ++i) CO_TRY_VOID(co_await files.unlink(below.ino(), std::to_string(i)));
    has_written = true;
    co_return Result<void>();
  });
}

TEST(Growth, ADiffAgainstTodaySeesWhatAnotherMountHasNotWrittenBack) {
  expect_diff_to_see_dirty_changes(2ms);
  expect_diff_to_see_dirty_changes(1s);
}

TEST(Growth, EndedSessionsLeaveNothing) {
  const auto left_by = [](std::uint32_t sessions) {
    GrowthBed bed(3, {.arc_bits = 2, .sweep_every = 600s});
    const auto dirs = bed.make_volumes(8);
    for (std::uint32_t i = 0; i < sessions; ++i) {
      Visitor mount(bed.ring());
      GrowthBed::begin(mount, [&](FileSystem& files) -> awaitable<Result<void>> {
        for (const auto dir : dirs) CO_TRY_VOID(co_await files.set_attributes(dir, {.mode = 0700 + (i % 8)}));
        co_return Result<void>();
      });
      mount.wait();
      mount.unmount();
    }
    const auto cost = bed.cost_of_idling();
    std::size_t records = 0;
    bed.ring().disk(0).visible()->scan(keys::of_arc('a', 0), keys::end_of_arc('a', 3), [&](auto, auto) {
      ++records;
      return true;
    });
    return std::pair(cost, records);
  };
  const auto small = left_by(20), large = left_by(200);
  expect_no_growth(small.first, large.first);
  EXPECT_LE(large.second, small.second + 8);
}

}  // namespace
}  // namespace chordfs
