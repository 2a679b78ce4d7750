// Access times and the birth time.
#include <chrono>

#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

using FileTimes = BedTest;

TEST_F(FileTimes, AReadSetsTheAccessTimeAfterAChangeAndOnceADay) {
  auto& files = files_of(far);
  files.keep_access_times();
  const auto handle = open(far, file, Access::read_only);
  const auto read_sets_atime = [&] {
    const auto before = lookup(far, dir, "file").value().atime();
    pread(far, handle);
    files.accessed(file);
    wait(2s);
    return lookup(far, dir, "file").value().atime() > before;
  };
  EXPECT_TRUE(read_sets_atime());
  skip(24h - 1min);
  EXPECT_FALSE(read_sets_atime());
  skip(2min);
  EXPECT_TRUE(read_sets_atime());
  write(near, "333");
  EXPECT_TRUE(read_sets_atime());
  set(near, {.mode = 0600});
  EXPECT_TRUE(read_sets_atime());
  set(near, {.flags = kFlagNoAtime});
  EXPECT_FALSE(read_sets_atime());
}

TEST_F(FileTimes, TheBirthTimeIsThatOfTheCreateAndStays) {
  const auto now = far.host().runtime().wall_now();
  file = make(far, dir, "born");
  const auto born = lookup(near, dir, "born").value().born();
  EXPECT_LT(std::chrono::abs(Duration(born - now)), 50ms);
  wait(1s);
  write(near, "333");
  set(near, {.mode = 0600, .mtime = 5});
  ASSERT_EQ(rename(near, "born", "file"), Errc::ok);
  EXPECT_EQ(lookup(far, dir, "file").value().born(), born);
}

}  // namespace
}  // namespace chordfs
