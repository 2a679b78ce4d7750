// These tests hold the budgets of mounts that share files: requests and log entries for each operation.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <numeric>

#include "fuse/fs/cache/kernel_cache.h"
#include "proto/base/at_once.h"
#include "proto/client/block_client.h"
#include "proto/wire/posix/lock_ranges.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

class SharingBudgets : public testing::Test {
 protected:
  struct Program {
    FileSystem& files;
    Handle handle = 0;
    std::size_t mount = 0, done = 0;
  };
  using Operation = std::function<awaitable<Result<void>>(Program&)>;
  struct Cost {
    std::vector<std::size_t> done;
    std::vector<double> requests;  ///< Of each mount, for one of its operations.
    double entries = 0;            ///< For one operation of any mount.
    Duration longest{};

    std::size_t total() const { return std::accumulate(done.begin(), done.end(), std::size_t{0}); }
  };

  void SetUp() override {
    found_calmly(ring, 3);
    Visitor maker(ring);
    run(maker, [this](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto made, co_await files.make(kRootIno, "shared", kNewDirectory, {}));
      dir = made.ino();
      CO_TRY(const auto created, co_await files.make(dir, "file", {.mode = 0644}, {}));
      file = created.ino();
      co_return Result<void>();
    });
    maker.unmount();
  }
  void TearDown() override {
    for (auto& mount : mounts) mount.unmount();
    EXPECT_TRUE(report_of(ring).violations.empty());
  }

  static void begin(Visitor& visitor, std::function<awaitable<Result<void>>(FileSystem&)> work) {
    visitor.begin([work = std::move(work)](FileSystem& files) -> awaitable<void> {
      const auto done = co_await work(files);
      EXPECT_TRUE(done) << done.error().text();
    });
  }
  static void run(Visitor& visitor, std::function<awaitable<Result<void>>(FileSystem&)> work) {
    begin(visitor, std::move(work));
    visitor.wait();
  }

  /// Each mount opens the file, as a program above a page cache does.
  void mount(std::size_t count) {
    while (mounts.size() < count) {
      run(mounts.emplace_back(ring), [this](FileSystem& files) -> awaitable<Result<void>> {
        files.when_pages_are_old([](Ino) {}, [](Ino) -> awaitable<void> { co_return; });
        CO_TRY(const auto opened, co_await files.open(file));
        handles.push_back(opened.handle);
        co_await files.client().runtime().sleep(kLeaseRound);
        co_return Result<void>();
      });
    }
  }

  /// All mounts repeat the operation for so long, with this pause.
  Cost cost_of(Duration time, Duration pause, const Operation& operation) {
    Cost cost{.done = std::vector<std::size_t>(mounts.size()), .requests = std::vector<double>(mounts.size())};
    const auto entries = ring.arcs().entries_committed();
    const auto until = ring.world().now() + time;
    for (std::size_t i = 0; i < mounts.size(); ++i)
      begin(mounts[i], [&, i](FileSystem& files) -> awaitable<Result<void>> {
        auto& runtime = files.client().runtime();
        const auto requests = runtime.counts().of("requests to arcs");
        Program program{files, handles[i], i};
        for (; ring.world().now() < until; ++program.done) {
          const auto begun = ring.world().now();
          CO_TRY_VOID(co_await operation(program));
          cost.longest = std::max(cost.longest, ring.world().now() - begun);
          co_await runtime.sleep(pause);
        }
        cost.done[i] = program.done;
        cost.requests[i] = per(runtime.counts().of("requests to arcs") - requests, program.done);
        co_return co_await files.flush(program.handle);
      });
    for (auto& one : mounts) one.wait();
    cost.entries = per(ring.arcs().entries_committed() - entries, cost.total());
    return cost;
  }
  static double per(std::uint64_t count, std::size_t operations) {
    return static_cast<double>(count) / static_cast<double>(operations);
  }

  static awaitable<Result<void>> append_line(Program& program) {
    return program.files.append(program.handle, 0, Bytes::take(std::string(kLineBytes, 'x')));
  }
  static awaitable<Result<bool>> lock(Program& program, wire::FileLock::Type type, bool waits = true) {
    wire::FileLock wanted;
    wanted.set_type(type);
    wanted.set_owner(program.handle);
    wanted.set_end(kLockEndMax);
    return program.files.lock(program.handle, wanted, waits ? std::make_shared<Interruption>() : nullptr);
  }
  std::uint64_t size() {
    std::uint64_t found = 0;
    run(mounts.front(), [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto attr, co_await files.get_attributes(file));
      found = attr.size();
      co_return Result<void>();
    });
    return found;
  }
  static void expect_fair(const Cost& cost) { EXPECT_GE(2 * std::ranges::min(cost.done), std::ranges::max(cost.done)); }

  static constexpr std::size_t kLineBytes = 100;

  RingWorld ring{{.seed = 2, .arc_bits = 3}};
  std::deque<Visitor> mounts;
  std::vector<Handle> handles;
  Ino dir = 0, file = 0;
};

