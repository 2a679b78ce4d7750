// One write(2) that appends stays in one piece, although the kernel sends it in parts.
#include <gtest/gtest.h>

#include <string>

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

TEST_F(Appends, AreNotSplitByACommitThatWasQueued) {
  int flushes = 0;
  const auto flush = [&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.flush(handle_));
    ++flushes;
  };
  far.begin([&](FileSystem& files) -> awaitable<void> {
    auto& runtime = files.client().runtime();
    EXPECT_TRUE(co_await files.append(handle_, 0, Bytes::copy("a"), 0));
    TaskGroup tasks(runtime);
    for (int i = 0; i < 2; ++i) tasks.spawn("flush", flush(files));
    co_await runtime.sleep(10us);
    EXPECT_TRUE(co_await files.append(handle_, 0, Bytes::copy("b"), 1));
    EXPECT_EQ(flushes, 0);
    co_await tasks.join();
  });
  wait(1s);
  EXPECT_EQ(flushes, 1);
  append_part("c", 0);
  wait(1s);
  EXPECT_EQ(flushes, 2);
  EXPECT_EQ(read(near), "111abc");
}

}  // namespace
}  // namespace chordfs
