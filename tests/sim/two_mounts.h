#pragma once
// A fixture with three nodes and two mounts, which have the timeouts of production. Tests harm the links of `far_`.

#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <optional>

#include "proto/wire/settings.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {

class TwoMounts : public testing::TestWithParam<std::uint64_t> {
 protected:
  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    kSessionTimeoutSeconds = kSessionTimeoutSecondsTunable.usual;
    found_calmly(ring_, 3);
    for (auto* mount : {&far_, &near_})
      mount->emplace(ring_).run([](FileSystem& files) -> awaitable<void> {
        files.client().set_timeout(60s);
        // The first answer from a node comes without a lease.
        EXPECT_TRUE(co_await files.get_attributes(kRootIno));
      });
    ring_.world().run_for(1s);
  }
  void TearDown() override {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
    for (const auto* tunable = Tunable::first; tunable != nullptr; tunable = tunable->next)
      tunable->set(tunable->usual);
  }

  SimNetwork& network() { return ring_.world().network(); }
  /// Asks for an exclusive lock of one byte, and does not wait for its holder.
  static awaitable<bool> try_lock(FileSystem& files, Handle handle, std::uint64_t byte) {
    wire::FileLock lock;
    lock.set_type(wire::FileLock::EXCLUSIVE);
    lock.set_owner(1);
    lock.set_start(byte);
    lock.set_end(byte);
    const auto taken = co_await files.lock(handle, lock, nullptr);
    co_return taken.has_value();
  }

  RingWorld ring_{{.seed = GetParam(), .arc_bits = 3, .keep_deleted = 0s}};
  std::optional<Visitor> far_, near_;
};

}  // namespace chordfs