TEST_F(SharingBudgets, AppendersTakeTurns) {
  std::size_t lines = 0, by_two = 0;
  for (const std::size_t count : {2U, 8U}) {
    mount(count);
    const auto cost = cost_of(6s, 30us, append_line);
    EXPECT_LE(cost.entries, 0.01) << count << " mounts";
    expect_fair(cost);
    EXPECT_EQ(size(), kLineBytes * (lines += cost.total()));
    EXPECT_GE(cost.total(), std::exchange(by_two, cost.total()) * 9 / 10);
  }
}

TEST_F(SharingBudgets, WritersOfRangesTakeTurnsWithoutStalls) {
  constexpr std::size_t kMounts = 8, kRangeBytes = 64U << 10;
  mount(kMounts);
  const auto bytes = Bytes::take(std::string(kRangeBytes, 'x'));
  const auto cost = cost_of(6s, 1ms, [&](Program& program) {
    return program.files.write(program.handle, (program.done * kMounts + program.mount) * kRangeBytes, bytes);
  });
  EXPECT_LE(cost.entries, 0.1);
  EXPECT_LT(cost.longest, 2 * kMounts * kWriterHoldMax);
  expect_fair(cost);
}

TEST_F(SharingBudgets, AReaderDoesNotWaitForEveryWriter) {
  mount(12);
  std::size_t last_writer = 0, turns = 0, most_turns = 0;
  cost_of(3s, 100us, [&](Program& program) -> awaitable<Result<void>> {
    if (program.mount != 0) {
      CO_TRY_VOID(co_await append_line(program));
      // The first writes of each mount are committed one by one.
      if (program.done > 2 && std::exchange(last_writer, program.mount) != program.mount) ++turns;
      co_return Result<void>();
    }
    const auto before = turns;
    CO_TRY_VOID(co_await program.files.get_attributes(file));
    most_turns = std::max(most_turns, turns - before);
    co_return Result<void>();
  });
  EXPECT_GT(turns, 2 * mounts.size());
  EXPECT_LE(most_turns, 2U);
}

TEST_F(SharingBudgets, AWriterThatClosesEndsItsTurn) {
  mount(8);
  const auto until = ring.world().now() + 1s;
  for (std::size_t i = 0; i < mounts.size(); ++i)
    begin(mounts[i], [&, i](FileSystem& files) -> awaitable<Result<void>> {
      for (Program program{files, handles[i]}; ring.world().now() < until;) {
        CO_TRY_VOID(co_await append_line(program));
        co_await files.client().runtime().sleep(30us);
      }
      CO_TRY_VOID(co_await files.close(handles[i], 0));
      co_await files.release(handles[i]);
      co_return Result<void>();
    });
  for (auto& one : mounts) one.wait();
  EXPECT_LT((ring.world().now() - until) / 1ms, kWriterHoldMax / 1ms);
}

TEST_F(SharingBudgets, WritersThatPauseCostOneEntryEach) {
  mount(2);
  EXPECT_LE(cost_of(10s, 20ms, append_line).entries, 1.1);
}

TEST_F(SharingBudgets, AFollowerIsNotStarved) {
  mount(2);
  std::uint64_t seen = 0;
  const auto cost = cost_of(2s, 30us, [&](Program& program) -> awaitable<Result<void>> {
    if (program.mount == 0) co_return co_await append_line(program);
    CO_TRY(const auto bytes, co_await program.files.read(program.handle, seen, 1U << 20));
    seen += bytes.size();
    co_await program.files.client().runtime().sleep(20ms);
    co_return Result<void>();
  });
  EXPECT_LE(cost.requests[1], 4);
  EXPECT_LT(cost.longest, 2 * kWriterHoldMax);
  EXPECT_GE(seen, cost.done[0] * kLineBytes * 9 / 10);
}

