#include "fuse/fs/data/capacity.h"

#include <gtest/gtest.h>

#include "proto/cluster/cluster_map.h"

namespace chordfs::fs {
namespace {

/// Each letter of `hosts` and `zones` labels one node.
std::uint64_t fits_on(const std::vector<std::uint64_t>& disks, std::size_t copies, std::string_view hosts = {},
                      std::string_view zones = {}) {
  std::vector<wire::Status> nodes(disks.size());
  for (std::size_t i = 0; i < disks.size(); ++i) {
    nodes[i].set_disk_free(disks[i]);
    if (!hosts.empty()) nodes[i].set_host(std::string(1, hosts[i]));
    if (!zones.empty()) nodes[i].set_zone(std::string(1, zones[i]));
  }
  auto map = ClusterMap::of(nodes);
  map.replicas = copies;
  return map.what_fits({}, &ClusterNode::free);
}

TEST(CapacityTest, AHostOrAZoneHoldsNoMoreReplicasThanItMust) {
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3, "aaaaaa"), 200);
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3, "aaaabc"), 100) << "b and c need a replica of everything";
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3, "aaaaab"), 100);
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3, "abcdef", "xxxyyz"), 100);
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3, "abcdef", "xxxyyy"), 200);
}

TEST(CapacityTest, EachByteHasItsCopiesOnDifferentDisks) {
  EXPECT_EQ(fits_on({100, 100, 100}, 3), 100);
  EXPECT_EQ(fits_on({100, 100, 100, 100, 100, 100}, 3), 200);
  EXPECT_EQ(fits_on({1000, 10, 10}, 3), 10) << "the small ones have to hold a copy each";
  EXPECT_EQ(fits_on({1000, 100, 100, 100}, 3), 150) << "the large one holds a copy of everything";
  EXPECT_EQ(fits_on({1000, 1000, 30}, 2), 1015);
}

TEST(CapacityTest, AFewDisksHoldFewerCopies) {
  EXPECT_EQ(fits_on({70}, 3), 70);
  EXPECT_EQ(fits_on({70, 50}, 3), 50);
  EXPECT_EQ(fits_on({}, 3), 0);
  EXPECT_EQ(fits_on({70, 50}, 0), 0);
}

}  // namespace
}  // namespace chordfs::fs
