// Calls end with the mount's timeout when every node is down.
#include "proto/base/at_once.h"
#include "tests/sim/growth_bed.h"

namespace chordfs {
namespace {

TEST(Outage, SyncsThatWaitForQueuedBlocksEndWithTheTimeout) {
  constexpr std::size_t kFiles = 40;
  GrowthBed bed(5, {.arc_bits = 5});
  auto& ring = bed.ring();
  std::vector<std::pair<Handle, Ino>> open;
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (std::size_t i = 0; i < kFiles; ++i) {
      CO_TRY(const auto ino, co_await make_file(files, kRootIno, std::to_string(i), 100'000, 'x'));
      CO_TRY(const auto file, co_await files.open(ino));
      open.emplace_back(file.handle, ino);
    }
    co_return co_await files.sync_all();
  });
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.host(node).crash();
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    auto& runtime = files.client().runtime();
    files.client().set_timeout(60s);
    const auto begun = runtime.now();
    co_return co_await at_once(runtime, kFiles, kFiles, [&](std::size_t i) -> awaitable<Result<void>> {
      auto done = co_await files.write(open[i].first, 0, Bytes::take(std::string(300'000, 'y')));
      if (done) done = co_await files.sync(open[i].first, open[i].second);
      EXPECT_EQ(done.code(), Errc::unavailable);
      EXPECT_GE((runtime.now() - begun) / 1s, 60);
      EXPECT_LE((runtime.now() - begun) / 1s, 90);
      co_return Result<void>();
    });
  });
}

}  // namespace
}  // namespace chordfs