TEST_F(SharingBudgets, ALockedUpdateCostsTwoEntries) {
  mount(2);
  const auto cost = cost_of(5s, 100us, [](Program& program) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await lock(program, wire::FileLock::EXCLUSIVE));
    CO_TRY(const auto count, co_await program.files.read(program.handle, 0, kLineBytes));
    const auto next = count.empty() ? 1 : std::stoi(std::string(count.view())) + 1;
    CO_TRY_VOID(co_await program.files.write(program.handle, 0, Bytes::take(std::to_string(next))));
    CO_TRY_VOID(co_await lock(program, wire::FileLock::NONE));
    co_return Result<void>();
  });
  EXPECT_LE(cost.entries, 2.1);
  EXPECT_LE(std::ranges::max(cost.requests), 3.1);
  expect_fair(cost);
  run(mounts.front(), [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto contents, co_await contents_of(files, file));
    EXPECT_EQ(contents, std::to_string(cost.total()));
    co_return Result<void>();
  });
}

TEST_F(SharingBudgets, ALockHolderSeesTheSizeThatTheLastOneLeft) {
  mount(2);
  std::uint64_t written = 0;
  cost_of(2s, 100us, [&](Program& program) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await program.files.get_attributes(file));
    CO_TRY_VOID(co_await lock(program, wire::FileLock::EXCLUSIVE));
    CO_TRY(const auto attr, co_await program.files.get_attributes(file));
    EXPECT_EQ(attr.size(), written);
    CO_TRY_VOID(co_await program.files.write(program.handle, written++, Bytes::take("x")));
    CO_TRY_VOID(co_await lock(program, wire::FileLock::NONE));
    co_return Result<void>();
  });
  EXPECT_EQ(size(), written);
}

TEST_F(SharingBudgets, AWriteUnderALockIsSeenBesideAnUnlockedWriterOfTheSameMount) {
  mount(3);
  int written = 0;
  const auto write_unlocked = [](Program program, Duration after) -> awaitable<Result<void>> {
    co_await program.files.client().runtime().sleep(after);
    co_return co_await program.files.write(program.handle, kLineBytes, Bytes::take("x"));
  };
  const auto write_locked = [&](Program& program) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await lock(program, wire::FileLock::EXCLUSIVE));
    CO_TRY_VOID(co_await program.files.write(program.handle, 0, Bytes::take(fmt::format("{:9}", written + 1))));
    ++written;
    co_await program.files.client().runtime().sleep(10ms);
    CO_TRY_VOID(co_await lock(program, wire::FileLock::NONE));
    co_return Result<void>();
  };
  cost_of(20s, 3ms, [&](Program& program) -> awaitable<Result<void>> {
    auto& runtime = program.files.client().runtime();
    if (program.mount != 0) {
      co_await runtime.sleep(runtime.jitter(30ms));
      co_return co_await at_once(runtime, 2, 2, [&](std::size_t task) {
        return task == 0 ? write_locked(program) : write_unlocked(program, Duration(runtime.below(2'000'000)));
      });
    }
    const auto acknowledged = written;
    CO_TRY(const auto seen, co_await program.files.read(program.handle, 0, 9));
    if (acknowledged > 0) EXPECT_GE(std::stoi(std::string(seen.view())), acknowledged);
    co_return Result<void>();
  });
  EXPECT_GT(written, 100);
}

