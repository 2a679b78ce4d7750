// A new replica waits for its leader to verify the records that it is about to copy.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <functional>

#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

class SnapshotSource : public testing::Test {
 protected:
  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    found_calmly(ring_, 3);
    leader_ = ring_.holders(0).front();
  }
  void TearDown() override {
    ring_.world().network().options() = {};
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }

  /// Adds nodes until one becomes a replica. `fault` strikes its first `times` requests for the verification.
  void grow(int times, std::function<void(const SimHost& learner)> fault) {
    ring_.world().network().options().refuse = [this, times, fault = std::move(fault)](const SimHost& from,
                                                                                       const Request& request) {
      if (request.header.arc_hash().compare() && request.header.arc_hash().at_common_index() && requests_++ < times)
        fault(from);
      return Result<void>();
    };
    for (int added = 0; requests_ == 0 && added < 20; ++added) {
      learner_ = ring_.add_node({0});
      ring_.world().run_until([this] { return requests_ > 0; }, 10s);
    }
    ASSERT_GT(requests_, 0);
  }
  bool is_copied_within(Duration limit) {
    return ring_.world().run_until([this] { return !ring_.node(learner_)->arcs()->find(0)->raft->passive(); }, limit);
  }

  RingWorld ring_{{.arc_bits = 0, .evict_after = 10min}};
  RingWorld::Index leader_ = 0, learner_ = 0;
  int requests_ = 0;
};

TEST_F(SnapshotSource, LostRequestsAreSoonRepeated) {
  grow(2, [this](const SimHost& learner) {
    ring_.world().network().cut(learner, ring_.host(leader_));
    ring_.world().after(1us, [this] { ring_.world().network().heal(); });
  });
  EXPECT_TRUE(is_copied_within(8s));
  EXPECT_EQ(requests_, 3);
}

TEST_F(SnapshotSource, AFrozenLeaderIsNotWaitedFor) {
  grow(1, [this](const SimHost&) { ring_.world().after(10ms, [this] { ring_.host(leader_).pause(); }); });
  EXPECT_TRUE(is_copied_within(10s));
}

}  // namespace
}  // namespace chordfs
