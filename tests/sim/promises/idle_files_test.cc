// Which pages the kernel of a mount that is cut off may keep.
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

struct OpenedFile {
  const char* name;
  Access access;
  Duration age;
  bool is_locked = false, keeps_pages = false;
};

TEST(IdleFiles, KeepTheirPagesUntilTheMountHearsOfAChange) {
  for (const auto& one : {OpenedFile{.name = "idle", .access = Access::read_only, .age = 61s, .keeps_pages = true},
                          {.name = "executed", .access = Access::execute, .age = 0s, .keeps_pages = true},
                          {.name = "fresh", .access = Access::read_only, .age = 55s},
                          {.name = "writable", .access = Access::read_write, .age = 61s},
                          {.name = "locked", .access = Access::read_only, .age = 61s, .is_locked = true}}) {
    SCOPED_TRACE(one.name);
    bool has_pages = false;
    Bed bed;
    bed.set_dirsync();
    bed.wait(one.age);
    Bed::files_of(bed.far).when_pages_are_old([&](Ino) { has_pages = false; },
                                              [&](Ino) -> awaitable<void> {
                                                has_pages = false;
                                                co_return;
                                              });
    const auto handle = Bed::open(bed.far, bed.file, one.access);
    if (one.is_locked) ASSERT_EQ(Bed::lock(bed.far, handle, Bed::byte_lock(0, wire::FileLock::SHARED)), Errc::ok);
    // The first answer to an idle mount comes without a lease.
    bed.wait(100ms);
    has_pages = true;
    ASSERT_EQ(Bed::pread(bed.far, handle), "111");
    ASSERT_TRUE(has_pages);
    bed.far.cut_off();
    bed.write(bed.near, "333");
    EXPECT_EQ(has_pages, one.keeps_pages);
    bed.wait(70s);
    EXPECT_EQ(has_pages, one.keeps_pages);
    bed.reconnect();
    EXPECT_FALSE(has_pages);
  }
}

}  // namespace
}  // namespace chordfs
