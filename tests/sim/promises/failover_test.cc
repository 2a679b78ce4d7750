// How long the loss of a node delays calls, and when its replicas are rebuilt.
#include <algorithm>

#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

TEST(Failover, DelaysACallByLessThan3S) {
  for (const auto fault : {&SimHost::crash, &SimHost::power_off, &SimHost::pause})
    for (RingWorld::Index node = 0; node < 3; ++node) {
      Bed bed;
      (bed.ring.host(node).*fault)();
      const auto save = [&](FileSystem& files) { return make_file(files, bed.dir, "saved", 100'000, 'x'); };
      EXPECT_LT(bed.time_of([&] { EXPECT_TRUE(Bed::call(bed.far, save)); }), 3s) << node;
    }
}

TEST(Failover, AReplicaIsRebuiltAfter60S) {
  Bed bed({.arc_bits = 0, .evict_after = NodeConfig().evict_after});
  bed.ring.add_node({0});
  ASSERT_EQ(bed.ring.settle(120s), "");
  const auto replicas = [&] {
    return std::ranges::count_if(bed.ring.serving_nodes(), [&](auto node) {
      const auto arc = bed.ring.node(node)->arcs()->find(0);
      return arc && arc->raft;
    });
  };
  bed.ring.host(bed.ring.holders(ArcNumber{0}).back()).power_off();
  bed.wait(55s);
  EXPECT_EQ(replicas(), 2);
  bed.wait(15s);
  EXPECT_EQ(replicas(), 3);
}

}  // namespace
}  // namespace chordfs
