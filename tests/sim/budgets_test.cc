// These tests hold the budgets for work in trees that an earlier mount has made: how many calls wait for a node, and
// how many log entries they cost. Time is virtual, so a call has waited if the clock has moved.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "fuse/fs/core/delegation/delegations.h"
#include "proto/base/at_once.h"
#include "proto/client/block_client.h"
#include "proto/wire/posix/inode_flags.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

constexpr int kDirectories = 10, kFilesEach = 100, kFiles = kDirectories * kFilesEach;

std::string name_of(int file, std::string_view suffix = ".c") {
  return fmt::format("file{}{}", file, suffix);
}

class Budgets : public testing::Test {
 protected:
  using Each = std::function<awaitable<Result<void>>(FileSystem&, Ino dir, int file)>;
  struct Cost {
    std::uint64_t waits = 0, entries = 0;
  };

  void SetUp() override {
    found_calmly(ring, 3);
    remount();
    run([this](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto made, co_await files.make(kRootIno, "top", kNewDirectory, {}));
      top = made.ino();
      for (int i = 0; i < kDirectories; ++i) {
        CO_TRY(const auto dir, co_await files.make(top, std::to_string(i), kNewDirectory, {}));
        dirs.push_back(dir.ino());
        for (int file = 0; file < kFilesEach; ++file) {
          const auto bytes = file % 10 == 0 ? 30'000 : 100 * file;
          CO_TRY_VOID(co_await save(files, dir.ino(), name_of(file), bytes));
        }
      }
      co_return Result<void>();
    });
    remount();
  }
  void TearDown() override {
    mount.value().unmount();
    EXPECT_TRUE(report_of(ring).violations.empty());
  }

  void remount() {
    if (mount) mount->unmount();
    mount.emplace(ring, 1.0, "host:/mnt");
    ring.world().run_for(5s);
  }
  static void run(Visitor& visitor, const std::function<awaitable<Result<void>>(FileSystem&)>& work) {
    visitor.run([&](FileSystem& files) -> awaitable<void> {
      const auto done = co_await work(files);
      EXPECT_TRUE(done) << done.error().text();
    });
  }
  void run(const std::function<awaitable<Result<void>>(FileSystem&)>& work) { run(mount.value(), work); }

  template <class T>
  awaitable<T> counted(awaitable<T> call) {
    const auto before = ring.world().now();
    auto result = co_await std::move(call);
    waits += ring.world().now() > before ? 1 : 0;
    co_return result;
  }
  awaitable<Result<void>> save(FileSystem& files, Ino dir, std::string name, int bytes) {
    CO_TRY(const auto opened, co_await counted(files.create(dir, std::move(name), {.mode = 0644}, {})));
    co_return co_await counted(
        write_and_close(files, opened.handle, std::string(static_cast<std::size_t>(bytes), 'x')));
  }
  awaitable<Result<void>> chmod(FileSystem& files, Ino dir, int file, std::uint32_t mode) {
    CO_TRY(const auto attr, co_await counted(files.lookup(dir, name_of(file))));
    CO_TRY_VOID(co_await counted(files.set_attributes(attr.ino(), {.mode = mode})));
    co_return Result<void>();
  }

  /// The first answer of an arc comes without a lease, and is not cached. The kernel's path walk gets that answer.
  awaitable<Result<void>> get_lease(FileSystem& files) const {
    CO_TRY_VOID(co_await files.get_attributes(top));
    co_await files.client().runtime().sleep(100ms);
    co_return Result<void>();
  }

  /// A program takes 200 µs for each file.
  Cost cost_of(const Each& each) {
    waits = 0;
    const auto entries = ring.arcs().entries_committed();
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      for (const auto dir : dirs)
        for (int file = 0; file < kFilesEach; ++file) {
          CO_TRY_VOID(co_await each(files, dir, file));
          co_await files.client().runtime().sleep(200us);
        }
      co_return co_await files.sync_directory(top);
    });
    return {waits, ring.arcs().entries_committed() - entries};
  }
  Cost cost_of_chmod(std::uint32_t mode) {
    return cost_of([this, mode](FileSystem& files, Ino dir, int file) { return chmod(files, dir, file, mode); });
  }
  static void expect_within_budget(Cost cost) {
    EXPECT_LE(cost.waits, kFiles / 10);
    EXPECT_LE(cost.entries, kFiles / 10);
  }
  wire::Attr attr_of(Ino ino) {
    wire::Attr found;
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      wire::Query query;
      query.mutable_get_inode()->set_ino(ino);
      CO_TRY(const auto answer, co_await files.client().query(files.client().arc_of_ino(ino), std::move(query)));
      found = answer.inode().attr();
      co_return Result<void>();
    });
    return found;
  }

  RingWorld ring{{.seed = 2, .arc_bits = 6}};
  std::optional<Visitor> mount;
  Ino top = 0;
  std::vector<Ino> dirs;
  std::uint64_t waits = 0;
};

