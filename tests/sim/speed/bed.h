#pragma once
// SpeedBed is a calm ring of three nodes with one mount, for tests that count requests, bytes and syncs.

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "proto/client/block_client.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

class SpeedBed {
 public:
  explicit SpeedBed(RingWorldOptions options = {.arc_bits = 6}) : ring_(std::move(options)) {
    if (ring_.options().relaxed) ring_.stop_watching_arcs();
    found_calmly(ring_, 3);
    remount();
  }
  ~SpeedBed() {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }
  SpeedBed(const SpeedBed&) = delete;
  SpeedBed& operator=(const SpeedBed&) = delete;
  SpeedBed(SpeedBed&&) = delete;
  SpeedBed& operator=(SpeedBed&&) = delete;

  RingWorld& ring() { return ring_; }
  Visitor& mount() { return *mount_; }
  Time now() { return ring_.world().now(); }
  void wait(Duration time) { ring_.world().run_for(time); }
  void remount(std::uint64_t cache_bytes = kCacheBytesDefault) {
    if (mount_ && mount_->host().alive()) mount_->unmount();
    mount_.reset();
    mount_ = std::make_unique<Visitor>(ring_, 1.0, "host:/mnt", cache_bytes);
    wait(5s);
  }
  static void run(Visitor& visitor, const Stage::Work& work) {
    visitor.run([&](FileSystem& files) -> awaitable<void> {
      const auto done = co_await work(files);
      EXPECT_TRUE(done) << done.error().text();
    });
  }
  void run(const Stage::Work& work) { run(*mount_, work); }
  /// Returns by how much the work raises one of the mount's Counts.
  double count(std::string_view what, const Stage::Work& work) {
    auto& counts = mount_->host().runtime().counts();
    const auto before = counts.of(what);
    run(work);
    return static_cast<double>(counts.of(what) - before);
  }
  Ino make_directory(Ino parent, const std::string& name) {
    Ino dir = 0;
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto made, co_await files.make(parent, name, kNewDirectory, {}));
      dir = made.ino();
      co_return Result<void>();
    });
    return dir;
  }

 private:
  RingWorld ring_;
  std::unique_ptr<Visitor> mount_;
};

}  // namespace chordfs
