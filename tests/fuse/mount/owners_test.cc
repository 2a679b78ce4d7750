#include "fuse/mount/kernel/owners.h"

#include <gtest/gtest.h>

#include <array>

#include "proto/wire/posix/acl.h"

namespace chordfs::mount {
namespace {

std::string number(std::uint32_t value, int bytes) {
  std::string text;
  for (int i = 0; i < bytes; ++i) text.push_back(static_cast<char>(value >> (8 * i)));
  return text;
}

/// The kernel's form: tag, permissions, who.
std::string list(std::initializer_list<std::array<std::uint32_t, 3>> entries) {
  auto text = number(2, 4);
  for (const auto& [tag, permissions, id] : entries) text += number(tag, 2) + number(permissions, 2) + number(id, 4);
  return text;
}
constexpr std::uint32_t kNone = 0xFFFFFFFF;

TEST(IdMap, IsTheSameInTheFirstNamespace) {
  const IdMap map("         0          0 4294967295\n");
  EXPECT_TRUE(map.same());
  EXPECT_EQ(map.outside(1000), 1000);
  EXPECT_EQ(map.here(1000), 1000);
  EXPECT_TRUE(IdMap("").same()) << "without /proc";
}

TEST(IdMap, TranslatesRanges) {
  const IdMap map("0 1000 1\n1 100000 65536\n");
  EXPECT_FALSE(map.same());
  EXPECT_EQ(map.outside(0), 1000);
  EXPECT_EQ(map.outside(33), 100032);
  EXPECT_EQ(map.here(1000), 0);
  EXPECT_EQ(map.here(100000), 1);
  EXPECT_EQ(map.here(165535), 65536);
  EXPECT_EQ(map.here(165536), std::nullopt);
  EXPECT_EQ(map.here(0), std::nullopt) << "root outside is nobody here";
  EXPECT_EQ(map.outside(70000), kNobody);
}

TEST(Owners, ShowsWhatIsOpenToAllAsSomebodysHere) {
  const Owners owners{IdMap("0 1000 1\n"), IdMap("0 1000 1\n")};
  wire::Attr attr;
  attr.set_mode(0755);
  EXPECT_FALSE(owners.know(attr));
  EXPECT_EQ(owners.shown(attr).uid, kNobody);
  attr.set_mode(01777);
  EXPECT_EQ(owners.shown(attr).uid, 0);
  attr.set_uid(1000);
  attr.set_gid(1000);
  attr.set_mode(0600);
  EXPECT_TRUE(owners.know(attr));
  EXPECT_EQ(owners.shown(attr).gid, 0);
}

TEST(Owners, TranslatesAccessControlLists) {
  const Owners owners{IdMap("0 1000 10\n"), IdMap("0 2000 10\n")};
  const auto outside =
      list({{1, 7, kNone}, {2, 5, 1003}, {2, 6, 77}, {4, 5, kNone}, {8, 1, 2004}, {16, 7, kNone}, {32, 0, kNone}});
  const auto here = list({{1, 7, kNone}, {2, 5, 3}, {4, 5, kNone}, {8, 1, 4}, {16, 7, kNone}, {32, 0, kNone}});
  EXPECT_EQ(owners.acl_here(outside), here) << "user 77 does not exist here";
  EXPECT_EQ(owners.acl_here(owners.acl_outside(here)), here);
  EXPECT_TRUE(Acl::parse(owners.acl_here(outside)));
  EXPECT_EQ(owners.acl_here("no list"), "no list");
}

TEST(Owners, UsersAndGroupsHaveTheirOwnMaps) {
  const Owners owners{IdMap("10 1000 2\n"), IdMap("20 2000 2\n")};
  EXPECT_EQ(owners.users.outside(12), kNobody);
  for (const auto& [uid, gid, mode, shown_uid, shown_gid] :
       std::vector<std::array<std::uint32_t, 5>>{{1001, 2001, 0666, 11, 21},
                                                 {1001, 1001, 0464, 11, kNobody},
                                                 {1001, 1001, 0644, 11, 20},
                                                 {1001, 1001, 06755, 11, kNobody},
                                                 {2001, 2001, 0644, kNobody, 21},
                                                 {2001, 2001, 0664, 10, 21},
                                                 {0, 0, 0666, 10, 20}}) {
    wire::Attr attr;
    attr.set_uid(uid);
    attr.set_gid(gid);
    attr.set_type(wire::FILE_REGULAR);
    attr.set_mode(mode);
    EXPECT_EQ(owners.shown(attr).uid, shown_uid);
    EXPECT_EQ(owners.shown(attr).gid, shown_gid);
    EXPECT_EQ(owners.know(attr), uid == 1001 && gid == 2001);
  }
  EXPECT_FALSE(IdMap("0 0 1\n").same());
  EXPECT_FALSE((Owners{IdMap(""), owners.groups}.same()));
  EXPECT_FALSE((Owners{owners.users, IdMap("")}.same()));
}

TEST(Owners, AnUnknownOneIsShownAsNoUserOfTheNamespace) {
  wire::Attr attr;
  attr.set_mode(0600);
  attr.set_uid(1234);
  attr.set_gid(1234);
  for (const auto* map : {"0 100000 1", "0 100000 65536", "65536 300000 10\n0 100000 65536", "65534 2000 4294901761"}) {
    const Owners owners{IdMap(map), IdMap(map)};
    const auto shown = owners.shown(attr);
    EXPECT_EQ(owners.users.outside(shown.uid), kNobody) << map;
    EXPECT_EQ(owners.groups.outside(shown.gid), kNobody) << map;
  }
}

}  // namespace
}  // namespace chordfs::mount
