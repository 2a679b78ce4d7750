// One write(2) that appends stays in one piece, although the kernel sends it in parts.
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "fuse/fs/core/transactions.h"
#include "proto/wire/posix/amount.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

class Appends : public BedTest {
 protected:
  Appends() {
    set_dirsync();
    handle_ = open_for_caching(file);
  }

  void append_part(const std::string& bytes, std::uint64_t rest) {
    run(far, [&](FileSystem& files) { return files.append(handle_, 0, Bytes::copy(bytes), rest); });
  }
  void begin_other_append() {
    near.begin([this](FileSystem& files) -> awaitable<void> {
      const auto opened = co_await files.open(file);
      EXPECT_TRUE(co_await files.append(opened.value().handle, 0, Bytes::copy("-"), 0));
    });
  }

  Handle handle_ = 0;
};

TEST_F(Appends, WaitForAStarvedProgram) {
  append_part("a", 0);
  append_part("b", 1);
  begin_other_append();
  wait(1500ms);
  append_part("c", 0);
  wait(1s);
  EXPECT_EQ(read(near), "111abc-");
}

TEST_F(Appends, DoNotWaitForEverForAKilledProgram) {
  append_part("a", 0);
  append_part("b", 1);
  begin_other_append();
  wait(2500ms);
  EXPECT_LT(time_of([&] { EXPECT_EQ(read(near), "111ab-"); }), 100ms);
}

TEST_F(Appends, CountAsProgressOfARecall) {
  append_part("a", 0);
  append_part("b", 10);
  begin_other_append();
  for (std::uint64_t rest = 10; rest > 0; --rest) {
    wait(1500ms);
    append_part("c", rest - 1);
  }
  wait(1s);
  EXPECT_EQ(read(near), "111abcccccccccc-");
}

TEST_F(Appends, AreChargedToAQuotaAsAWhole) {
  const std::string part(1000, 'a');
  configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
  wire::SetQuota quota;
  quota.set_dir(dir);
  *quota.mutable_limit() = wire::amount_of(5500, 0);
  run(near, [&](FileSystem& files) { return files.set_limit(quota); });
  wait(15s);
  append_part(part, 3000);
  EXPECT_LT(time_of([&] {
              for (const std::uint64_t rest : {2000U, 1000U, 0U}) append_part(part, rest);
            }),
            1s);
  EXPECT_EQ(outcome(far, [&](FileSystem& files) { return files.append(handle_, 0, Bytes::copy(part), 1000); }),
            Errc::over_quota);
  EXPECT_EQ(stat().size(), 4003U);
}

TEST_F(Appends, ThatFillTheCacheTogetherDoNotWaitForEachOther) {
  const auto other = open(far, make(far, dir, "other"));
  const auto part = Bytes::take(std::string(1U << 20, 'a'));
  Duration longest{};
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    for (std::uint64_t left = 108; left-- > 0;) {
      const auto began = ring.world().now();
      CO_TRY_VOID(co_await files.append(left % 2 == 0 ? handle_ : other, 0, part, left / 2 * part.size()));
      longest = std::max(longest, ring.world().now() - began);
    }
    co_return Result<void>();
  });
  EXPECT_GT(longest, 100ms) << "the cache was never full";
  EXPECT_LT(longest, 1s);
}

TEST_F(Appends, AreNotSplitByACommitThatWasQueued) {
  int flushes = 0;
  const auto flush = [&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.flush(handle_));
    ++flushes;
  };
  far.begin([&](FileSystem& files) -> awaitable<void> {
    auto& runtime = files.client().runtime();
    TaskGroup tasks(runtime);
    for (const std::string_view record : {"a", "", "b"}) {
      if (!record.empty()) EXPECT_TRUE(co_await files.append(handle_, 0, Bytes::copy(record), 0));
      tasks.spawn("flush", flush(files));
      co_await runtime.sleep(10us);
    }
    EXPECT_TRUE(co_await files.append(handle_, 0, Bytes::copy("c"), 1));
    EXPECT_EQ(flushes, 0);
    co_await tasks.join();
  });
  wait(1s);
  EXPECT_EQ(flushes, 2) << "only the last one has anything left to commit";
  append_part("d", 0);
  wait(1s);
  EXPECT_EQ(flushes, 3);
  EXPECT_EQ(read(near), "111abcd");
}

}  // namespace
}  // namespace chordfs
