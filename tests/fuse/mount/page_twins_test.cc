#include "fuse/mount/page_cache/page_twins.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <memory>
#include <vector>

namespace chordfs::mount {
namespace {

class PageTwinsTest : public testing::Test {
 protected:
  using Ranges = std::vector<RangeSet::Range>;
  static constexpr Ino kFile = 7;

  PageTwinsTest() { restart(); }
  void restart() {
    auto left = memory;
    state.reset();
    memory = std::move(left);
    state = std::make_unique<State>(memory, 8 * page);
  }
  PageTwins& twins() { return state->twins; }
  void read() { twins().filled(kFile, {0, pages.size()}, pages, 5); }
  void read_other_file() { twins().filled(kFile + 1, {0, 9 * page}, std::string(9 * page, 'x'), 1); }
  bool lock(RangeSet::Range range, wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
    wire::FileLock wanted;
    wanted.set_type(type);
    wanted.set_start(range.from);
    wanted.set_end(range.to - 1);
    return twins().locked(kFile, 1, wanted, pages.size());
  }
  Ranges changes_after_stores(std::initializer_list<std::size_t> offsets) {
    auto dirty = pages;
    for (const auto offset : offsets) dirty[offset] = '!';
    return twins().changes_in(kFile, 0, dirty).ranges;
  }

  struct State {
    State(std::span<char> memory, std::size_t bytes_max) : memos(memory), twins(memos, bytes_max) {}
    fs::Memos memos;
    PageTwins twins;
  };
  const std::size_t page = static_cast<std::size_t>(getpagesize());
  const std::string pages = std::string(2 * page, '.');
  std::vector<char> memory = std::vector<char>(8 * fs::kSlabBytes);
  std::unique_ptr<State> state;
};

TEST_F(PageTwinsTest, ShortGapsAreWrittenUnlessALockEndsThere) {
  EXPECT_EQ(changes_after_stores({}), (Ranges{{0, 2 * page}}));
  read();
  EXPECT_EQ(twins().changes_in(kFile, 0, pages).generation, 5U);
  EXPECT_EQ(changes_after_stores({}), Ranges{});
  EXPECT_EQ(changes_after_stores({0, 1024, 2049, page - 1, page + 1}),
            (Ranges{{0, 1025}, {2049, 2050}, {page - 1, page + 2}}));
  lock({10, 20});
  EXPECT_EQ(changes_after_stores({10, 19}), (Ranges{{10, 20}}));
  lock({14, 15}, wire::FileLock::NONE);
  EXPECT_EQ(changes_after_stores({10, 13, 15, 19}), (Ranges{{10, 14}, {15, 20}}));
  lock({14, 15});
  EXPECT_EQ(changes_after_stores({10, 19}), (Ranges{{10, 20}}));
}

TEST_F(PageTwinsTest, AStoreOfTheOldValueCountsAfterAWriteOrAHole) {
  read();
  twins().written(kFile, 3, "new");
  twins().zeroed(kFile, {page - 2, page + 2});
  EXPECT_EQ(changes_after_stores({}), (Ranges{{3, 6}, {page - 2, page + 2}}));
  twins().filled(kFile, {0, 2 * page}, "..", 5);
  EXPECT_EQ(changes_after_stores({}), (Ranges{{2, 2 * page}}));
}

TEST_F(PageTwinsTest, ThePageOfALocksEndOutlastsEvictionAndTheWorker) {
  EXPECT_FALSE(lock({10, 2 * page}));
  read();
  EXPECT_TRUE(lock({10, 2 * page}));
  for (int worker = 0; worker < 3; ++worker, restart()) {
    read_other_file();
    EXPECT_EQ(changes_after_stores({10}), (Ranges{{10, 11}, {page, 2 * page}}));
  }
  lock({0, 20}, wire::FileLock::SHARED);
  EXPECT_EQ(changes_after_stores({18, 21}).size(), 3U);
  twins().released(kFile, 1);
  read_other_file();
  EXPECT_EQ(changes_after_stores({}), (Ranges{{0, 2 * page}}));
}

}  // namespace
}  // namespace chordfs::mount
