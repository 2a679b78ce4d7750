#include "proto/wire/posix/acl.h"

#include <gtest/gtest.h>

#include <initializer_list>

namespace chordfs {

namespace {
enum Tag { owner = 1, user = 2, group = 4, named_group = 8, mask = 16, others = 32 };
struct Entry {
  Tag tag;
  int permissions;
  int id = -1;
};

std::string list(std::initializer_list<Entry> entries) {
  std::string value{2, 0, 0, 0};
  for (const auto& entry : entries) {
    value += {static_cast<char>(entry.tag), 0, static_cast<char>(entry.permissions), 0};
    for (int byte = 0; byte < 4; ++byte) value += static_cast<char>(entry.id >> (8 * byte));
  }
  return value;
}

Acl acl(std::initializer_list<Entry> entries) {
  auto parsed = Acl::parse(list(entries));
  EXPECT_TRUE(parsed);
  return *parsed;
}
bool whole(std::initializer_list<Entry> entries) {
  return Acl::parse(list(entries)).has_value();
}

TEST(Acl, TheFirstMatchingClassDecidesWithinTheMask) {
  constexpr Acl::Owner kOwner{.uid = 1, .gid = 10};
  const auto acl = *Acl::parse(
      list({{owner, 4}, {user, 7, 2}, {group, 0}, {named_group, 2, 11}, {named_group, 4, 12}, {mask, 6}, {others, 6}}));
  const auto permits = [&](std::uint32_t wanted, std::uint32_t uid, std::uint32_t first = 0, std::uint32_t last = 0) {
    return acl.permits(wanted, kOwner, uid, [=](std::uint32_t gid) { return gid >= first && gid <= last; });
  };
  EXPECT_FALSE(permits(2, 1)) << "the owner does not count among the others";
  EXPECT_TRUE(permits(6, 2));
  EXPECT_FALSE(permits(1, 2)) << "masked";
  EXPECT_FALSE(permits(4, 3, 10, 10)) << "nor does a member of the group";
  EXPECT_TRUE(permits(4, 3, 10, 12));
  EXPECT_FALSE(permits(6, 3, 11, 12)) << "one entry must have all bits";
  EXPECT_TRUE(permits(6, 3));
  EXPECT_FALSE(Acl::from_mode(0640).permits(2, kOwner, 3, [](std::uint32_t) { return true; }));
}

TEST(Acl, IsWrittenAsItWasRead) {
  auto value = list({{owner, 7}, {user, 6, 1000}, {group, 5}, {mask, 7}, {others, 0}});
  EXPECT_EQ(Acl::parse(value)->value(), value);
}

TEST(Acl, WhatIsNotWholeIsRefused) {
  EXPECT_TRUE(whole({{owner, 7}, {group, 5}, {others, 0}}));
  EXPECT_FALSE(whole({{group, 5}, {others, 0}}));
  EXPECT_FALSE(whole({{owner, 7}, {owner, 7}, {group, 5}, {others, 0}}));
  EXPECT_FALSE(whole({{group, 5}, {owner, 7}, {others, 0}}));
  EXPECT_FALSE(whole({{owner, 8}, {group, 5}, {others, 0}}));
  EXPECT_FALSE(whole({{owner, 7}, {user, 6}, {group, 5}, {mask, 7}, {others, 0}})) << "a named user without a name";
  EXPECT_FALSE(whole({{owner, 7}, {user, 6, 1}, {group, 5}, {others, 0}})) << "named ones need a mask";
  EXPECT_TRUE(whole({{owner, 7}, {user, 6, 1}, {user, 6, 2}, {group, 5}, {named_group, 1, 3}, {mask, 7}, {others, 0}}));
  EXPECT_FALSE(Acl::parse("").has_value());
  EXPECT_FALSE(Acl::parse(std::string(4, '\2')).has_value());
  EXPECT_FALSE(Acl::parse(list({{owner, 7}, {group, 5}, {others, 0}}) + "x").has_value());
}

TEST(Acl, TheMasksPermissionsAreTheGroupBits) {
  EXPECT_EQ(acl({{owner, 7}, {group, 5}, {others, 1}}).mode(), 0751U);
  EXPECT_EQ(acl({{owner, 6}, {user, 7, 1}, {group, 5}, {mask, 2}, {others, 0}}).mode(), 0620U);
}

TEST(Acl, ChmodSetsTheMaskAndLeavesTheGroup) {
  auto changed = acl({{owner, 7}, {user, 7, 1}, {group, 5}, {mask, 7}, {others, 0}});
  changed.set_mode(0614);
  EXPECT_EQ(changed.value(), list({{owner, 6}, {user, 7, 1}, {group, 5}, {mask, 1}, {others, 4}}));
}

TEST(Acl, ANewObjectAllowsWhatBothAllow) {
  auto inherited = acl({{owner, 7}, {user, 7, 1}, {group, 5}, {mask, 7}, {others, 5}});
  EXPECT_EQ(inherited.create_with(02666), 02664U);
  EXPECT_EQ(inherited.value(), list({{owner, 6}, {user, 7, 1}, {group, 5}, {mask, 6}, {others, 4}}));
}
TEST(Acl, TheMaskLimitsGroupsButNeitherTheOwnerNorOthers) {
  const auto masked = acl({{owner, 6}, {user, 0, 2}, {group, 6}, {named_group, 6, 11}, {mask, 4}, {others, 6}});
  const auto permits = [&](std::uint32_t wanted, std::uint32_t uid, std::uint32_t own) {
    return masked.permits(wanted, {.uid = 1, .gid = 10}, uid, [=](std::uint32_t gid) { return gid == own; });
  };
  for (const auto gid : {10U, 11U}) {
    EXPECT_TRUE(permits(4, 3, gid));
    EXPECT_FALSE(permits(2, 3, gid));
    EXPECT_FALSE(permits(4, 2, gid)) << "the user's own entry decides";
  }
  EXPECT_TRUE(permits(2, 1, 10));
  EXPECT_TRUE(permits(2, 11, 2)) << "a uid is no gid";
  EXPECT_FALSE(whole({{owner, 7}, {group, 5}, {named_group, 6, 1}, {others, 0}}));
}

TEST(Acl, UsersAndGroupsAreMappedApartAndUnmappedOnesLeftOut) {
  auto mapped = acl({{owner, 7}, {user, 6, 1}, {user, 6, 2}, {group, 5}, {named_group, 4, 1}, {mask, 7}, {others, 0}});
  mapped.renumber([](Acl::Named kind, std::uint32_t id) {
    return id == 1 ? std::optional(kind == Acl::Named::user ? 0U : 20U) : std::nullopt;
  });
  EXPECT_EQ(mapped.value(), list({{owner, 7}, {user, 6, 0}, {group, 5}, {named_group, 4, 20}, {mask, 7}, {others, 0}}));
}

}  // namespace

}  // namespace chordfs
