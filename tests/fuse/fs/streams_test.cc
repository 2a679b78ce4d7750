// These tests count the bytes that a mount fetches while programs read large files sequentially.
#include "fuse/fs/cache/active_streams.h"
#include "proto/base/at_once.h"
#include "tests/fuse/fs/delayed_client.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {
namespace {

class FetchCounter final : public ForwardingClient {
 public:
  explicit FetchCounter(Client& client) : ForwardingClient(client) {}

  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known) override {
    bytes += length;
    return ForwardingClient::get_block(std::move(block), offset, length, known);
  }

  std::uint64_t bytes = 0;
};

class Streams : public FileSystemTest {
 protected:
  static constexpr std::size_t kFileBytes = 24U << 20, kRequestBytes = 256U << 10;

  void SetUp() override { ASSERT_TRUE(world.run(files.start("reader"))); }
  void TearDown() override {
    world.run(files.stop());
    FileSystemTest::TearDown();
  }

  /// Each program reads a file of its own. After each request it repeats the one that lies `back` bytes earlier.
  double fetches_per_byte(std::size_t programs, std::size_t back = 0) {
    static const auto contents = pattern(kFileBytes);
    for (std::size_t i = 0; i < programs; ++i) a.save(root, std::to_string(i), contents);
    const auto read_file = [&](std::size_t i) -> awaitable<Result<void>> {
      CO_TRY(const auto attr, co_await files.lookup(root, std::to_string(i)));
      CO_TRY(const auto opened, co_await files.open(attr.ino()));
      for (std::size_t at = 0; at < kFileBytes; at += kRequestBytes) {
        CO_TRY(const auto bytes, co_await files.read(opened.handle, at, kRequestBytes));
        EXPECT_TRUE(bytes.view() == std::string_view(contents).substr(at, kRequestBytes));
        if (back > 0 && at >= back) CO_TRY_VOID(co_await files.read(opened.handle, at - back, kRequestBytes));
        co_await world.runtime().sleep(2ms);
      }
      co_await files.release(opened.handle);
      co_return Result<void>();
    };
    EXPECT_TRUE(world.run(at_once(world.runtime(), programs, programs, read_file)));
    return static_cast<double>(counter.bytes) / static_cast<double>(programs * kFileBytes);
  }

  LocalClient local{world.runtime(), ring};
  DelayedClient delayed{local, 5ms};
  FetchCounter counter{delayed};
  FileSystem files{counter, 4 * kCacheBytesMin};
};

TEST_F(Streams, FourShareTheCacheWithoutFetchingTwice) {
  EXPECT_NEAR(fetches_per_byte(4), 1, 0.05);
}

TEST_F(Streams, MoreThanTheCacheHoldsFetchOnlyWhatTheyRead) {
  EXPECT_NEAR(fetches_per_byte(16), 1, 0.05);
}

TEST_F(Streams, PagesThatTheKernelAsksForAgainAreStillCached) {
  EXPECT_NEAR(fetches_per_byte(1, 2U << 20), 1, 0.05);
}

TEST(ActiveStreams, ClosedAndIdleStreamsLeaveTheirShareToOthers) {
  fs::ActiveStreams streams;
  const Time start{};
  for (const Handle handle : {1, 2, 3}) streams.note_read(handle, start);
  EXPECT_EQ(streams.count_with(1, start), 3);
  EXPECT_EQ(streams.count_with(4, start), 4);
  streams.end(3);
  EXPECT_EQ(streams.count_with(1, start), 2);
  EXPECT_EQ(streams.count_with(1, start + fs::ActiveStreams::kIdleAfter), 1);
}

}  // namespace
}  // namespace chordfs
