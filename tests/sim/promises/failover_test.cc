// How long the loss of a node delays calls, what caches show after it, and when its replicas are rebuilt.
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

TEST(Failover, ANewLeaderChangesNothingThatIsStillLeased) {
  struct Change {
    const char* name;
    void (*make)(Bed&);
    bool (*is_seen)(Bed&);
  };
  for (const auto& change :
       {Change{"chmod", [](Bed& bed) { bed.set(bed.near, {.mode = 0600}); },
               [](Bed& bed) { return Bed::lookup(bed.far, bed.dir, "file").value().mode() == 0600; }},
        {"write", [](Bed& bed) { bed.write(bed.near, "333"); }, [](Bed& bed) { return bed.read(bed.far) == "333"; }},
        {"create", [](Bed& bed) { Bed::make(bed.near, bed.dir, "made"); },
         [](Bed& bed) { return Bed::lookup(bed.far, bed.dir, "made").has_value(); }},
        {"unlink", [](Bed& bed) { bed.unlink(bed.near); },
         [](Bed& bed) { return !Bed::lookup(bed.far, bed.dir, "file"); }}})
    for (const auto fault : {&SimHost::crash, &SimHost::pause})
      for (const auto phase : {0ms, 100ms}) {
        SCOPED_TRACE(testing::Message() << change.name << ", phase: " << phase.count());
        Bed bed;
        bed.set_dirsync();
        ASSERT_EQ(bed.read(bed.near), "111");
        bed.wait(2s + phase);
        for (int i = 0; i < 3; ++i) {
          ASSERT_FALSE(change.is_seen(bed));
          bed.wait(phase + 10ms);
        }
        // So the mount does not hear of its leader's end.
        bed.far.cut_off();
        ASSERT_EQ(bed.time_of([&] { change.is_seen(bed); }), 0s);
        (bed.ring.host(bed.ring.holders(ArcNumber{0}).front()).*fault)();
        EXPECT_LT(bed.time_of([&] { change.make(bed); }), 3s);
        bed.network().heal();
        EXPECT_TRUE(change.is_seen(bed));
      }
}

}  // namespace
}  // namespace chordfs
