// What a cluster map survives, and what a change gives up.
#include "proto/cluster/safety.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/proto/cluster/maps.h"

namespace chordfs {
namespace {

TEST(Safety, CountsNodesHostsAndZones) {
  EXPECT_EQ(safety_of(map_of("abc")).data, (Tolerance{2, 2, 2}));
  EXPECT_EQ(safety_of(map_of("abc")).service, (Tolerance{1, 1, 1}));
  EXPECT_EQ(safety_of(map_of("aabb")).service.zones, 0);
  EXPECT_EQ(safety_of(map_of("aabbcc", {4, 2})).data, (Tolerance{2, 2, 1}));
  EXPECT_EQ(safety_of(map_of("abcc", {3, 1})).data, (Tolerance{1, 1, 0}));
}

TEST(Safety, AChangeNamesTheZoneThatItGivesUp) {
  const auto before = safety_of(map_of("abcc")), after = safety_of(map_of("abcc", {3, 1}));
  EXPECT_TRUE(exposes_data(before, after));
  EXPECT_EQ(given_up(before, after).at(1), "the data would no longer survive the loss of a zone");
  EXPECT_EQ(given_up(after, before), std::vector<std::string>());
}

/// Class 1 has three replicas on the first nodes, which have an SSD.
ClusterMap map_with_ssds(std::string_view zones, std::size_t ssds) {
  auto map = map_of(zones);
  extend_classes(map.classes, 2);
  map.classes[1].set_tag("ssd");
  map.classes[1].set_replicas(3);
  for (std::size_t node = 0; node < map.nodes.size(); ++node) {
    auto& space = *map.nodes[node].tags.Add();
    space.set_tag(node < ssds ? "ssd" : "hdd");
    space.set_weight(100);
  }
  return map;
}

TEST(Safety, IsThatOfTheWeakestClassThatHasData) {
  auto map = map_with_ssds("aaabc", 3);
  EXPECT_EQ(safety_of(map).data.zones, 2);
  map.classes[1].set_has_data(true);
  EXPECT_EQ(safety_of(map).data, (Tolerance{2, 2, 0}));
  map.classes[1].set_replicas(1);
  EXPECT_EQ(safety_of(map).data.nodes, 0);
}

TEST(Safety, NoClassIsSaferThanTheMetadata) {
  auto map = map_with_ssds(".....", 5);
  map.classes[1].set_replicas(5);
  EXPECT_EQ(safety_of(map, 1).data.nodes, 2);
}

TEST(Safety, AShrinkingMustLeaveEachClassItsNodesAndItsSpace) {
  const auto check = [](std::size_t ssds, std::size_t leaver, double stored_bytes) {
    const auto before = map_with_ssds(".....", ssds);
    auto after = before;
    after.nodes[leaver].state = ClusterNode::State::leaving;
    StoredBytes stored;
    stored.of_class[1][0] = stored_bytes;
    return check_shrinking(before, after, stored).code();
  };
  EXPECT_EQ(check(3, 4, 90), Errc::ok);
  EXPECT_EQ(check(3, 0, 0), Errc::not_permitted);
  EXPECT_EQ(check(4, 0, 90), Errc::ok);
  EXPECT_EQ(check(4, 0, 110), Errc::not_permitted);
  EXPECT_EQ(check(1, 0, 0), Errc::invalid);
}

TEST(ClusterMap, NodesOfOneHostCountASharedFilesystemOnce) {
  std::vector<wire::Status> statuses(2);
  for (auto& status : statuses) {
    status.mutable_peer()->set_node(&status == statuses.data() ? "a" : "b");
    status.set_host("host");
    status.set_replicas(1);
    status.set_disk_total(1000);
    status.set_disk_free(600);
    auto& disk = *status.mutable_blocks()->add_disks();
    disk.set_state("active");
    disk.set_pool(7);
    disk.set_total(1000);
    disk.set_free(600);
  }
  EXPECT_EQ(space_of(statuses).bytes_free, 600);
  statuses[1].set_host("other");
  EXPECT_EQ(space_of(statuses).bytes_free, 1200);
}

}  // namespace
}  // namespace chordfs
