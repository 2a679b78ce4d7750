// Which calls return at once under a directory delegation, and which wait for the ring.
#include <chrono>
#include <string>

#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

class WriteBack : public BedTest {
 protected:
  bool is_create_cached() {
    return time_of([&] { make(far, dir, std::to_string(++names_)); }) == 0s;
  }
  bool gets_delegation() {
    for (int i = 0; i < 300; ++i)
      if (is_create_cached()) return true;
    return false;
  }
  Duration time_to_save(const std::string& name, std::size_t bytes) {
    const auto handle = call(far, [&](FileSystem& files) { return files.create(dir, name, {}, {}); }).value().handle;
    return time_of(
        [&] { run(far, [&](FileSystem& files) { return write_and_close(files, handle, std::string(bytes, 'x')); }); });
  }

 private:
  int names_ = 0;
};

TEST_F(WriteBack, CloseWaitsOnlyForMoreThan1MiB) {
  EXPECT_EQ(time_to_save("small", 1U << 20), 0s);
  wait(1s);
  EXPECT_GT(time_to_save("large", (1U << 20) + 100'000), 0s);
}

TEST_F(WriteBack, BlocksHoldUpAClosedFileForHalfASecond) {
  network().options().refuse = [](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.has_put_block()) return Error{Errc::timed_out, "the node hangs"};
    return {};
  };
  ASSERT_EQ(time_to_save("closed", 100'000), 0s);
  wait(500ms + 50ms);
  far.die();
  EXPECT_EQ(read(near, "closed").size(), 100'000U);
}

TEST_F(WriteBack, ADelegationIsReturnedAfter10SWithoutUse) {
  for (int i = 0; i < 2; ++i) {
    wait(9500ms);
    EXPECT_TRUE(is_create_cached());
  }
  wait(11'100ms);
  EXPECT_FALSE(is_create_cached());
}

TEST_F(WriteBack, EachWayToMakeALockNameWaits) {
  for (const std::string suffix : {"lock", ".lck", ".pid", ".txt"}) {
    SCOPED_TRACE(suffix);
    const bool is_lock = suffix != ".txt";
    for (const auto& object : {NewObject(), kNewDirectory, NewObject{.type = wire::FILE_SYMLINK, .target = "host"}})
      EXPECT_EQ(time_of([&] { make(far, dir, std::to_string(object.type) + suffix, object); }) > 0s, is_lock);
    make(far, dir, "source");
    EXPECT_EQ(time_of([&] { EXPECT_EQ(rename(far, "source", "renamed" + suffix), Errc::ok); }) > 0s, is_lock);
  }
}

TEST_F(WriteBack, TwoMountsWithinTenMinutesShareADirectoryForSevenDays) {
  skip(9min + 50s);
  make(near, dir, "theirs");
  skip(std::chrono::days(7) - 1min);
  EXPECT_FALSE(gets_delegation());
  skip(2min);
  EXPECT_TRUE(gets_delegation());
}

TEST_F(WriteBack, MountsThatAreOverTenMinutesApartShareNothing) {
  skip(10min + 10s);
  make(near, dir, "theirs");
  skip(10min + 10s);
  EXPECT_TRUE(gets_delegation());
}

TEST(ImmutableFile, TakesWritesAgainWhenAnotherMountHasClearedTheFlag) {
  Bed bed;
  const auto handle = Bed::open(bed.far, bed.file);
  bed.set(bed.far, {.flags = kFlagImmutable});
  EXPECT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::not_permitted);
  bed.set(bed.near, {.flags = 0});
  EXPECT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::ok);
}

}  // namespace
}  // namespace chordfs
