#pragma once
// The StoreBed is the block store of one node with the disks /data, /a and /b, and its background work.

#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/store/blocks/block_store.h"
#include "daemon/store/upkeep/disk_balancer.h"
#include "daemon/store/upkeep/scrubber.h"
#include "proto/wire/block_id.h"
#include "tests/daemon/store/counting_block.h"
#include "tests/daemon/store/test_runtime.h"
#include "tools/sim/world/disk.h"

namespace chordfs {

/// Its clocks can skip days, which would take too long to simulate. Timers keep their remaining time.
struct SkippingRuntime final : Runtime {
  explicit SkippingRuntime(Runtime& below) : base(below) {}
  asio::any_io_executor executor() override { return base.executor(); }
  Time now() const override { return base.now() + skipped; }
  std::int64_t wall_now() const override { return base.wall_now() + skipped / 1ns; }
  std::uint64_t random() override { return base.random(); }
  TimerId schedule(Time when, std::move_only_function<void()> callback) override {
    return base.schedule(when - skipped, std::move(callback));
  }
  void cancel(TimerId timer) override { base.cancel(timer); }

  Runtime& base;
  Duration skipped{};
};

class StoreBed : public testing::Test {
 protected:
  static constexpr std::uint64_t kDiskBytes = 64U << 20;
  static constexpr std::uint32_t kLength = 100'000;
  static constexpr DiskNumber kFirst = 0, kA = 1, kB = 2;

  StoreBed() {
    spdlog::set_level(spdlog::level::off);
    reboot();
    for (const auto* path : {"/a", "/b"}) {
      platter.attach(path, kDiskBytes);
      EXPECT_EQ(add(path), Errc::ok);
    }
  }
  ~StoreBed() override { power_off(); }

  /// Loses every record that was not synced.
  void power_off() {
    const auto roll_back = platter.save_first();
    if (balancer) runtime.run(balancer->stop());
    if (scrubber) runtime.run(scrubber->stop());
    if (store) runtime.run(store->stop());
    balancer.reset();
    scrubber.reset();
    store.reset();
    records.reset();
    roll_back();
  }
  /// `paths` are those of node.toml. None of them may count as a new disk.
  void reboot(std::vector<std::string> paths = {}, bool starts = true) {
    power_off();
    records = platter.open(runtime);
    store.emplace(clock, *records);
    scrubber.emplace(clock, *store);
    balancer.emplace(clock, *store);
    EXPECT_TRUE(disks().set_owner(owner));
    const auto fresh = runtime.run(store->open(std::move(paths)));
    EXPECT_TRUE(fresh && fresh->empty());
    EXPECT_TRUE(runtime.run(store->trust_index()));
    if (starts) disks().start();
  }

  void skip(Duration time) {
    clock.skipped += time;
    runtime.advance(3s);
  }

  Disks& disks() { return store->disks(); }
  Errc add(const std::string& path) { return runtime.run(disks().add(path)).code(); }
  Errc drain(const std::string& path) { return runtime.run(disks().drain(path)).code(); }
  Errc forget(const std::string& path, bool force = false) { return runtime.run(disks().forget(path, force)).code(); }
  /// Returns the row of `chordfs disk ls`.
  wire::DiskStatus ls(const std::string& path) {
    wire::BlockStatus status;
    store->add_status(status);
    for (const auto& disk : status.disks())
      if (disk.path() == path) return disk;
    return {};
  }
  DiskSpace df() {
    runtime.advance(3s);
    return runtime.run(disks().space()).value();
  }
  void set_state(const std::string& path, VolumeState state) {
    platter.set_state(path, state);
    df();
  }
  void fill(Room purpose, std::uint64_t free_bytes) {
    platter.fill(purpose, free_bytes);
    df();
  }

  static BlockName name(unsigned number) { return {0, block_id(1, 1, number)}; }
  Errc put(unsigned number, Priority priority = Priority::user) {
    return runtime.run(store->put(name(number), contents, priority)).code();
  }
  /// Stores the blocks from `first` on.
  void put_on(DiskNumber disk, unsigned first, unsigned count = 1) {
    for (auto number = first; number < first + count; ++number) {
      EXPECT_EQ(put(number), Errc::ok);
      EXPECT_TRUE(runtime.run(store->relocate(name(number), disk, Priority::user)));
    }
  }
  Errc get(unsigned number, std::uint32_t length = kLength, Priority priority = Priority::user) {
    return runtime.run(store->get(name(number), 0, length, priority)).code();
  }
  void erase(unsigned number, Disposal disposal = Disposal::erase) {
    EXPECT_TRUE(runtime.run(store->erase(0, {name(number).id}, BlockStore::Tombstone::yes, disposal)));
  }
  void damage(unsigned number) { EXPECT_TRUE(platter.flip_file(name(number).file(), kLength)); }
  bool has_tombstone(unsigned number) { return block_index::has_tombstone(*platter.visible(), name(number)); }
  /// Starts a call whose result does not matter.
  void begin(awaitable<Result<void>> call) {
    asio::co_spawn(runtime.executor(), std::move(call), [](const std::exception_ptr&, const Result<void>&) {});
  }

  BlockPart contents = counting_block(kLength);
  DiskOwner owner{.ring = Uuid(1, 1), .node = Uuid(2, 1)};
  TestRuntime runtime;
  SkippingRuntime clock{runtime};
  SimDisk platter{runtime, {.capacity_bytes = kDiskBytes}};
  std::unique_ptr<Disk> records;
  std::optional<BlockStore> store;
  std::optional<Scrubber> scrubber;  ///< A test starts these two if it needs them.
  std::optional<DiskBalancer> balancer;
};

}  // namespace chordfs
