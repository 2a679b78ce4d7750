#include "tools/cli/reports/layouts.h"

#include <gmock/gmock.h>

namespace chordfs::cli {
namespace {

/// Each letter is the host of a node that has space for 1000 bytes, and 600 bytes of large replicas.
std::vector<wire::Status> nodes_on_hosts(std::string_view hosts) {
  std::vector<wire::Status> nodes;
  for (const char host : hosts) {
    auto& node = nodes.emplace_back();
    node.set_host(std::string(1, host));
    node.set_replicas(3);
    node.mutable_blocks()->set_weight(1000);
    node.mutable_blocks()->set_bytes(600);
    for (std::size_t k = 0; k <= kDataFragmentsMax; ++k) node.mutable_blocks()->add_codable_bytes(k == 0 ? 0 : 600);
  }
  return nodes;
}

Outlook outlook_for(Layout layout, const std::vector<wire::Status>& nodes) {
  auto map = ClusterMap::of(nodes);
  map.layout = layout;
  return Outlook::of(map, StoredBytes::of(map, nodes));
}

Result<void> check_change(Layout to, const std::vector<wire::Status>& nodes, Layout from = {}) {
  return check_layout(outlook_for(from, nodes), outlook_for(to, nodes));
}

TEST(Layouts, AreReadAsPeopleTypeThem) {
  for (const auto* typed : {"4+2", " 4 + 2\r\n", "4:2", "4,2", "4 2"})
    EXPECT_EQ(parse_layout(typed).value_or(Layout()).text(), "4+2") << typed;
  for (const auto* typed : {"off", "OFF", "none", "replicas"})
    EXPECT_EQ(parse_layout(typed).value_or(Layout{2, 1}).text(), "off") << typed;
  for (const auto* typed : {"", "on", "4", "4+", "1+2", "13+1", "4+0", "4+5", "4+2+1", "260+2", "-4+2"})
    EXPECT_EQ(parse_layout(typed).code(), Errc::invalid) << typed;
}

TEST(Layouts, FourPlusTwoHalvesWhatIsStored) {
  const auto before = outlook_for({}, nodes_on_hosts("abcdef")), after = outlook_for({4, 2}, nodes_on_hosts("abcdef"));
  EXPECT_EQ(before.stored_bytes, 3600U);
  EXPECT_EQ(before.usable_bytes, 2000U);
  EXPECT_EQ(after.stored_bytes, 1800U);
  EXPECT_EQ(after.usable_bytes, 4000U);
  EXPECT_EQ(after.safety.data.hosts, 2);
  EXPECT_EQ(after.safety.service.hosts, 1);
}

TEST(Layouts, NoHostMayHaveMoreFragmentsThanTheCodeSpares) {
  EXPECT_TRUE(check_change({4, 2}, nodes_on_hosts("aabbcc")));
  EXPECT_EQ(outlook_for({4, 2}, nodes_on_hosts("aabbcc")).safety.data.hosts, 1);
  EXPECT_EQ(check_change({4, 2}, nodes_on_hosts("aaabcd")).code(), Errc::not_permitted);
  EXPECT_EQ(check_change({4, 2}, nodes_on_hosts("abcde")).code(), Errc::invalid);

  auto in_zones = nodes_on_hosts("aaaaaa");
  for (std::size_t i = 0; i < in_zones.size(); ++i) in_zones[i].set_zone(std::to_string(i % 3));
  EXPECT_EQ(outlook_for({4, 2}, in_zones).shards_per_host, 6U);
}

TEST(Layouts, ACodeThatGivesUpAZoneNeedsForce) {
  auto nodes = nodes_on_hosts("abcd");
  for (std::size_t i = 0; i < nodes.size(); ++i) nodes[i].set_zone(std::string(1, "xyzz"[i]));
  EXPECT_TRUE(check_change({2, 1}, nodes));
  const auto refused = check_change({3, 1}, nodes);
  ASSERT_EQ(refused.code(), Errc::not_permitted);
  EXPECT_THAT(refused.error().context, testing::HasSubstr("the data would no longer survive the loss of a zone"));
}

TEST(Layouts, AConversionToReplicasNeedsSpaceToFinish) {
  auto nodes = nodes_on_hosts("abcdef");
  EXPECT_TRUE(check_change({}, nodes, {4, 2}));
  for (auto& node : nodes) node.mutable_blocks()->set_weight(630);
  EXPECT_EQ(check_change({}, nodes, {4, 2}).code(), Errc::not_permitted);
}

TEST(Layouts, TheSmallestNodeBoundsACodeThatNeedsAllNodes) {
  auto nodes = nodes_on_hosts("abcdef");
  nodes[0].mutable_blocks()->set_weight(100);
  const auto refused = check_change({4, 2}, nodes);
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().context, testing::HasSubstr("would have space for 400"));
  EXPECT_TRUE(check_change({3, 2}, nodes));
}

}  // namespace
}  // namespace chordfs::cli
