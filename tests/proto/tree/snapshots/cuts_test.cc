// Ranges that are cut and not cleaned yet: the value of the record, and what readers and writers see of a file
// meanwhile.
#include "proto/tree/data/cuts.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {
namespace {

using tree::Cuts;
using Ranges = std::vector<Cuts::Range>;

TEST(CutsTest, RangesJoinWhereTheyMeet) {
  Cuts cuts;
  cuts.add({10, 20});
  cuts.add({30, 40});
  cuts.add({20, 25});
  EXPECT_EQ(cuts.all(), (Ranges{{10, 25}, {30, 40}}));
  cuts.add({5, 35});
  EXPECT_EQ(cuts.all(), (Ranges{{5, 40}}));
}

TEST(CutsTest, WhatIsTakenOutSplits) {
  Cuts cuts;
  cuts.add({10, 40});
  cuts.remove({20, 30});
  EXPECT_EQ(cuts.all(), (Ranges{{10, 20}, {30, 40}}));
  cuts.remove({0, 15});
  cuts.remove({35, 100});
  EXPECT_EQ(cuts.all(), (Ranges{{15, 20}, {30, 35}}));
  EXPECT_EQ(cuts.without({0, 33}), (Ranges{{0, 15}, {20, 30}}));
  EXPECT_EQ(cuts.without({16, 18}), Ranges());
  EXPECT_TRUE(Cuts::is_value(cuts.value()));
  EXPECT_FALSE(Cuts::is_value(cuts.value().substr(1)));
}

constexpr std::uint64_t kCell = 10, kCells = 9'000;

/// A file of many small extents: every ten bytes have their own block, or are loose.
class ManyExtents : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(world.refused({create(10), insert(kRootIno, "f", 10)}), Errc::ok);
    write(0, kCells);
  }
  void TearDown() override {
    EXPECT_EQ(world.broken(), "");
    EXPECT_EQ(read(), bytes);
  }
  /// Of cells.
  void write(std::uint64_t from, std::uint64_t to) {
    std::vector<wire::Extent> extents;
    if (bytes.size() < to * kCell) bytes.resize(to * kCell);
    for (auto cell = from; cell < to; ++cell) {
      const auto number = ++written;
      const bool is_loose = cell % 3 == 0;
      const auto letter = static_cast<char>('a' + number % 26);
      extents.push_back(is_loose ? loose(cell * kCell, std::string(kCell, letter))
                                 : extent(cell * kCell, kCell, number));
      std::fill_n(bytes.begin() + static_cast<std::ptrdiff_t>(cell * kCell), kCell,
                  is_loose ? letter : kLetters + number);
    }
    ASSERT_EQ(world.refused({write_extents(10, std::move(extents))}), Errc::ok);
  }
  void truncate(std::uint64_t size) {
    ASSERT_EQ(world.refused({resize(10, size)}), Errc::ok);
    bytes.resize(size);
  }
  void punch(std::uint64_t from, std::uint64_t to) {
    ASSERT_EQ(world.refused({make_hole(10, from, to)}), Errc::ok);
    for (auto at = from; at < std::min(to, bytes.size()); ++at) bytes[at] = 0;
  }
  std::vector<std::uint64_t> read() {
    std::vector<std::uint64_t> found(world.attr(10).size());
    for (std::uint64_t at = 0;;) {
      const auto map = world.read_map(10, at);
      for (const auto& one : map.extents()) {
        for (std::uint64_t i = 0; i < one.length(); ++i)
          found.at(one.offset() + i) = one.block().empty() ? static_cast<std::uint64_t>(one.data().at(i))
                                                           : kLetters + number_of_block(one.block());
        at = one.offset() + one.length();
      }
      if (map.end()) return found;
    }
  }
  std::uint64_t held() { return world.attr(10).allocated() / kCell; }
  std::size_t cuts() { return Cuts::of(world.records(0), 10).size(); }
  bool to_be_cleaned() {
    const auto listed = world.outbox();
    const auto& entries = listed.outbox();
    return !entries.empty() && entries.rbegin()->orphan() == 10 && entries.rbegin()->named_again();
  }
  /// Returns how many portions that took.
  int clean_all() {
    int portions = 0;
    while (error_of(world.clean(10)) == Errc::ok) ++portions;
    EXPECT_EQ(error_of(world.clean(10)), Errc::not_found);
    return portions;
  }

  static constexpr std::uint64_t kLetters = 256;
  World world;
  std::vector<std::uint64_t> bytes;  ///< A letter, or kLetters and the number of the block; 0: none.
  std::uint64_t written = 0;
};