TEST_F(Budgets, Rsync) {
  expect_within_budget(cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await counted(files.lookup(dir, name_of(file))));
    CO_TRY_VOID(co_await save(files, dir, ".new", 3'000));
    CO_TRY(const auto attr, co_await counted(files.lookup(dir, ".new")));
    CO_TRY_VOID(co_await counted(files.set_attributes(attr.ino(), {.mode = 0600, .mtime = 1})));
    co_return co_await counted(files.rename(dir, ".new", dir, name_of(file), Rename::plain));
  }));
}

TEST_F(Budgets, Chmod) {
  expect_within_budget(cost_of_chmod(0600));
}

TEST_F(Budgets, AWalkGetsSubdirectoriesAhead) {
  constexpr int kBelow = 10;
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto dir : dirs)
      for (int i = 0; i < kBelow; ++i) CO_TRY_VOID(co_await files.make(dir, name_of(i, ".d"), kNewDirectory, {}));
    co_return Result<void>();
  });
  remount();
  waits = 0;
  std::function<awaitable<Result<void>>(FileSystem&, Ino)> walk = [&](FileSystem& files,
                                                                      Ino dir) -> awaitable<Result<void>> {
    CO_TRY(const auto entries, co_await counted(files.read_directory(dir, 0, kFilesEach + kBelow, true)));
    for (const auto& entry : entries) {
      CO_TRY_VOID(co_await counted(files.set_attributes(entry.ino, {.mode = 0700})));
      if (entry.type == wire::FILE_DIRECTORY) CO_TRY_VOID(co_await walk(files, entry.ino));
      co_await files.client().runtime().sleep(200us);
    }
    co_return Result<void>();
  };
  run([this](FileSystem& files) { return get_lease(files); });
  run([&](FileSystem& files) { return walk(files, top); });
  EXPECT_LE(waits, 6U) << "a few at the start; later grants come while the program works";
}

TEST_F(Budgets, AGrantLeavesTheNamesInItsParentCached) {
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await get_lease(files));
    CO_TRY_VOID(co_await files.read_directory(top, 0, kDirectories + 1, true));
    waits = 0;
    for (int i = 0; i < kDirectories; ++i) {
      for (int file = 0; file < 10; ++file)
        CO_TRY_VOID(co_await files.make(dirs[i], name_of(file, ".d"), kNewDirectory, {}));
      CO_TRY(const auto found, co_await counted(files.lookup(top, std::to_string(i))));
      EXPECT_EQ(found.ino(), dirs[i]);
      EXPECT_EQ(found.nlink(), 12U);
    }
    co_return Result<void>();
  });
  EXPECT_EQ(waits, 0U);
}

TEST_F(Budgets, Overwrite) {
  expect_within_budget(cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY(const auto attr, co_await counted(files.lookup(dir, name_of(file))));
    CO_TRY(const auto opened, co_await counted(files.open(attr.ino())));
    CO_TRY_VOID(co_await counted(files.set_attributes(attr.ino(), {.size = 0, .goes_on = true})));
    co_return co_await counted(write_and_close(files, opened.handle, "short"));
  }));
}

TEST_F(Budgets, SmallFilesOfADelegatedDirectoryAreReadAndPatchedLocally) {
  constexpr int kBytes = 3'000;
  cost_of([this](FileSystem& files, Ino dir, int file) { return save(files, dir, name_of(file, ".h"), kBytes); });
  remount();
  cost_of_chmod(0600);
  const auto patched = "new" + std::string(kBytes - 3, 'x');
  const auto check = [&](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY(const auto attr, co_await counted(files.lookup(dir, name_of(file, ".h"))));
    CO_TRY(const auto contents, co_await counted(contents_of(files, attr.ino())));
    EXPECT_EQ(contents, patched);
    co_return Result<void>();
  };
  expect_within_budget(cost_of([&](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY(const auto attr, co_await counted(files.lookup(dir, name_of(file, ".h"))));
    CO_TRY(const auto opened, co_await counted(files.open(attr.ino())));
    CO_TRY_VOID(co_await counted(write_and_close(files, opened.handle, "new")));
    co_return co_await check(files, dir, file);
  }));
  remount();
  cost_of(check);
}

