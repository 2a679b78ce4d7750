#include "fuse/fs/cache/listings.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "proto/wire/posix/names.h"

namespace chordfs::fs {
namespace {

/// Entries "name0", … with inodes from `first` on; every second one has attributes.
Listings::Page page(Ino dir, Ino first, int entries) {
  auto answer = std::make_shared<wire::QueryAnswer>();
  for (int i = 0; i < entries; ++i) {
    auto& entry = *answer->add_entries();
    entry.set_name(fmt::format("name{}", i));
    entry.set_ino(first + static_cast<Ino>(i));
    entry.set_cookie(cookie_of(name_hash(entry.name())));
    if (i % 2 == 0) entry.mutable_attr()->set_ino(entry.ino());
  }
  return {.dir = dir, .arc = 0, .since = 0, .answer = std::move(answer)};
}

TEST(Listings, FindNamesAndInodes) {
  Listings listings(1 << 20);
  listings.put(page(7, 100, 10));
  ASSERT_TRUE(listings.find(7, "name3").entry);
  EXPECT_EQ(listings.find(7, "name3").entry->ino(), 103);
  EXPECT_FALSE(listings.find(8, "name3").entry) << "another directory";
  EXPECT_FALSE(listings.find(7, "name10").entry);
  ASSERT_TRUE(listings.find(102).entry);
  EXPECT_EQ(listings.find(102).entry->name(), "name2");
  EXPECT_FALSE(listings.find(103).entry) << "the page does not tell its attributes";
}

TEST(Listings, KnowTheNewestPageOfAName) {
  Listings listings(1 << 20);
  listings.put(page(7, 100, 10));
  listings.put(page(7, 200, 10));
  EXPECT_EQ(listings.find(7, "name3").entry->ino(), 203);
  listings.forget(7, "name3");
  EXPECT_FALSE(listings.find(7, "name3").entry);
  EXPECT_TRUE(listings.find(7, "name4").entry);
}

TEST(Listings, GoOnBehindAnyCookie) {
  Listings listings(1 << 20);
  auto first = page(7, 100, 10);
  const auto behind_fifth = first.answer->entries(5).cookie(), behind_last = first.answer->entries(9).cookie();
  listings.put(std::move(first));
  EXPECT_EQ(listings.after(7, 0).from, 0);
  EXPECT_EQ(listings.after(7, behind_fifth).from, 6);
  EXPECT_FALSE(listings.after(7, behind_last).page) << "the directory goes on, and nobody has asked how";
  EXPECT_FALSE(listings.after(8, 0).page) << "another directory";

  auto next = page(7, 200, 3);
  next.after = behind_last;
  listings.put(std::move(next));
  EXPECT_EQ(listings.after(7, behind_last).from, 0);
}

TEST(Listings, StayWithinTheirMemory) {
  Listings listings(100'000);
  for (Ino dir = 1; dir <= 1000; ++dir) listings.put(page(dir, dir * 1000, 50));
  EXPECT_TRUE(listings.find(1000, "name3").entry);
  EXPECT_FALSE(listings.find(1, "name3").entry);
  EXPECT_FALSE(listings.find(1000).entry);
}

}  // namespace
}  // namespace chordfs::fs
