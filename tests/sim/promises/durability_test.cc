// What survives the death of the mount's machine, and a power cut of all nodes.
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

void cut_all_power(Bed& bed) {
  bed.far.die();
  for (auto* node : bed.ring.members()) node->power_off();
  bed.wait(1s);
  for (RingWorld::Index node = 0; node < bed.ring.node_count(); ++node) bed.ring.restart(node);
}

enum class Flush { fsync, fsync_directory, sync_mount, unlock, downgrade };

void expect_flushes_everything(Flush how, RingWorldOptions options) {
  SCOPED_TRACE(static_cast<int>(how));
  Bed bed(std::move(options));
  std::vector<Ino> dirs;
  for (const auto* name : {"a", "b", "c", "d"}) {
    dirs.push_back(Bed::make(bed.far, kRootIno, name, kNewDirectory));
    Bed::make(bed.far, dirs.back(), "first");
  }
  const auto handle = bed.open_for_caching(bed.file);
  ASSERT_EQ(Bed::lock(bed.far, handle), Errc::ok);
  for (const auto dir : dirs) Bed::make(bed.far, dir, "earlier");
  Bed::run(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
    if (how == Flush::fsync) co_return co_await files.sync(handle, bed.file);
    if (how == Flush::fsync_directory) co_return co_await files.sync_directory(bed.dir);
    if (how == Flush::sync_mount) co_return co_await files.sync_all();
    const auto type = how == Flush::unlock ? wire::FileLock::NONE : wire::FileLock::SHARED;
    CO_TRY_VOID(co_await files.lock(handle, Bed::byte_lock(0, type), nullptr));
    co_return Result<void>();
  });
  cut_all_power(bed);
  for (const auto dir : dirs) EXPECT_TRUE(Bed::lookup(bed.near, dir, "earlier"));
}

TEST(Durability, EachFlushCoversEarlierChangesInOtherArcs) {
  for (const auto how : {Flush::fsync, Flush::fsync_directory, Flush::sync_mount, Flush::unlock, Flush::downgrade})
    expect_flushes_everything(how, {.arc_bits = 2});
}

TEST(Durability, ARelaxedRingSyncsAllArcsBeforeFsyncReturns) {
  for (const auto how : {Flush::fsync, Flush::fsync_directory, Flush::sync_mount})
    // A node syncs all its arcs together, so with one replica each arc needs a sync of its own.
    for (const auto replicas : {3, 1})
      for (const auto seed : {1U, 2U, 3U})
        expect_flushes_everything(how, {.seed = seed, .arc_bits = 2, .replicas = replicas, .relaxed = true});
}

// A power cut keeps a random part of what was not synced, so one seed would prove little.
TEST(Durability, ARelaxedRingSyncsWithin100Ms) {
  for (unsigned seed = 1; seed <= 10; ++seed) {
    Bed bed({.seed = seed, .arc_bits = 0, .relaxed = true});
    bed.set_dirsync();
    bed.wait(seed * 110ms);
    for (const auto* name : {"a", "b", "last"}) Bed::make(bed.far, bed.dir, name);
    bed.wait(100ms + 5ms);
    cut_all_power(bed);
    EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, "last")) << seed;
  }
}

TEST(Durability, ADeadMachineLosesOnlyTheLast50MsOfASteadyStream) {
  for (int count = 60; count < 200; count += 23) {
    Bed bed;
    for (int i = 0; i < count; ++i) {
      ASSERT_EQ(bed.time_of([&] { Bed::make(bed.far, bed.dir, std::to_string(i)); }), 0s);
      bed.wait(1ms);
    }
    bed.far.die();
    EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, std::to_string(count - 50))) << count;
  }
}

TEST(Durability, ASingleChangeAndTheEndOfABurstLeaveAtOnce) {
  for (const int count : {1, 10}) {
    Bed bed;
    for (int i = 1; i <= count; ++i) {
      Bed::make(bed.far, bed.dir, std::to_string(i));
      bed.wait(1ms);
    }
    if (count > 1) bed.wait(2ms);
    bed.far.die();
    EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, std::to_string(count))) << count;
  }
}

TEST(Durability, AMountAcknowledgesNothing500MsAfterACut) {
  for (auto phase = 0ms; phase < 200ms; phase += 40ms) {
    Bed bed;
    bed.wait(phase);
    bed.far.cut_off();
    bed.wait(500ms);
    bed.heal_after(1s);
    EXPECT_GE(bed.time_of([&] { Bed::make(bed.far, bed.dir, "late"); }), 1s);
  }
}

}  // namespace
}  // namespace chordfs
