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
