// Which node gets the buckets and fragment slots of one that was away, is lost or leaves.
#include <gtest/gtest.h>

#include <algorithm>

#include "daemon/node/planner/planner.h"
#include "proto/id/id.h"

namespace chordfs {
namespace {

struct CodedPlan {
  explicit CodedPlan(int nodes) {
    roster.set_replicas(3);
    roster.set_layout(Layout{2, 1}.number());
    for (int i = 0; i < nodes; ++i) add();
    table = plan(first_table(0, {roster.nodes(0).peer()}), roster, 1);
  }
  wire::Roster::Node& add() {
    auto& node = *roster.add_nodes();
    node.mutable_peer()->set_node(Uuid(1, static_cast<std::uint64_t>(roster.nodes_size())).bytes());
    node.set_weight(1U << 30);
    return node;
  }
  void set_state(int node, wire::Roster::State state) {
    roster.mutable_nodes(node)->set_state(state);
    table = plan(table, roster, 1);
  }
  Buckets buckets_of(int node, decltype(&BucketRow::slots) part = &BucketRow::slots) const {
    const auto index = table.index_of(roster.nodes(node).peer().node());
    Buckets buckets;
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
      buckets[bucket] = std::ranges::count((table.rows.at(bucket).*part)(), index) > 0;
    return buckets;
  }

  wire::Roster roster;
  PlacementTable table;
};

TEST(Slots, DuringAPauseANodeOrItsHeirGetsItsOwnBackAndANewOneNone) {
  for (const auto part : {&BucketRow::holders, &BucketRow::slots})
    for (const int back : {5, 6}) {
      CodedPlan ring(6);
      ring.roster.set_paused(true);
      const auto own = ring.buckets_of(5, part);
      ring.set_state(5, wire::Roster::OUT);
      wire::PlacementReport repaired;
      *repaired.mutable_from() = ring.roster.nodes(0).peer();
      repaired.set_settled(bitmap_of(~Buckets()));
      ring.table = plan(with_report(ring.table, repaired), ring.roster, 1);
      ASSERT_TRUE(ring.buckets_of(5, &BucketRow::listed).none());
      if (back == 6) ring.add().set_replaces(ring.roster.nodes(5).peer().node());
      ring.set_state(back, wire::Roster::IN);
      EXPECT_GT((ring.buckets_of(back, part) & own).count(), own.count() / 2);
      ring.add();
      ring.set_state(back + 1, wire::Roster::IN);
      EXPECT_TRUE(ring.buckets_of(back + 1, part).none());
    }
}

TEST(Slots, ALostSlotIsFilledBeforeOneThatIsSilentOrLeaving) {
  CodedPlan ring(3);
  ring.set_state(0, wire::Roster::FORGOTTEN);
  ring.set_state(1, wire::Roster::OUT);
  ring.set_state(2, wire::Roster::LEAVING);
  for (const int next : {0, 1, 2}) {
    EXPECT_TRUE(ring.buckets_of(next).all());
    ring.add();
    ring.set_state(3 + next, wire::Roster::IN);
    EXPECT_TRUE(ring.buckets_of(next).none());
  }
}

}  // namespace
}  // namespace chordfs