TEST_F(Budgets, MkdirAndRmdir) {
  expect_within_budget(cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await counted(files.make(dir, name_of(file, ".d"), kNewDirectory, {})));
    co_return Result<void>();
  }));
  remount();
  expect_within_budget(cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await counted(files.lookup(dir, name_of(file, ".d"))));
    co_return co_await counted(files.remove_directory(dir, name_of(file, ".d")));
  }));
}

TEST_F(Budgets, Unlink) {
  expect_within_budget(cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await counted(files.lookup(dir, name_of(file))));
    co_return co_await counted(files.unlink(dir, name_of(file)));
  }));
}

TEST_F(Budgets, CloseDoesNotWaitForASmallBlock) {
  const auto blocks = ring.blocks().acknowledged();
  const auto cost = cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    co_await files.client().runtime().sleep(1ms);
    co_return co_await save(files, dir, name_of(file, ".o"), 30'000);
  });
  EXPECT_LE(cost.waits, kFiles / 10);
  EXPECT_EQ(ring.blocks().acknowledged() - blocks, kFiles);
}

TEST_F(Budgets, Grep) {
  std::vector<DirectoryEntry> listed;
  const auto cost = cost_of([&](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    if (file == 0) {
      CO_TRY_VOID(co_await counted(files.get_attributes(dir)));
      for (listed.clear(); listed.size() < kFilesEach;) {
        const auto cookie = listed.empty() ? 0 : listed.back().cookie;
        CO_TRY(const auto page, co_await counted(files.read_directory(dir, cookie, 25, true)));
        listed.insert(listed.end(), page.begin(), page.end());
      }
    }
    CO_TRY_VOID(co_await counted(contents_of(files, listed.at(static_cast<std::size_t>(file)).ino)));
    co_return Result<void>();
  });
  EXPECT_LE(cost.waits, kFiles * 15 / 100);
}

TEST_F(Budgets, EachProcessChecksumsAStreamOnceAndFetchesEachBlockOnce) {
  constexpr std::uint64_t kMiB = 1U << 20, kBlocks = 16, kBytes = kBlocks * kMiB;
  // The simulated network checksums each message for its trace.
  const auto checksummed = [&traffic = ring.world().network().counters()] {
    return static_cast<double>(bytes_checksummed()) -
           static_cast<double>(traffic.requests.bytes + traffic.replies.bytes);
  };
  const auto passes_since = [&](double before) { return (checksummed() - before) / kBytes; };
  auto before = checksummed();
  run([this](FileSystem& files) { return save(files, top, "stream", kBytes); });
  remount();
  EXPECT_NEAR(passes_since(before), 4, 0.2) << "the mount and three nodes";

  before = checksummed();
  run([&](FileSystem& files) -> awaitable<Result<void>> {
    auto& counts = files.client().runtime().counts();
    const auto fetches = counts.of(kBlocksAskedFor);
    CO_TRY(const auto attr, co_await files.lookup(top, "stream"));
    CO_TRY(const auto opened, co_await files.open(attr.ino()));
    for (std::uint64_t at = 0; at < kBytes; at += kMiB / 4)
      CO_TRY_VOID(co_await files.read(opened.handle, at, kMiB / 4));
    EXPECT_EQ(counts.of(kBlocksAskedFor) - fetches, kBlocks);
    co_return Result<void>();
  });
  EXPECT_NEAR(passes_since(before), 2, 0.1) << "the mount and one node";
}

TEST_F(Budgets, AMountWaitsOnlyOnceForAFrozenHolder) {
  const auto put_blocks = [this](std::size_t count) {
    run([&](FileSystem& files) {
      auto& client = files.client();
      return at_once(client.runtime(), count, count, [this, &client](std::size_t) {
        return client.put_block(client.new_block(top), Bytes::copy("contents"));
      });
    });
  };
  // These bring the placement tables of all arcs.
  for (int i = 0; i < 20; ++i) put_blocks(32);
  ring.host(0).pause();
  const auto began = ring.world().now();
  put_blocks(32);
  EXPECT_LT(ring.world().now() - began, 2s) << "one wait for the ping, and that of the next holder for a straggler";
  ring.host(0).resume();
}

