#pragma once
// GrowthBed is a simulated ring that counts what some work costs: messages, bytes and log entries.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <ostream>
#include <vector>

#include "fuse/mount/kernel/kernel_inodes.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

struct Cost {
  std::uint64_t requests = 0, bytes = 0;  ///< These are the requests that clients can send, with their replies.
  std::uint64_t entries = 0;
  std::uint64_t all_messages = 0, all_bytes = 0;  ///< These include heartbeats and the ring's maintenance.

  friend std::ostream& operator<<(std::ostream& out, const Cost& cost) {
    return out << fmt::format("{} requests with {} bytes, {} log entries, in all {} messages with {} bytes",
                              cost.requests, cost.bytes, cost.entries, cost.all_messages, cost.all_bytes);
  }
};

class GrowthBed {
 public:
  GrowthBed(std::size_t nodes, RingWorldOptions options) : ring_(std::move(options)) {
    found_calmly(ring_, nodes);
    mounts_.emplace_back(ring_);
  }
  ~GrowthBed() {
    wake_idle_mounts();
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }
  GrowthBed(const GrowthBed&) = delete;

  RingWorld& ring() { return ring_; }
  std::deque<Visitor>& mounts() { return mounts_; }
  void wait(Duration time) { ring_.world().run_for(time); }

  static void begin(Visitor& mount, Stage::Work work) {
    mount.begin([work = std::move(work)](FileSystem& files) -> awaitable<void> {
      const auto done = co_await work(files);
      EXPECT_TRUE(done) << done.error().text();
    });
  }
  /// Runs the work on the first mount.
  void run(Stage::Work work) {
    begin(mounts_.front(), std::move(work));
    mounts_.front().wait();
  }
  /// Makes directories in the root, where they spread over all arcs.
  std::vector<Ino> make_volumes(int count) {
    std::vector<Ino> dirs;
    run([&](FileSystem& files) -> awaitable<Result<void>> {
      for (int i = 0; i < count; ++i) {
        CO_TRY(const auto dir, co_await files.make(kRootIno, std::to_string(i), kNewDirectory, {}));
        dirs.push_back(dir.ino());
      }
      co_return co_await files.sync_directory(kRootIno);
    });
    return dirs;
  }
  /// Adds mounts whose kernels refer to these inodes, and which then do nothing.
  void add_idle_mounts(std::size_t count, const std::vector<Ino>& inodes) {
    for (std::size_t i = 0; i < count; ++i)
      mounts_.emplace_back(ring_).begin([this, inodes, i](FileSystem& files) -> awaitable<void> {
        fs::Memos memos;
        mount::KernelInodes kernel(files.client(), memos);
        kernel.start([](auto) -> awaitable<void> { co_return; }, [](Ino) { return false; });
        for (const auto ino : inodes) kernel.looked_up(ino, kRootIno, std::to_string(ino));
        EXPECT_TRUE(co_await files.get_attributes(inodes[i % inodes.size()]));
        while (!is_awake_) co_await files.client().runtime().sleep(1s);
        co_await kernel.stop();
      });
  }

  void wake_idle_mounts() {
    is_awake_ = true;
    for (auto& mount : mounts_) mount.wait();
  }

  /// Returns the replicas of arcs on the fullest node, relative to the mean.
  double fullest_over_mean() {
    std::vector<int> held(ring_.node_count());
    for (ArcNumber arc = 0; arc < ring_.map().count(); ++arc)
      for (const auto node : ring_.holders(arc)) ++held[node];
    return std::ranges::max(held) * static_cast<double>(held.size()) / (3.0 * ring_.map().count());
  }

  Cost cost_of(const std::function<void()>& work) {
    const auto before = total();
    work();
    const auto after = total();
    return {after.requests - before.requests, after.bytes - before.bytes, after.entries - before.entries,
            after.all_messages - before.all_messages, after.all_bytes - before.all_bytes};
  }
  /// Counts the work and what follows from it within `aftermath`.
  Cost cost_of_work(Stage::Work work, Duration aftermath = {}) {
    return cost_of([&] {
      run(std::move(work));
      wait(aftermath);
    });
  }
  /// Leases have lapsed after the first part of the wait.
  Cost cost_of_idling() {
    wait(30s);
    return cost_of([this] { wait(kIdleSeconds * 1s); });
  }
  static constexpr std::uint64_t kIdleSeconds = 20;

 private:
  Cost total() {
    using R = wire::Request;
    const auto& counters = ring_.world().network().counters();
    Cost cost{.entries = ring_.arcs().entries_committed(),
              .all_messages = counters.requests.messages + counters.replies.messages,
              .all_bytes = counters.requests.bytes + counters.replies.bytes};
    for (const auto kind : {R::kTransaction, R::kOperation, R::kQuery, R::kAssertOpens, R::kSyncArc, R::kRenewLeases,
                            R::kStatus, R::kSpace, R::kCut}) {
      cost.requests += counters.request_kinds.at(kind).messages;
      cost.bytes += counters.request_kinds.at(kind).bytes + counters.reply_kinds.at(kind).bytes;
    }
    return cost;
  }

  RingWorld ring_;
  bool is_awake_ = false;
  std::deque<Visitor> mounts_;
};

}  // namespace chordfs
