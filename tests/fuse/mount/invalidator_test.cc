#include "fuse/mount/page_cache/invalidator.h"

#include <gtest/gtest.h>
#include <pthread.h>

#include <atomic>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <functional>
#include <optional>
#include <set>

#include "proto/rpc/os/asio_runtime.h"
#include "tests/proto/rpc/manual_runtime.h"
#include "tests/proto/rpc/paced_runtime.h"

namespace chordfs::mount {
namespace {

constexpr std::uint64_t kPage = 4096;
constexpr Ino kFile = 7, kOther = 8;

/// Pages as the kernel has them: who drops them waits for those that are locked.
class Pages {
 public:
  void drop(Ino ino, std::uint64_t begin, std::uint64_t end) {
    std::unique_lock lock(mutex_);
    for (auto page = pages_.lower_bound({ino, begin / kPage});
         page != pages_.end() && page->first == ino && (end == 0 || page->second < end / kPage);
         page = pages_.lower_bound({ino, begin / kPage})) {
      if (!locked_.contains(*page)) {
        pages_.erase(page);
        continue;
      }
      waiting_.insert(gettid());
      changed_.wait(lock);
      waiting_.erase(gettid());
    }
  }
  bool waits(pid_t thread) {
    std::lock_guard lock(mutex_);
    return waiting_.contains(thread);
  }
  void fill(Ino ino, std::uint64_t first, std::uint64_t count) {
    std::lock_guard lock(mutex_);
    for (auto page = first; page < first + count; ++page) pages_.insert({ino, page});
  }
  void set_locked(Ino ino, std::uint64_t first, std::uint64_t count, bool locked) {
    std::lock_guard lock(mutex_);
    for (auto page = first; page < first + count; ++page)
      if (locked)
        locked_.insert({ino, page});
      else
        locked_.erase({ino, page});
    if (locked) pages_.insert(locked_.begin(), locked_.end());
    changed_.notify_all();
  }
  std::set<std::uint64_t> of(Ino ino) {
    std::lock_guard lock(mutex_);
    std::set<std::uint64_t> found;
    for (const auto& [file, page] : pages_)
      if (file == ino) found.insert(page);
    return found;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::set<std::pair<Ino, std::uint64_t>> pages_, locked_;
  std::set<pid_t> waiting_;
};

using Left = std::set<std::uint64_t>;

struct InvalidatorTest : testing::Test {
  InvalidatorTest() { invalidator.start(kernel()); }
  ~InvalidatorTest() override {
    pages.set_locked(kFile, 0, 100, false);
    run(invalidator.stop());
  }

  Invalidator::Kernel kernel() {
    auto drop_and_count = [this](Ino ino, std::uint64_t begin, std::uint64_t end) {
      pages.drop(ino, begin, end);
      if (drops == 0 && after_first_drop) after_first_drop();
      ++drops;
    };
    auto raise_size = [this](Ino ino, std::uint64_t size) {
      ++raises;
      pages.drop(ino, size - kPage, size);
    };
    return {.drop = drop_and_count,
            .waits = [this](pid_t thread) { return pages.waits(thread); },
            .raise_size = raise_size};
  }

  void run(awaitable<void> task) { run_to_end(io, std::move(task)); }
  void drop(Ino ino) { run(invalidator.drop_pages(ino)); }

  /// Is still under way after a while, and ends after `event`.
  void drop_once(const std::function<void()>& event) {
    run([](InvalidatorTest& test, const std::function<void()>& news) -> awaitable<void> {
      bool dropped = false;
      asio::co_spawn(
          test.io, [&test]() { return test.invalidator.drop_pages(kFile); },
          [&dropped](std::exception_ptr) { dropped = true; });
      co_await test.runtime.sleep(50ms);
      EXPECT_FALSE(dropped);
      news();
      while (!dropped) co_await test.runtime.sleep(1ms);
    }(*this, event));
  }

