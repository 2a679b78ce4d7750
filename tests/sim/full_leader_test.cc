// A node whose disk has no room for what it must apply, on whole nodes in a virtual world.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "tools/sim/load/visitor.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

constexpr Duration kFullLeaderSettleMax = 60s;
using Index = RingWorld::Index;

class FullLeader : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }

  /// The logs of the first `nodes` are written, and nothing of them can be applied.
  void run_full(Duration duration, Index nodes = 1) {
    for (const auto until = ring_.world().now() + duration; ring_.world().now() < until;) {
      for (Index node = 0; node < nodes; ++node) ring_.disk(node).fail_next(DiskOperation::update, Errc::disk_full);
      ring_.world().run_for(10ms);
    }
  }
  std::size_t unserved() const {
    std::size_t count = 0;
    for (ArcNumber number = 0; number < ring_.map().count(); ++number) {
      bool served = false;
      for (Index i = 0; i < ring_.node_count(); ++i) {
        const auto arc = ring_.node(i) == nullptr ? nullptr : ring_.node(i)->arcs()->find(number);
        served = served || (arc && arc->serves());
      }
      count += served ? 0 : 1;
    }
    return count;
  }

  RingWorld ring_{{.seed = GetParam()}};
};

// It is elected because its log is whole, and would wait for room for ever: nothing can be deleted in its arcs.
TEST_P(FullLeader, HandsOverWhatItCannotServe) {
  ring_.found();
  for (Index i = 1; i < 3; ++i) ring_.add_node({0});
  ASSERT_EQ(ring_.settle(kFullLeaderSettleMax), "");
  ring_.host(1).power_off();
  run_full(5s);
  ring_.restart(1);
  run_full(20s);
  EXPECT_EQ(unserved(), 0U);
  EXPECT_EQ(ring_.settle(kFullLeaderSettleMax), "") << "there is room again";
  for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
}

TEST_P(FullLeader, AnswersReadsWhileACommittedEntryCannotBeApplied) {
  ring_.found();
  for (Index i = 1; i < 3; ++i) ring_.add_node({0});
  ASSERT_EQ(ring_.settle(kFullLeaderSettleMax), "");
  Visitor writer(ring_), reader(ring_);
  bool is_created = false, is_read = false;
  run_full(10ms, 3);
  writer.begin([&](FileSystem& files) -> awaitable<void> {
    is_created = (co_await files.make(kRootIno, "new", kNewDirectory, {})).has_value();
  });
  run_full(1s, 3);
  reader.begin([&](FileSystem& files) -> awaitable<void> {
    wire::Query query;
    query.mutable_get_roster();
    is_read = (co_await files.client().query(0, std::move(query))).has_value();
  });
  run_full(5s, 3);
  EXPECT_FALSE(is_created);
  EXPECT_TRUE(is_read);
  writer.wait();
  reader.wait();
  for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
}

INSTANTIATE_TEST_SUITE_P(Sim, FullLeader, testing::Range<std::uint64_t>(1, 6));

}  // namespace
}  // namespace chordfs