TEST_F(ManyExtents, AreCutAtOnceAndRemovedInPortions) {
  truncate(0);
  EXPECT_EQ(held(), kCells - tree::kExtentsPerPortion);
  truncate(kCells * kCell);
  EXPECT_EQ(read(), bytes) << "a hole when it grows again";
  EXPECT_TRUE(to_be_cleaned());
  const auto version = world.attr(10).version();
  EXPECT_EQ(clean_all(), kCells / tree::kExtentsPerPortion);
  EXPECT_EQ(world.attr(10).version(), version);
  EXPECT_EQ(held(), 0U);
  EXPECT_FALSE(to_be_cleaned());
}

TEST_F(ManyExtents, AreCleanedAlsoOfAFileWithoutANameWhichStays) {
  truncate(kCells / 2 * kCell);
  ASSERT_EQ(world.refused({remove(kRootIno, "f", 10), unlink(10)}), Errc::ok);
  EXPECT_TRUE(to_be_cleaned());
  clean_all();
  EXPECT_EQ(read(), bytes);
  ASSERT_EQ(world.outbox().outbox().rbegin()->orphan(), 10U) << "still an orphan";
  EXPECT_FALSE(to_be_cleaned());
}

TEST_F(ManyExtents, ArePurgedWithWhatIsCut) {
  truncate(kCells / 2 * kCell);
  EXPECT_EQ(error_of(world.purge(10)), Errc::not_found) << "it has a name";
  ASSERT_EQ(world.refused({remove(kRootIno, "f", 10), unlink(10)}), Errc::ok);
  while (world.purge(10).found() != 0) EXPECT_EQ(world.broken(), "");
  EXPECT_EQ(error_of(world.get_inode(10)), Errc::bad_handle);
  EXPECT_EQ(world.broken(), "");
  ASSERT_EQ(world.refused({create(10), insert(kRootIno, "f", 10)}), Errc::ok);
  bytes.clear();
}

TEST_F(ManyExtents, WritesBetweenWhatIsCutLeaveFewRanges) {
  truncate(0);
  truncate(kCells * kCell);
  for (std::uint64_t cell = 0; cell < kCells; cell += 10) {
    write(cell, cell + 1);
    ASSERT_LE(cuts(), tree::kCutsMax + 1);
  }
}

TEST_F(ManyExtents, ReadAsTheyShouldWhateverComesBetween) {
  std::minstd_rand chance(1);
  auto below = [&](std::uint64_t n) { return chance() % n; };
  for (int i = 0; i < 150; ++i) {
    const auto few = i % 3 != 0;
    const auto from = below(kCells * kCell), to = from + 1 + below(few ? 50 * kCell : kCells * kCell);
    switch (below(5)) {
      case 0:
        truncate(from);
        break;
      case 1:
        punch(from, to);
        break;
      case 2:
        if (bytes.size() < to) truncate(to);
        break;
      case 3:
        write(from / kCell, to / kCell + 1);
        break;
      case 4:
        world.clean(10);
    }
    ASSERT_EQ(read(), bytes);
    ASSERT_EQ(world.broken(), "");
  }
}

TEST(CutsOfAnOlderLevel, AreMadeInOneEntry) {
  World world(0, kLevelFirst);
  ASSERT_EQ(world.refused({create(10), insert(kRootIno, "f", 10)}), Errc::ok);
  std::vector<wire::Extent> extents;
  for (std::uint64_t i = 0; i < 2 * tree::kExtentsPerPortion; ++i) extents.push_back(extent(i * kCell, kCell, i + 1));
  ASSERT_EQ(world.refused({write_extents(10, std::move(extents)), resize(10, 0)}), Errc::ok);
  EXPECT_EQ(world.attr(10).allocated(), 0U);
  EXPECT_EQ(error_of(world.clean(10)), Errc::invalid) << "as ever";
  EXPECT_EQ(world.broken(), "");
}

}  // namespace
}  // namespace chordfs::tree_test