  asio::io_context io;
  PacedRuntime runtime{io};
  Pages pages;
  std::atomic<int> drops = 0, raises = 0;
  std::function<void()> after_first_drop;  ///< The invalidator's thread calls this.
  Invalidator invalidator{runtime};
};

TEST_F(InvalidatorTest, AllPagesOfOneFileGo) {
  pages.fill(kFile, 0, 10);
  pages.fill(kOther, 0, 2);
  drop(kFile);
  EXPECT_EQ(pages.of(kFile), Left());
  EXPECT_EQ(pages.of(kOther), Left({0, 1}));
}

TEST_F(InvalidatorTest, ADropWaitsWhileNoThreadCanBeStarted) {
  pthread_attr_t usual, huge;
  ASSERT_EQ(pthread_getattr_default_np(&usual), 0);
  ASSERT_EQ(pthread_attr_init(&huge), 0);
  ASSERT_EQ(pthread_attr_setstacksize(&huge, std::size_t{1} << 60), 0);
  ASSERT_EQ(pthread_setattr_default_np(&huge), 0);
  pages.fill(kFile, 0, 10);
  drop_once([&] { pthread_setattr_default_np(&usual); });
  EXPECT_EQ(pages.of(kFile), Left());
  pthread_attr_destroy(&huge);
  pthread_attr_destroy(&usual);
}

TEST_F(InvalidatorTest, ADropIsSkippedOnlyIfNoPageWasFilledSinceTheLastOne) {
  const auto is_skipped = [this] {
    const int before = drops;
    run(invalidator.drop_pages_if_any(kFile));
    return drops == before;
  };
  EXPECT_FALSE(is_skipped());
  EXPECT_TRUE(is_skipped());
  {
    const auto read = invalidator.reading(kFile, 0, kPage);
    EXPECT_FALSE(is_skipped());
  }
  EXPECT_FALSE(is_skipped());
  EXPECT_TRUE(is_skipped());
  std::ignore = invalidator.writing(kFile, 0, kPage, false);
  EXPECT_FALSE(is_skipped());
}

TEST_F(InvalidatorTest, RaisesOfTheSizeShareAThreadAndDoNotWaitForALockedPage) {
  pages.set_locked(kFile, 0, 1, true);
  for (std::size_t caller = 0; caller <= kInvalidatorThreads; ++caller) run(invalidator.raise_size(kFile, kPage));
  EXPECT_EQ(raises, 1);
  drop(kOther);
}

TEST_F(InvalidatorTest, RaisesOfAGrowingFileLeaveThreadsForOtherFiles) {
  pages.set_locked(kFile, 0, 1, true);
  run([](InvalidatorTest& test) -> awaitable<void> {
    const auto grow = [&test]() -> awaitable<void> {
      for (std::uint64_t size = kPage; size <= kPage + kInvalidatorThreads; ++size) {
        co_await test.invalidator.throttle_raises(kFile);
        co_await test.invalidator.raise_size(kFile, size);
      }
    };
    bool has_grown = false;
    asio::co_spawn(test.io, grow, [&has_grown](const std::exception_ptr&) { has_grown = true; });
    while (test.raises < 8) co_await test.runtime.sleep(1ms);
    co_await test.invalidator.drop_pages(kOther);
    co_await test.runtime.sleep(1s);
    EXPECT_EQ(test.raises, 8);
    test.pages.set_locked(kFile, 0, 1, false);
    while (!has_grown) co_await test.runtime.sleep(1ms);
  }(*this));
}

TEST_F(InvalidatorTest, ThoseOfAReadUnderWayAreNotWaitedFor) {
  pages.fill(kFile, 0, 20);
  pages.set_locked(kFile, 4, 4, true);
  auto read = invalidator.reading(kFile, 4 * kPage, 4 * kPage);
  drop(kFile);
  EXPECT_EQ(pages.of(kFile), Left({4, 5, 6, 7}));
}

TEST_F(InvalidatorTest, NorTheLastPageOfAWriteIfItIsLocked) {
  pages.fill(kFile, 0, 20);
  pages.set_locked(kFile, 9, 1, true);
  auto write = invalidator.writing(kFile, 5 * kPage, 4 * kPage + 100, false);
  drop(kFile);
  EXPECT_EQ(pages.of(kFile), Left({9}));
}

TEST_F(InvalidatorTest, ButThatPageGoesIfItIsNot) {
  pages.fill(kFile, 0, 20);
  auto write = invalidator.writing(kFile, 5 * kPage, 4 * kPage + 100, false);
  auto whole = invalidator.writing(kFile, 12 * kPage, 2 * kPage, false);
  drop(kFile);
  EXPECT_EQ(pages.of(kFile), Left());
}

TEST_F(InvalidatorTest, APageThatIsBothReadAndWrittenIsTheRead) {
  pages.fill(kFile, 0, 20);
  pages.set_locked(kFile, 9, 1, true);
  auto write = invalidator.writing(kFile, 9 * kPage, 100, false);
  auto read = invalidator.reading(kFile, 8 * kPage, 4 * kPage);
  drop(kFile);
  EXPECT_EQ(pages.of(kFile), Left({8, 9, 10, 11}));
}

TEST_F(InvalidatorTest, AMappedPageThatIsWrittenBackIsWaitedFor) {
  pages.fill(kFile, 0, 3);
  pages.set_locked(kFile, 1, 1, true);
  std::optional write(invalidator.writing(kFile, kPage, kPage, true));
  drop_once([&] { write.reset(); });
  EXPECT_EQ(pages.of(kFile), Left({1}));
}

TEST_F(InvalidatorTest, ButNotForEver) {
  ManualRuntime clock(io);
  Invalidator clocked(clock);
  clocked.start(kernel());
  pages.fill(kFile, 0, 3);
  auto write = clocked.writing(kFile, kPage, kPage, true);
  bool dropped = false;
  asio::co_spawn(io, clocked.drop_pages(kFile), [&dropped](const std::exception_ptr&) { dropped = true; });
  // The clock stands still until the thread has done its part and the short polling timer has given way to a long one.
  while (!dropped && clock.until_next_timer() < 100ms) io.run_one();
  EXPECT_EQ(pages.of(kFile), Left({1}));

  clock.advance(100ms);
  run(runtime.sleep(5ms));
  EXPECT_FALSE(dropped) << "the write is still under way";
  clock.advance(600ms);
  run(runtime.sleep(5ms));
  EXPECT_TRUE(dropped) << "the leader waits only 800 ms for a lease (kLeaseHold)";
  run(clocked.stop());
}

TEST_F(InvalidatorTest, ARequestThatWeHearOfLateIsLeftOutThen) {
  pages.fill(kFile, 0, 20);
  pages.set_locked(kFile, 4, 4, true);
  std::optional<Invalidator::Locked> read;
  drop_once([&] { read.emplace(invalidator.reading(kFile, 4 * kPage, 4 * kPage)); });
  EXPECT_EQ(pages.of(kFile), Left({4, 5, 6, 7}));
}

TEST_F(InvalidatorTest, WhatWasAnsweredIsWaitedForAgain) {
  pages.set_locked(kFile, 4, 1, true);
  {
    auto read = invalidator.reading(kFile, 4 * kPage, kPage);
  }
  drop_once([&] { pages.set_locked(kFile, 4, 1, false); });
  EXPECT_EQ(pages.of(kFile), Left());
}

TEST_F(InvalidatorTest, LockedPagesOfOneFileDoNotHoldUpAnother) {
  pages.set_locked(kFile, 0, 1, true);
  pages.fill(kOther, 0, 2);
  for (int i = 0; i < 100; ++i) invalidator.drop_pages_later(kFile);
  drop(kOther);
  EXPECT_EQ(pages.of(kOther), Left());
}

TEST_F(InvalidatorTest, LaterMeansOnceMoreForWhatCameMeanwhile) {
  pages.set_locked(kFile, 0, 1, true);
  // These pages come too late for the first drop, so only a second one can remove them.
  after_first_drop = [this] { pages.fill(kFile, 0, 2); };
  for (int i = 0; i < 4; ++i) invalidator.drop_pages_later(kFile);
  pages.set_locked(kFile, 0, 1, false);
  // The limit only ends a test that has failed. The pause after it gives a third drop the chance to show.
  for (const auto limit = runtime.now() + 60s; drops < 2 && runtime.now() < limit;) run(runtime.sleep(1ms));
  run(runtime.sleep(20ms));
  EXPECT_EQ(drops.load(), 2) << "all requests that come during a drop share one more drop";
  EXPECT_EQ(pages.of(kFile), Left());
}

TEST_F(InvalidatorTest, WaitingForADropBeginsNoOther) {
  pages.set_locked(kFile, 0, 1, true);
  asio::co_spawn(io, invalidator.drop_pages(kFile), [](const std::exception_ptr&) {});
  run(runtime.sleep(1ms));
  bool is_finished = false;
  asio::co_spawn(io, invalidator.finish_drops(kFile), [&](const std::exception_ptr&) { is_finished = true; });
  run(runtime.sleep(20ms));
  EXPECT_FALSE(is_finished);
  pages.set_locked(kFile, 0, 1, false);
  while (!is_finished) run(runtime.sleep(1ms));
  EXPECT_EQ(pages.of(kFile), Left());
  EXPECT_EQ(drops.load(), 1);
}

TEST_F(InvalidatorTest, AWritePastPagesDropsThoseFromItsOwnOn) {
  pages.fill(kFile, 0, 10);
  run(invalidator.drop_pages_from(kFile, 6 * kPage + 100));
  EXPECT_EQ(pages.of(kFile), Left({0, 1, 2, 3, 4, 5}));
}

TEST_F(InvalidatorTest, TheNextOneDropsOnlyWhatWasReadOrWrittenThereSince) {
  run(invalidator.drop_pages_from(kFile, 6 * kPage));
  {
    auto read = invalidator.reading(kFile, 0, 6 * kPage);
  }
  pages.fill(kFile, 0, 10);  // As if nobody had told of the last four.
  run(invalidator.drop_pages_from(kFile, 6 * kPage));
  EXPECT_EQ(pages.of(kFile).size(), 10);
  {
    auto read = invalidator.reading(kFile, 6 * kPage, 100);
  }
  run(invalidator.drop_pages_from(kFile, 6 * kPage));
  EXPECT_EQ(pages.of(kFile).size(), 6);
  pages.fill(kFile, 0, 10);
  {
    auto write = invalidator.writing(kFile, 6 * kPage, kPage, false);
  }
  run(invalidator.drop_pages_from(kFile, 6 * kPage));
  EXPECT_EQ(pages.of(kFile).size(), 6);
}

TEST_F(InvalidatorTest, AReadUnderWayIsOldOnceSomethingWasWrittenPastItsPages) {
  auto first = invalidator.reading(kFile, 0, kPage), last = invalidator.reading(kFile, 4 * kPage, kPage);
  run(invalidator.drop_pages_from(kFile, 4 * kPage + 10));
  EXPECT_FALSE(first.is_old());
  EXPECT_TRUE(last.is_old());
  EXPECT_FALSE(last.is_old());
}

TEST_F(InvalidatorTest, PagesThatADropLeftOutGoWithTheNext) {
  for (const bool is_write : {true, false}) {
    {
      const auto read = invalidator.reading(kFile, 0, kPage);
      pages.fill(kFile, 0, 1);
      run(is_write ? invalidator.drop_pages_from(kFile, 0) : invalidator.drop_pages(kFile));
    }
    invalidator.note_new_file(kFile);
    EXPECT_EQ(pages.of(kFile), Left({0}));
    run(invalidator.drop_pages_from(kFile, 0));
    EXPECT_EQ(pages.of(kFile), Left());
  }
}

TEST_F(InvalidatorTest, APageThatIsFilledDuringADropIsRemembered) {
  pages.set_locked(kFile, 4, 1, true);
  drop_once([&] {
    std::ignore = invalidator.writing(kFile, 0, kPage, false);
    pages.set_locked(kFile, 4, 1, false);
  });
  EXPECT_FALSE(invalidator.is_settled_from(kFile, 0));
}

TEST_F(InvalidatorTest, AFileThatGrowsToTheSameSizeAgainIsRaisedAgain) {
  for (const int round : {1, 2}) {
    run(invalidator.raise_size(kFile, kPage));
    EXPECT_EQ(raises, round);
  }
}

TEST(WaitsUninterruptibly, NotThisThreadNorOneThatIsNoMore) {
  EXPECT_FALSE(waits_uninterruptibly(gettid()));
  EXPECT_FALSE(waits_uninterruptibly(0));
}

}  // namespace
}  // namespace chordfs::mount
