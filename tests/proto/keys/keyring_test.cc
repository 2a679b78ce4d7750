#include "proto/keys/keyring.h"

#include <gmock/gmock.h>

#include <fstream>

#include "tests/proto/keys/keys_of.h"

namespace chordfs {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
namespace fs = std::filesystem;

class KeyringTest : public ::testing::Test {
 protected:
  TestDirectory directory_;
  Keyring keyring_{directory_.path() / "keys"};
  const TestRing ring_{kRing};
};

TEST_F(KeyringTest, KeepsAKeyForItsUserAlone) {
  EXPECT_TRUE(keyring_.empty());
  EXPECT_EQ(keyring_.find(kRing).code(), Errc::not_found);
  ASSERT_TRUE(keyring_.keep(ring_.founder()));
  const auto found = keyring_.find(kRing);
  ASSERT_TRUE(found);
  EXPECT_EQ((*found)->says.key, ring_.founder().says.key);
  EXPECT_TRUE((*found)->ring_key) << "a founder signs for others";
  EXPECT_EQ(fs::status(keyring_.directory()).permissions(), fs::perms(0700));
  EXPECT_EQ(fs::status(keyring_.file_of(kRing)).permissions(), fs::perms(0600));
  EXPECT_THAT(keyring_.rings(), ElementsAre(kRing));
}

TEST_F(KeyringTest, ReadsAKeyAgainWhenItHasChanged) {
  ASSERT_TRUE(keyring_.keep(ring_.founder()));
  ASSERT_TRUE(keyring_.find(kRing));
  const auto next = ring_.member(Role::ro, "reader");
  ASSERT_TRUE(Keyring(keyring_.directory()).keep(next));
  EXPECT_EQ((*keyring_.find(kRing))->says.key, next.says.key);
  EXPECT_FALSE((*keyring_.find(kRing))->ring_key);
  keyring_.remove(kRing);
  EXPECT_EQ(keyring_.find(kRing).code(), Errc::not_found);
}

TEST_F(KeyringTest, TheFirstKeyStaysIfThatIsWanted) {
  const auto first = ring_.member(Role::node, "first");
  EXPECT_EQ((*keyring_.keep_first(first))->says.name, "first");
  EXPECT_EQ((*keyring_.keep_first(ring_.member(Role::node, "second")))->says.name, "first");
}

TEST_F(KeyringTest, WhatOthersCanReadIsRefused) {
  ASSERT_TRUE(keyring_.keep(ring_.founder()));
  const auto file = keyring_.file_of(kRing);
  fs::permissions(file, fs::perms(0644));
  const auto found = keyring_.find(kRing);
  EXPECT_EQ(found.code(), Errc::not_permitted);
  EXPECT_EQ(found.error().context,
            file.string() + " can be read by others: chmod 600 it, and revoke the key if somebody may have read it");
  fs::permissions(file, fs::perms(0440));
  EXPECT_TRUE(keyring_.find(kRing)) << "so systemd hands out credentials";
}

TEST_F(KeyringTest, DamagedFileSaysSo) {
  ASSERT_TRUE(keyring_.keep(ring_.founder()));
  const auto file = keyring_.file_of(kRing);
  fs::resize_file(file, fs::file_size(file) / 2);
  const auto found = keyring_.find(kRing);
  EXPECT_EQ(found.code(), Errc::corrupt);
  EXPECT_THAT(found.error().context, HasSubstr("restore it, or join again"));
}

TEST(MemberKey, PartsOfDifferentKeysDoNotFit) {
  const TestRing ring(kRing), other(kOtherRing);
  const auto a = ring.member(Role::rw, "a"), b = ring.member(Role::rw, "b");
  EXPECT_EQ(MemberKey::of(a.own, b.certificate, a.ring, nullptr).code(), Errc::corrupt);
  EXPECT_EQ(MemberKey::of(a.own, a.certificate, other.founder().ring, nullptr).code(), Errc::corrupt);
  EXPECT_EQ(MemberKey::of(a.own, a.certificate, a.ring, a.own).code(), Errc::corrupt);
  EXPECT_EQ(MemberKey::of(a.own, nullptr, a.ring, nullptr).code(), Errc::corrupt);
}

}  // namespace
}  // namespace chordfs