TEST_F(Budgets, AForeignListingCostsThreeWaitsForEachDirectory) {
  const auto alone = cost_of_chmod(0600);
  Visitor other(ring);
  run(other, [this](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto dir : dirs) CO_TRY_VOID(co_await files.read_directory(dir, 0, kFilesEach, true));
    co_return Result<void>();
  });
  EXPECT_LE(cost_of_chmod(0640).waits, alone.waits + 3 * dirs.size());
}

TEST_F(Budgets, ARenameIntoAnotherArcCostsThreeWaitsAndLeavesOtherDirectoriesAlone) {
  cost_of_chmod(0600);
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    EXPECT_NE(files.client().arc_of_ino(dirs[0]), 0);
    CO_TRY_VOID(co_await save(files, dirs[0], "moved", 1));
    co_return co_await files.rename(dirs[0], "moved", kRootIno, "moved", Rename::plain);
  });
  EXPECT_NE(attr_of(dirs[1]).writer(), 0);
  EXPECT_LE(cost_of_chmod(0640).waits, 3);
}

TEST_F(Budgets, RmdirDoesNotWaitForTheKernelAfterTheParentHasLostItsDelegation) {
  cost_of_chmod(0600);
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.make(dirs.back(), "empty", kNewDirectory, {}));
    CO_TRY(const auto before, co_await files.lookup(dirs.back(), "empty"));
    EXPECT_GT(files.entry_timeout(before, dirs.back(), "empty"), Duration());
    CO_TRY_VOID(co_await files.rename(dirs.back(), name_of(0), kRootIno, "moved", Rename::plain));
    CO_TRY(const auto after, co_await files.lookup(dirs.back(), "empty"));
    EXPECT_EQ(files.entry_timeout(after, dirs.back(), "empty"), Duration());
    co_return co_await files.remove_directory(dirs.back(), "empty");
  });
}

TEST_F(Budgets, ASharedDirectoryIsNotDelegated) {
  Visitor other(ring);
  run(other, [this](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto dir : dirs) CO_TRY_VOID(co_await save(files, dir, "theirs", 1));
    co_return Result<void>();
  });
  other.unmount();
  const auto cost = cost_of([this](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await counted(files.make(dir, name_of(file, ".o"), {}, {})));
    co_return Result<void>();
  });
  EXPECT_EQ(cost.waits, kFiles);
  EXPECT_LE(cost.entries, kFiles + kFiles / 20) << "one entry for each create, and those of the background jobs";
  for (const auto dir : dirs) EXPECT_EQ(attr_of(dir).writer(), 0);
}

TEST_F(Budgets, ASynchronousChangeCostsFourMessagesAndThreeSyncs) {
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto dir : dirs) CO_TRY_VOID(co_await files.set_attributes(dir, {.flags = kFlagDirSync}));
    co_return Result<void>();
  });
  const auto messages = [this] { return static_cast<double>(ring.world().network().counters().requests.messages); };
  const auto syncs = [this] {
    return static_cast<double>(ring.disk(0).syncs() + ring.disk(1).syncs() + ring.disk(2).syncs());
  };
  const auto messages_before = messages();
  const auto syncs_before = syncs();
  const auto began = ring.world().now();
  cost_of([](FileSystem& files, Ino dir, int file) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.make(dir, name_of(file, ".o"), {}, {}));
    co_return Result<void>();
  });
  EXPECT_LE((syncs() - syncs_before) / kFiles, 3.2);
  const auto messages_after = messages();
  ring.world().run_for(ring.world().now() - began);
  const auto at_rest = messages() - messages_after;
  EXPECT_LE((messages_after - messages_before - at_rest) / kFiles, 1 + 4.2)
      << "the mount's request, and four among the nodes";
}

TEST_F(Budgets, TheFlagDirSyncKeepsADirectoryAndNewOnesBelowItSynchronous) {
  cost_of_chmod(0600);
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.set_attributes(dirs[0], {.flags = kFlagDirSync}));
    CO_TRY(const auto below, co_await files.make(dirs[0], "below", kNewDirectory, {}));
    EXPECT_EQ(below.flags(), kFlagDirSync);
    waits = 0;
    for (const auto dir : {dirs[0], below.ino()})
      for (int file = 0; file < kFilesEach; ++file) {
        CO_TRY(const auto made, co_await counted(files.make(dir, name_of(file, ".o"), {}, {})));
        EXPECT_EQ(made.flags(), 0);
      }
    co_return Result<void>();
  });
  EXPECT_EQ(waits, 2 * kFilesEach);
}

