// Small requests are bounded by their bytes, so many are in flight at once. Small synced writes take one sync.
#include "fuse/fs/cache/disk_cache.h"
#include "proto/base/at_once.h"
#include "tests/sim/speed/bed.h"

namespace chordfs {
namespace {

constexpr std::size_t kCallers = 48;

TEST(Windows, SmallReadsDoNotWaitForEachOther) {
  constexpr std::size_t kStride = 256U << 10;
  SpeedBed bed;
  Ino file = 0;
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(file, co_await make_file(files, kRootIno, "file", kCallers * kStride, 'x'));
    co_return Result<void>();
  });
  bed.remount(kCacheBytesMin);
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    std::vector<Handle> handles;
    for (std::size_t i = 0; i <= kCallers; ++i) {
      CO_TRY(const auto opened, co_await files.open(file));
      handles.push_back(opened.handle);
    }
    CO_TRY_VOID(co_await files.read(handles.back(), kPageBytes, kPageBytes, Destination::program));
    auto& runtime = files.client().runtime();
    const auto before = runtime.counts().of(kBlocksAskedFor);
    std::optional<std::uint64_t> in_flight;
    CO_TRY_VOID(co_await at_once(runtime, kCallers, kCallers, [&](std::size_t i) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.read(handles[i], i * kStride + 4 * kPageBytes, kPageBytes, Destination::program));
      in_flight = in_flight.value_or(runtime.counts().of(kBlocksAskedFor) - before);
      co_return Result<void>();
    }));
    EXPECT_EQ(in_flight, kCallers);
    co_return Result<void>();
  });
}

TEST(Windows, ReadsThatWaitForOneBlockHoldUpNoOthers) {
  SpeedBed bed;
  std::vector<Ino> inodes;
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto* name : {"stuck", "other"}) {
      CO_TRY(inodes.emplace_back(), co_await make_file(files, kRootIno, name, 1U << 20, 'x'));
    }
    co_return Result<void>();
  });
  bed.remount(kCacheBytesMin);
  /// The first block that is asked for takes a minute.
  struct Stalling final : fs::DiskCache {
    explicit Stalling(Runtime& mount) : runtime(mount) {}
    awaitable<std::optional<Bytes>> read(fs::BlockRange /*range*/) override {
      if (reads++ == 0) co_await runtime.sleep(1min);
      co_return std::nullopt;
    }
    void write(fs::BlockRange /*range*/, Bytes /*bytes*/) override {}
    Runtime& runtime;
    int reads = 0;
  } disk(bed.mount().host().runtime());
  const auto began = bed.now();
  bed.run([&](FileSystem& files) {
    files.use_disk_cache(disk);
    return at_once(disk.runtime, kCallers, kCallers, [&](std::size_t i) -> awaitable<Result<void>> {
      if (i == 0) co_await disk.runtime.sleep(1s);
      CO_TRY_VOID(co_await contents_of(files, inodes[i == 0 ? 1 : 0]));
      EXPECT_TRUE(i > 0 || bed.now() - began < 2s);
      co_return Result<void>();
    });
  });
}

TEST(Windows, SmallPutsDoNotWaitForEachOther) {
  SpeedBed bed({.arc_bits = 0, .disk = {.latency = {.sync = 20ms}}});
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    std::vector<Handle> handles;
    for (std::size_t i = 0; i < kCallers; ++i) {
      CO_TRY(const auto opened, co_await files.create(kRootIno, std::to_string(i), {.mode = 0644}, {}));
      handles.push_back(opened.handle);
    }
    auto& runtime = files.client().runtime();
    const auto before = runtime.counts().of("requests to arcs");
    const auto stored = bed.ring().blocks().acknowledged();
    co_return co_await at_once(runtime, kCallers + 1, kCallers + 1, [&](std::size_t i) -> awaitable<Result<void>> {
      if (i < kCallers) co_return co_await write_and_close(files, handles[i], std::string(30'000, 'x'));
      co_await runtime.sleep(15ms);
      EXPECT_EQ(bed.ring().blocks().acknowledged(), stored);
      EXPECT_GE(runtime.counts().of("requests to arcs") - before, kCallers);
      co_return Result<void>();
    });
  });
}

TEST(Syncs, ASyncedAppendTakesLessThanTwoOnEachNode) {
  constexpr std::size_t kFirstBytes = 1U << 20, kRecordBytes = 32U << 10, kAppends = 100;
  SpeedBed bed;
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto log, co_await make_file(files, kRootIno, "log", kFirstBytes, 'x'));
    CO_TRY(const auto opened, co_await files.open(log));
    const auto syncs = bed.ring().disk(0).syncs();
    const auto blocks = bed.ring().blocks().acknowledged();
    std::string expected(kFirstBytes, 'x');
    for (std::size_t i = 0; i < kAppends; ++i) {
      const std::string record(kRecordBytes - 10'000 * (i % 2), static_cast<char>('a' + i % 26));
      CO_TRY_VOID(co_await files.append(opened.handle, expected.size(), Bytes::copy(record)));
      CO_TRY_VOID(co_await files.sync(opened.handle, log));
      expected += record;
    }
    EXPECT_LE(bed.ring().disk(0).syncs() - syncs, 3 * kAppends / 2);
    EXPECT_LE(bed.ring().blocks().acknowledged() - blocks, kAppends / 10);
    CO_TRY(const auto contents, co_await contents_of(files, log));
    EXPECT_TRUE(contents == expected);
    co_return Result<void>();
  });
}

}  // namespace
}  // namespace chordfs