TEST_F(SharingBudgets, SharedLocksCostNoEntriesAndStillExcludeAWriter) {
  mount(4);
  int readers = 0;
  bool is_written = false;
  const auto read = [&](Program& program) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await lock(program, wire::FileLock::SHARED));
    EXPECT_FALSE(is_written);
    ++readers;
    co_await program.files.client().runtime().sleep(500us);
    --readers;
    CO_TRY_VOID(co_await lock(program, wire::FileLock::NONE));
    co_return Result<void>();
  };
  EXPECT_LE(cost_of(3s, 100us, read).entries, 0.01);
  const auto cost = cost_of(5s, 100us, [&](Program& program) -> awaitable<Result<void>> {
    if (program.mount != 0) co_return co_await read(program);
    CO_TRY_VOID(co_await lock(program, wire::FileLock::EXCLUSIVE));
    EXPECT_EQ(readers, 0);
    is_written = true;
    co_await program.files.client().runtime().sleep(5ms);
    is_written = false;
    CO_TRY_VOID(co_await lock(program, wire::FileLock::NONE));
    co_await program.files.client().runtime().sleep(1200ms);
    co_return Result<void>();
  });
  EXPECT_GE(cost.done[0], 4U);
}

TEST_F(SharingBudgets, ALockIsNotRefusedBecauseOfAClosedFile) {
  mount(2);
  const auto try_lock = [this](std::size_t mount) {
    auto code = Errc::ok;
    run(mounts[mount], [&](FileSystem& files) -> awaitable<Result<void>> {
      wire::FileLock wanted;
      wanted.set_kind(wire::FileLock::FLOCK);
      wanted.set_type(wire::FileLock::EXCLUSIVE);
      wanted.set_owner(handles[mount]);
      wanted.set_end(kLockEndMax);
      code = (co_await files.lock(handles[mount], wanted, nullptr)).code();
      if (code == Errc::would_block) code = (co_await files.lock_after_releases(handles[mount], wanted)).code();
      co_return Result<void>();
    });
    return code;
  };
  ASSERT_EQ(try_lock(0), Errc::ok);
  ASSERT_EQ(try_lock(1), Errc::would_block);
  ring.world().run_for(2 * kLeaseIdle);
  const auto entries = ring.arcs().entries_committed();
  EXPECT_EQ(try_lock(1), Errc::would_block);
  EXPECT_LE(ring.arcs().entries_committed() - entries, 2U);

  ArcNumber arc = 0;
  run(mounts[1], [&](FileSystem& files) -> awaitable<Result<void>> {
    arc = files.client().arc_of_ino(file);
    co_return Result<void>();
  });
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node)
    if (ring.node(node)->arcs()->leads(arc)) ring.host(node).power_off();
  ring.world().run_for(10s);

  // The holder's program has closed the file, and its mount is slow to read the kernel's request.
  run(mounts[0], [this](FileSystem& files) -> awaitable<Result<void>> {
    files.before_confirming_releases([this, &files]() -> awaitable<void> {
      co_await files.client().runtime().sleep(300ms);
      co_await files.release(handles[0]);
    });
    co_return Result<void>();
  });
  EXPECT_EQ(try_lock(1), Errc::ok);
}

TEST_F(SharingBudgets, ACreateInASharedDirectoryCostsThreeRequests) {
  mount(2);
  const auto cost = cost_of(3s, 100us, [this](Program& program) -> awaitable<Result<void>> {
    const auto name = fmt::format("{}-{}", program.mount, program.done);
    CO_TRY_VOID(co_await program.files.lookup(kRootIno, "shared"));
    EXPECT_EQ((co_await program.files.lookup(dir, name)).code(), Errc::not_found);
    CO_TRY_VOID(co_await program.files.make(dir, name, {.mode = 0644}, {}));
    co_return Result<void>();
  });
  EXPECT_LE(cost.entries, 1.05);
  EXPECT_LE(std::ranges::max(cost.requests), 3.05);
}

TEST_F(SharingBudgets, ASyncedOverwriteOf64KiBStoresNoBlockOfItsOwn) {
  constexpr std::size_t kBytes = 64U << 10, kPlaces = 64;
  mount(1);
  const auto bytes = Bytes::take(std::string(kBytes, 'x'));
  const auto write = [&](Program& program) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await program.files.write(program.handle, program.done % kPlaces * kBytes, bytes));
    co_return co_await program.files.sync(program.handle, file);
  };
  cost_of(2s, 100us, write);
  EXPECT_LE(cost_of(1s, 100us, write).requests[0], 1.6);
}