TEST_F(Budgets, NamesOfLocksAreWrittenThroughUnderTheDelegation) {
  cost_of_chmod(0600);
  const auto delegation = attr_of(dirs[0]).written_as();
  ASSERT_NE(delegation, 0);
  waits = 0;
  run([this](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto* name : {"index.lock", "LCK.lck", "daemon.pid", "lock"})
      CO_TRY_VOID(co_await counted(files.make(dirs[0], name, {}, {})));
    CO_TRY(const auto attr, co_await files.lookup(dirs[0], name_of(1)));
    CO_TRY_VOID(co_await counted(files.link(attr.ino(), dirs[0], "second")));
    co_return co_await counted(files.rename(dirs[0], name_of(2), dirs[0], "third", Rename::no_replace));
  });
  EXPECT_EQ(waits, 6);
  EXPECT_EQ(attr_of(dirs[0]).written_as(), delegation);
}

TEST_F(Budgets, IdleDelegationsAreReturned) {
  cost_of_chmod(0600);
  EXPECT_NE(attr_of(dirs.back()).writer(), 0);
  ring.world().run_for(fs::kReturnAfter + 2s);
  for (const auto dir : dirs) EXPECT_EQ(attr_of(dir).writer(), 0);
}

TEST_F(Budgets, ALargeNewTreeSpreadsOverTheArcs) {
  std::set<ArcNumber> arcs;
  run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (int i = 0; i < 1000; ++i) {
      CO_TRY(const auto dir, co_await files.make(dirs[0], fmt::format("new{}", i), kNewDirectory, {}));
      arcs.insert(files.client().arc_of_ino(dir.ino()));
      for (int file = 0; file < kFilesEach; ++file) CO_TRY_VOID(co_await files.make(dir.ino(), name_of(file), {}, {}));
    }
    co_return Result<void>();
  });
  EXPECT_GE(arcs.size(), 16);
}

TEST_F(Budgets, ALargeTreeOfDirectoriesAloneSpreadsToo) {
  std::set<ArcNumber> arcs;
  run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (int i = 0; i < kFilesEach; ++i) {
      CO_TRY(const auto dir, co_await files.make(dirs[0], name_of(i, ".d"), kNewDirectory, {}));
      for (int below = 0; below < kFilesEach; ++below) {
        CO_TRY(const auto made, co_await files.make(dir.ino(), name_of(below), kNewDirectory, {}));
        arcs.insert(files.client().arc_of_ino(made.ino()));
      }
    }
    co_return Result<void>();
  });
  EXPECT_GE(arcs.size(), 4);
}

TEST_F(Budgets, EmptyDirectoriesInOneParentKeepItsDelegation) {
  constexpr int kNewDirectories = 6000;
  waits = 0;
  run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (int i = 0; i < kNewDirectories; ++i) {
      CO_TRY_VOID(co_await counted(files.make(dirs[0], name_of(i, ".d"), kNewDirectory, {})));
      // A program that takes no time at all would outrun the arc, and wait for the journal's rate limit.
      co_await files.client().runtime().sleep(20us);
    }
    co_return Result<void>();
  });
  EXPECT_LE(waits, 3) << "only the first calls wait, for the delegation";
}

TEST_F(Budgets, OneSlowDiskDoesNotSlowEveryWrite) {
  constexpr Duration kSlow = 400ms;
  constexpr int kSaves = 100;
  ring.disk(1).options().latency.sync = ring.disk(1).options().latency.put_file = kSlow;
  int saved = 0, slow = 0;
  const auto save_some = [&](FileSystem& files) -> awaitable<Result<void>> {
    slow = 0;
    for (int i = 0; i < kSaves; ++i) {
      const auto began = ring.world().now();
      const auto dir = dirs[static_cast<std::size_t>(i % kDirectories)];
      CO_TRY_VOID(co_await save(files, dir, name_of(saved++, ".new"), 100'000));
      CO_TRY_VOID(co_await files.sync_directory(dir));
      slow += ring.world().now() - began > kSlow / 4 ? 1 : 0;
      co_await files.client().runtime().sleep(200ms);
    }
    co_return Result<void>();
  };
  run(save_some);
  EXPECT_LE(slow, kSaves / 10) << "a block is acknowledged at its quorum, also before the ring has noticed the disk";
  run(save_some);
  EXPECT_LE(slow, kSaves / 10);
  ring.disk(1).options().latency = {};
}

}  // namespace
}  // namespace chordfs
