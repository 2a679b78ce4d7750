#include "proto/rpc/stream/reach.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace chordfs {
namespace {

using boost::asio::ip::make_address;
using ::testing::HasSubstr;

TEST(Reach, LoopbackIsOnlyForThisMachine) {
  const auto loopback = make_address("127.0.0.1"), debian = make_address("127.0.1.1");
  EXPECT_EQ(reach_note("127.0.0.1", loopback, {"10.9.0.1", "10.9.0.2"}),
            "only this machine reaches it (--listen 10.9.0.1 lets others join)");
  EXPECT_THAT(reach_note("localhost", loopback, {}), HasSubstr("--listen ADDR"));
  EXPECT_THAT(reach_note("node7", debian, {"10.9.0.1"}), HasSubstr("node7 means 127.0.1.1 here (see /etc/hosts)"));
  EXPECT_EQ(reach_note("node7", make_address("10.9.0.1"), {"10.9.0.1"}), "");
}

TEST(Reach, AnAddressMeansItself) {
  for (auto* text : {"127.0.0.1", "::1"}) EXPECT_EQ(address_here(text), make_address(text));
}

TEST(Reach, ThisMachineSeesItselfAtTheAddressThatItAsksFor) {
  EXPECT_EQ(address_towards("127.0.0.1"), "127.0.0.1");
  EXPECT_EQ(address_towards("no such host"), "");
}

}  // namespace
}  // namespace chordfs
