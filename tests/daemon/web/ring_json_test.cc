#include "daemon/web/ring_json.h"

#include <gtest/gtest.h>

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include "tests/daemon/web/statuses.h"

namespace chordfs {
namespace {

boost::json::value json_of(const std::vector<wire::Status>& all, int arc_bits) {
  return ring_json({all, health_of(Uuid(1, 2), ArcMap(arc_bits), all)}, {});
}

TEST(RingJson, HasAllThatStatusTells) {
  const auto all = statuses(4);
  const auto health = health_of(Uuid(1, 2), ArcMap(2), all);
  const auto json = ring_json({all, health}, {});
  for (const auto& [name, value] : to_json(health, {})) EXPECT_EQ(json.at(name), value) << name;
}

TEST(RingJson, NamesHoldersByTheirPlaceInNodes) {
  const auto json = json_of(statuses(4, 1), 2);
  const auto& piece = json.at("circle").at(2);
  EXPECT_EQ(piece.at("leader"), 2);
  EXPECT_EQ(piece.at("holders"), boost::json::array({0, 1, 2, 3}));
  EXPECT_EQ(piece.at("copies"), "majority");
  EXPECT_EQ(json.at("circle").at(3).at("leader"), -1);
  EXPECT_EQ(json.at("circle").at(3).at("copies"), "no_majority");
}

TEST(RingJson, APieceIsAsBadAsItsWorstArc) {
  const auto json = json_of(statuses(1), 12);
  ASSERT_EQ(json.at("circle").as_array().size(), kPiecesMax);
  EXPECT_EQ(json.at("circle").at(0).at("copies"), "no_majority");
}

TEST(RingJson, AddsUpTheCallsOfAllMounts) {
  auto all = statuses(3);
  for (auto& status : all) {
    auto& call = *status.mutable_work()->add_mounts()->add_calls();
    call.set_what("read");
    call.set_count(2);
    call.set_microseconds(500'000);
  }
  const auto json = json_of(all, 1);
  EXPECT_EQ(json.at("calls").at(0).at("count"), 6);
  EXPECT_EQ(json.at("calls").at(0).at("seconds"), 1.5);
  EXPECT_EQ(json.at("mounts").as_array().size(), 3);
}

}  // namespace
}  // namespace chordfs