TEST_F(SharingBudgets, AReaderKeepsItsCachesAcrossLocks) {
  constexpr std::size_t kBytes = 1U << 20, kPage = 4096;
  mount(2);
  run(mounts.front(), [this](FileSystem& files) -> awaitable<Result<void>> {
    std::string pages;
    for (std::size_t page = 0; page < kBytes / kPage; ++page) pages.append(kPage, static_cast<char>(page));
    CO_TRY_VOID(co_await files.write(handles.front(), 0, Bytes::take(std::move(pages))));
    CO_TRY_VOID(co_await files.flush(handles.front()));
    Program holder{files, handles.front()};
    CO_TRY_VOID(co_await lock(holder, wire::FileLock::SHARED));
    co_return Result<void>();
  });
  int drops = 0;
  run(mounts.back(), [&](FileSystem& files) -> awaitable<Result<void>> {
    co_await files.release(handles.back());
    files.when_pages_are_old([](Ino) {}, [&drops](Ino) -> awaitable<void> { co_return void(++drops); });
    CO_TRY(const auto opened, co_await files.open(file, 0, Access::read_only));
    Program reader{files, opened.handle};
    for (int round = 0; round < 3; ++round) {
      CO_TRY_VOID(co_await lock(reader, wire::FileLock::SHARED));
      for (const std::size_t page : {200U, 7U, 90U}) {
        CO_TRY(const auto bytes, co_await files.read(opened.handle, page * kPage, kPage, Destination::program));
        EXPECT_EQ(bytes.view(), std::string(kPage, static_cast<char>(page)));
      }
      CO_TRY_VOID(co_await lock(reader, wire::FileLock::NONE));
    }
    EXPECT_EQ(files.client().runtime().counts().of(kBlocksAskedFor), 3U);
    files.when_pages_are_old([](Ino) {}, [](Ino) -> awaitable<void> { co_return; });
    co_return Result<void>();
  });
  EXPECT_EQ(drops, 0);
}

TEST_F(SharingBudgets, AListingOf25000NamesTakesEightRequests) {
  static constexpr std::size_t kNames = 25'000;
  Visitor maker(ring);
  run(maker, [this](FileSystem& files) -> awaitable<Result<void>> {
    for (std::size_t i = 1; i < kNames; ++i)
      CO_TRY_VOID(co_await files.make(dir, std::to_string(i), {.mode = 0644}, {}));
    co_return co_await files.sync_directory(dir);
  });
  maker.unmount();
  ring.world().run_for(5s);
  mount(1);
  run(mounts.front(), [this](FileSystem& files) -> awaitable<Result<void>> {
    // A mount keeps a page that it fetches ahead only if it has a lease from that arc.
    wire::Query usage;
    usage.mutable_arc_usage();
    for (ArcNumber arc = 0; arc < ring.map().count(); ++arc) CO_TRY_VOID(co_await files.client().look(arc, usage));
    co_await files.client().runtime().sleep(kLeaseRound);
    auto& counts = files.client().runtime().counts();
    const auto before = counts.of("requests to arcs");
    // The kernel's first call asks for attributes.
    CO_TRY(auto page, co_await files.read_directory(dir, 0, 200, true));
    auto names = page.size();
    for (; !page.empty() && !page.back().last; names += page.size()) {
      CO_TRY(page, co_await files.read_directory(dir, page.back().cookie, SIZE_MAX, false));
    }
    EXPECT_EQ(names, kNames);
    EXPECT_LE(counts.of("requests to arcs") - before, 8U);
    co_return Result<void>();
  });
}

TEST_F(SharingBudgets, ARenameBetweenDirectoriesDoesNotWaitForTheKernel) {
  mount(1);
  run(mounts.front(), [this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto to, co_await files.make(dir, "to", kNewDirectory, {}));
    CO_TRY_VOID(co_await files.get_attributes(to.ino()));
    co_await files.client().runtime().sleep(kLeaseRound);
    CO_TRY(const auto found, co_await files.lookup(dir, "file"));
    EXPECT_EQ(files.entry_timeout(found, dir, "file"), fs::kEntryTimeout);
    const auto begun = ring.world().now();
    CO_TRY_VOID(co_await files.rename(dir, "file", to.ino(), "file", Rename::plain));
    EXPECT_LT(ring.world().now() - begun, fs::kEntryLifetimeMax * 2 / 3);
    co_return Result<void>();
  });
}

}  // namespace
}  // namespace chordfs
