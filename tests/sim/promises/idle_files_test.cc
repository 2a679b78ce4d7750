// Which pages the kernel of a mount that is cut off may keep, and what the reader of an open file sees.
#include <cstdint>
#include <set>
#include <string>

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

TEST(IdleFiles, LoseTheirPagesAfterAnOutageExactlyIfTheyHaveChanged) {
  for (const std::string change : {"none", "overwrite", "truncate", "hole"}) {
    SCOPED_TRACE(change);
    std::set<Ino> cached;
    Bed bed;
    bed.set_dirsync();
    Bed::files_of(bed.far).when_pages_are_old([&](Ino ino) { cached.erase(ino); },
                                              [&](Ino ino) -> awaitable<void> {
                                                cached.erase(ino);
                                                co_return;
                                              });
    const auto handle = Bed::open(bed.far, bed.file, Access::execute);
    bed.wait(100ms);
    ASSERT_EQ(Bed::pread(bed.far, handle), "111");
    cached.insert(bed.file);
    bed.far.cut_off();
    bed.wait(2s);
    const auto rival = Bed::open(bed.near, bed.file);
    if (change == "overwrite")
      Bed::run(bed.near, [&](FileSystem& files) { return write_and_close(files, rival, "333"); });
    if (change == "truncate") bed.set(bed.near, {.size = 1});
    if (change == "hole")
      Bed::run(bed.near, [&](FileSystem& files) { return files.allocate(rival, 0, 1, Allocate::hole); });
    ASSERT_TRUE(cached.contains(bed.file));
    bed.reconnect();
    EXPECT_EQ(cached.contains(bed.file), change == "none");
    bed.write(bed.near, "444");
    EXPECT_FALSE(cached.contains(bed.file));
  }
}

TEST(OpenFiles, SeekAndReadSeeEachChangeOfEitherMount) {
  constexpr std::uint64_t kUnit = 1U << 16;
  for (const auto access : {Access::read_only, Access::read_write})
    for (const bool is_local : {false, true}) {
      SCOPED_TRACE(testing::Message() << "read-only: " << (access == Access::read_only) << ", local: " << is_local);
      Bed bed;
      auto& host = is_local ? bed.far : bed.near;
      bed.set(host, {.size = 0});
      const auto reader = Bed::open(bed.far, bed.file, access), writer = Bed::open(host, bed.file);
      // Each character is a unit of data or of a hole.
      const auto expect_layout = [&](const std::string& layout) {
        SCOPED_TRACE(layout);
        for (std::size_t unit = 0; unit <= layout.size(); ++unit) {
          const auto seek = [&](Seek what) {
            const auto at =
                Bed::call(bed.far, [&](FileSystem& files) { return files.seek(reader, unit * kUnit, what); }).value();
            return at ? *at / kUnit : std::string::npos;
          };
          EXPECT_EQ(seek(Seek::data), layout.find('x', unit));
          EXPECT_EQ(seek(Seek::hole), unit < layout.size() ? (layout + '-').find('-', unit) : std::string::npos);
          const auto byte = Bed::call(bed.far, [&](FileSystem& files) { return files.read(reader, unit * kUnit, 1); });
          EXPECT_EQ(byte.value().view() == "x", layout[unit] == 'x');
        }
      };
      const auto data = Bytes::take(std::string(kUnit, 'x'));
      bed.set(host, {.size = 3 * kUnit});
      expect_layout("---");
      Bed::run(host, [&](FileSystem& files) { return files.write(writer, kUnit, data); });
      expect_layout("-x-");
      Bed::run(host, [&](FileSystem& files) { return files.append(writer, 3 * kUnit, data); });
      expect_layout("-x-x");
      Bed::run(host, [&](FileSystem& files) { return files.allocate(writer, kUnit, kUnit, Allocate::hole); });
      expect_layout("---x");
      bed.set(host, {.size = 2 * kUnit});
      expect_layout("--");
    }
}

}  // namespace
}  // namespace chordfs
