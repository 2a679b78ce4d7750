#include "daemon/main/entrance.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace chordfs::test {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

const Uuid kOurs(0xfd5045a9'00000000, 1), kAnother(0xaabbccdd'00000000, 2);
const Endpoint kPeer{"127.0.0.1", 6001}, kThird{"127.0.0.1", 6002};

wire::RingInfo info(const Uuid& ring) {
  wire::RingInfo info;
  info.set_ring(ring.bytes());
  return info;
}
Introduction says(const Endpoint& at, const Uuid& ring) {
  return {at, info(ring)};
}
Introduction silent(const Endpoint& at) {
  return {at, Error{Errc::unreachable, "refused"}};
}
Wishes founding() {
  return {.data = "/data", .command = "chordfs-node 6000"};
}
Wishes joining() {
  return {.peer = kPeer, .data = "/data", .command = "chordfs-node 6000 6001"};
}
Noted served() {
  return {.served = {.ring = kOurs, .peers = {kPeer, kThird}}, .at = "2026-12-20 16:40"};
}
std::string refusal(const Result<std::vector<Endpoint>>& way) {
  EXPECT_EQ(way.code(), Errc::not_permitted);
  return way ? "" : way.error().context;
}

TEST(Entrance, APlaceOfWhichNothingIsNotedGetsARing) {
  EXPECT_THAT(way_in(founding(), {}, {}).value(), IsEmpty());
  EXPECT_THAT(way_in(joining(), {}, {}).value(), ElementsAre(kPeer));
}

TEST(Entrance, WhereARingWasServedNoOtherIsFounded) {
  const auto alone = refusal(way_in(founding(), served(), {}));
  EXPECT_THAT(alone, AllOf(HasSubstr("ring fd5045a9 was served from /data"), HasSubstr("is its disk mounted?"),
                           HasSubstr("`chordfs-node 6000 --new-ring`"), Not(HasSubstr("still running"))));
  const Answers others{.earlier = {silent(kPeer), says(kThird, kOurs)}};
  EXPECT_THAT(refusal(way_in(founding(), served(), others)), HasSubstr("`chordfs-node 6000 --peer 127.0.0.1:6002`"));
  auto service = founding();
  service.service_file = "/etc/chordfs/node.toml";
  EXPECT_THAT(refusal(way_in(service, served(), others)),
              HasSubstr("set `peer = \"127.0.0.1:6002\"` in /etc/chordfs/node.toml and run `systemctl restart"));
  auto unmounted = served();
  unmounted.not_mounted = "/srv/disk";
  EXPECT_THAT(refusal(way_in(founding(), unmounted, {})), HasSubstr("its disk is not mounted at /srv/disk"));
  auto left = served();
  left.served.left = true;
  EXPECT_THAT(refusal(way_in(founding(), left, others)), HasSubstr("this node has left ring fd5045a9"));
}

TEST(Entrance, ANewRingIsFoundedWhereItIsAskedFor) {
  auto wishes = founding();
  wishes.new_ring = true;
  EXPECT_THAT(way_in(wishes, served(), {}).value(), IsEmpty());
  EXPECT_EQ(may_come_back(wishes, info(kOurs)).code(), Errc::not_permitted);
}

TEST(Entrance, AnEmptiedNodeJoinsItsRingAgain) {
  EXPECT_THAT(way_in(joining(), served(), {.named = {says(kPeer, kOurs)}}).value(), ElementsAre(kPeer));
  const Answers peer_is_gone{.named = {silent(kPeer)}, .earlier = {silent(kPeer), says(kThird, kOurs)}};
  EXPECT_THAT(way_in(joining(), served(), peer_is_gone).value(), ElementsAre(kThird));
  const Answers others_moved_on{.named = {silent(kPeer)}, .earlier = {says(kThird, kAnother)}};
  EXPECT_THAT(way_in(joining(), served(), others_moved_on).value(), ElementsAre(kPeer));
}

TEST(Entrance, ANodeDoesNotWriteUnderneathItsDisk) {
  auto unmounted = served();
  unmounted.not_mounted = "/srv/disk";
  EXPECT_THAT(refusal(way_in(joining(), unmounted, {.named = {says(kPeer, kOurs)}})), HasSubstr("/srv/disk"));
}

TEST(Entrance, TheSameCommandDoesNotLeadIntoAnotherRing) {
  const Answers answers{.named = {says(kPeer, kAnother)}};
  EXPECT_THAT(refusal(way_in(joining(), served(), answers)), HasSubstr("`chordfs-node 6000 6001 --ring aabbccdd`"));
  auto meant = joining();
  meant.ring = "aabbccdd";
  EXPECT_THAT(way_in(meant, served(), answers).value(), ElementsAre(kPeer));
  auto left = served();
  left.served.left = true;
  EXPECT_THAT(way_in(joining(), left, answers).value(), ElementsAre(kPeer));
}

TEST(Entrance, ANamedRingIsTheOnlyOne) {
  auto wishes = founding();
  wishes.ring = "fd5045a9";
  EXPECT_TRUE(may_come_back(wishes, info(kOurs)));
  EXPECT_EQ(may_come_back(wishes, info(kAnother)).code(), Errc::wrong_ring);
  EXPECT_THAT(refusal(way_in(wishes, {}, {})), HasSubstr("holds no data of ring fd5045a9"));
  wishes.peer = kPeer;
  EXPECT_EQ(way_in(wishes, {}, {.named = {says(kPeer, kAnother)}}).code(), Errc::wrong_ring);
  EXPECT_EQ(way_in(wishes, {}, {.named = {silent(kPeer)}}).code(), Errc::unreachable);
}

}  // namespace
}  // namespace chordfs::test
