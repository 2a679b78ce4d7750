// What an unmount during an outage saves.
#include <set>
#include <string>
#include <vector>

#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

TEST(Unmount, Waits30SForTheRing) {
  for (const std::string state : {"in the journal", "open", "closed"})
    for (const auto outage : {28s, 110s}) {
      SCOPED_TRACE(testing::Message() << state << ", seconds: " << outage.count());
      Bed bed;
      auto& mount = Bed::files_of(bed.far);
      if (state != "in the journal") bed.set_dirsync();
      const auto handle = bed.open_for_caching(bed.file);
      bed.far.cut_off();
      ASSERT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::ok);
      if (state != "open") bed.far.begin([handle](FileSystem& files) { return files.release(handle); });
      bed.wait(1s);
      std::multiset<Ino> logged;
      mount.observe_losses([&](Loss loss) { logged.merge(loss.inodes); });
      bed.heal_after(outage);
      EXPECT_LT(bed.time_of([&] { bed.far.unmount(); }), 90s) << "systemd allows no more";
      EXPECT_EQ(mount.final_flush().has_value(), outage < 30s);
      EXPECT_EQ(logged.count(bed.file), outage > 30s ? 1U : 0U);
      EXPECT_EQ(bed.read(bed.near), outage < 30s ? "222" : "111");
    }
}

TEST(Unmount, WaitsOnceForManyFiles) {
  constexpr int kFiles = 300;
  for (const auto outage : {28s, 200s}) {
    Bed bed;
    const auto& mount = Bed::files_of(bed.far);
    bed.set_dirsync();
    Bed::run(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
      std::vector<Handle> handles;
      for (int i = 0; i < kFiles; ++i) {
        CO_TRY(const auto made, co_await files.create(bed.dir, std::to_string(i), {}, {}));
        handles.push_back(made.handle);
      }
      for (const auto handle : handles) CO_TRY_VOID(co_await files.write(handle, 0, Bytes::copy("dirty")));
      co_return Result<void>();
    });
    bed.far.cut_off();
    bed.heal_after(outage);
    EXPECT_LT(bed.time_of([&] { bed.far.unmount(); }), 90s) << "systemd allows no more";
    EXPECT_EQ(mount.final_flush().has_value(), outage < 30s);
    for (int i = 0; i < kFiles && outage < 30s; ++i) ASSERT_EQ(bed.read(bed.near, std::to_string(i)), "dirty");
  }
}

}  // namespace
}  // namespace chordfs
