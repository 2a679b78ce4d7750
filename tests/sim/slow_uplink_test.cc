// Recalls from a mount whose flush takes longer than kFlushStallMax.
#include <gtest/gtest.h>

#include <string>

#include "fuse/fs/cache/unsent.h"
#include "fuse/fs/data/upload_window.h"
#include "proto/snapshots/catalog.h"
#include "tests/sim/scenario_test.h"
#include "tests/sim/two_mounts.h"

namespace chordfs {
namespace {

/// Blocks and the link are scaled down together.
class SlowUplink : public TwoMounts {
 protected:
  static constexpr std::size_t kBlock = 32U << 10, kSize = 100 * kBlock, kRate = 6 * kBlock;

  void SetUp() override {
    TwoMounts::SetUp();
    fs::kWriteBlockBytes = kBlock;
  }
  void open_file() {
    far_->run([&](FileSystem& files) -> awaitable<void> {
      const auto file = co_await files.create(kRootIno, "file", {}, {});
      ino_ = file->attr.ino();
      far_handle_ = file->handle;
    });
    near_->run([&](FileSystem& files) -> awaitable<void> { near_handle_ = (co_await files.open(ino_))->handle; });
  }
  /// Returns with as much dirty data as the mount takes.
  void write_behind(std::size_t rate = kRate, std::size_t size = kSize) {
    far_->run([&](FileSystem& files) -> awaitable<void> {
      for (int i = 0; i < 5; ++i) {
        EXPECT_TRUE(co_await files.write(far_handle_, 0, Bytes::copy("x")));
        co_await files.client().runtime().sleep(200ms);
      }
      network().limit_uplink(far_->host(), rate);
      for (std::size_t at = 0; at < size; at += kBlock)
        EXPECT_TRUE(co_await files.write(far_handle_, at, Bytes::take(std::string(kBlock, 'x'))));
    });
    written_ = ring_.world().now();
  }
  std::uint64_t size_seen_nearby() {
    std::uint64_t size = 0;
    near_->run([&](FileSystem& files) -> awaitable<void> {
      const auto attr = co_await files.get_attributes(ino_);
      EXPECT_TRUE(attr);
      if (attr) size = attr->size();
    });
    return size;
  }
  void lock_nearby() {
    near_->run([&](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await try_lock(files, near_handle_, 0)); });
  }
  void shrink_window() {
    fs::kUploadWindowMin = 2 * kBlock;
    far_->unmount();
    far_.emplace(ring_);
  }
  /// The replies to renewals come too late, so `far_` hears of no recall.
  void delay_replies() {
    network().options().latency = [&](const SimHost&, const SimHost& to) {
      return &to == &far_->host() ? kLeaseFor : Duration();
    };
  }
  /// `far_` keeps a released lock, and a mapped page of that file waits behind the writes to another one.
  void queue_mapped_page(std::size_t write_bytes);
  void read_closed_file(Duration lookup_takes);
  Duration waited() { return ring_.world().now() - written_; }

  Ino ino_ = 0;
  Handle far_handle_ = 0, near_handle_ = 0;
  Time written_{};
};

TEST_P(SlowUplink, AnotherWriterWaitsForTheFlush) {
  open_file();
  write_behind();
  EXPECT_EQ(size_seen_nearby(), kSize);
  EXPECT_GT(waited(), kFlushAbandonedAfter);
  near_->run(
      [&](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await write_and_close(files, near_handle_, "y")); });
  far_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.sync(far_handle_, ino_));
    EXPECT_TRUE((co_await contents_of(files, ino_)).value_or("") == "y" + std::string(kSize - 1, 'x'));
  });
}

TEST_P(SlowUplink, ABlockMayTakeAMinute) {
  constexpr std::size_t kLarge = 1U << 20;
  fs::kWriteBlockBytes = kLarge;
  open_file();
  near_->run([](FileSystem& files) -> awaitable<void> { co_return files.client().set_timeout(10min); });
  write_behind(kLarge / 65, kLarge);
  EXPECT_EQ(size_seen_nearby(), kLarge);
}

TEST_P(SlowUplink, UploadsThatAreRepeatedInVainAreGivenUp) {
  open_file();
  near_->run([](FileSystem& files) -> awaitable<void> { co_return files.client().set_timeout(10min); });
  network().options().serves_refused = true;
  network().options().refuse = [](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.has_put_block()) return Error{Errc::unavailable, "too few holders answer"};
    return {};
  };
  write_behind(kBlock / 2, 8 * kBlock);
  EXPECT_LT(size_seen_nearby(), kBlock);
  network().options().refuse = {};
}

TEST_P(SlowUplink, AMountWhoseRepliesComeTooLateIsWaitedFor) {
  open_file();
  write_behind();
  delay_replies();
  EXPECT_EQ(size_seen_nearby(), kSize);
  network().options().latency = {};
}

TEST_P(SlowUplink, AFreeRangeIsLockedAfterTheHandOver) {
  open_file();
  far_->run([&](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await try_lock(files, far_handle_, 0)); });
  write_behind();
  near_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await try_lock(files, near_handle_, 9));
    EXPECT_FALSE(co_await try_lock(files, near_handle_, 0));
  });
  EXPECT_GT(waited(), kFlushAbandonedAfter);
}

void SlowUplink::queue_mapped_page(std::size_t write_bytes) {
  shrink_window();
  open_file();
  Handle other = 0;
  far_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await try_lock(files, far_handle_, 0));
    wire::FileLock unlock;
    unlock.set_owner(1);
    EXPECT_TRUE(co_await files.lock(far_handle_, unlock, nullptr));
    other = (co_await files.create(kRootIno, "other", {}, {}))->handle;
    for (int i = 0; i < 5; ++i) EXPECT_TRUE(co_await files.write(other, 0, Bytes::copy("x")));
  });
  network().limit_uplink(far_->host(), kRate);
  far_->begin([other, write_bytes](FileSystem& files) -> awaitable<void> {
    for (std::size_t at = 0; at < kSize; at += write_bytes)
      EXPECT_TRUE(co_await files.write(other, at, Bytes::take(std::string(write_bytes, 'x'))));
  });
  ring_.world().run_for(100ms);
  far_->begin([this](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.write(far_handle_, 0, Bytes::copy("page"), 0, Source::mapping));
  });
  written_ = ring_.world().now();
}

TEST_P(SlowUplink, TheHandOverWaitsForAMappedPageBehindAnotherFile) {
  queue_mapped_page(kSize);
  lock_nearby();
  EXPECT_GT(waited(), kFlushStallMax);
  EXPECT_EQ(size_seen_nearby(), 4U);
}

TEST_P(SlowUplink, TheHandOverIsWaitedForIfItsRecallComesTooLate) {
  queue_mapped_page(kSize);
  delay_replies();
  lock_nearby();
  EXPECT_EQ(size_seen_nearby(), 4U);
  network().options().latency = {};
}

TEST_P(SlowUplink, LaterWritesDoNotOvertakeAMappedPage) {
  queue_mapped_page(4 * kBlock);
  lock_nearby();
  EXPECT_LT(waited(), kFlushStallMax);
  EXPECT_EQ(size_seen_nearby(), 4U);
  ring_.world().run_for(30s);
}

TEST_P(SlowUplink, ASnapshotHasTheDirtyData) {
  open_file();
  write_behind();
  near_->run([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await take_snapshot(dynamic_cast<RingClient&>(files.client()), kRootIno, "snapshot"));
    wire::Attr found;
    found.set_ino(kRootIno);
    for (const auto& name : {std::string(kSnapshotsName), std::string("snapshot"), std::string("file")})
      found = (co_await files.lookup(found.ino(), name)).value_or(wire::Attr());
    EXPECT_EQ(found.size(), kSize);
  });
}

TEST_P(SlowUplink, AListingWaitsForTheJournal) {
  constexpr std::size_t kFiles = 60;
  for (const auto* tunable = Tunable::first; tunable != nullptr; tunable = tunable->next)
    if (tunable->name == "kBatchBytesMax") tunable->set(4096);
  Ino dir = 0;
  far_->run([&](FileSystem& files) -> awaitable<void> {
    dir = (co_await files.make(kRootIno, "directory", kNewDirectory, {}))->ino();
    for (const auto* name : {"a", "b", "c"}) {
      EXPECT_TRUE(co_await files.make(dir, name, {}, {}));
      co_await files.client().runtime().sleep(100ms);
    }
    network().limit_uplink(far_->host(), 12'000);
    for (std::size_t i = 3; i < kFiles; ++i) {
      const auto file = co_await files.create(dir, std::to_string(i), {}, {});
      EXPECT_TRUE(co_await write_and_close(files, file->handle, std::string(3000, 'x')));
    }
  });
  near_->run([&](FileSystem& files) -> awaitable<void> {
    const auto entries = co_await files.read_directory(dir, 0, 2 * kFiles, false);
    EXPECT_EQ(entries ? entries->size() : 0, kFiles);
  });
}

void SlowUplink::read_closed_file(Duration lookup_takes) {
  constexpr std::size_t kFile = 900'000;
  fs::kWriteBlockBytes = 1U << 20;
  far_->run([&](FileSystem& files) -> awaitable<void> {
    const auto dir = (co_await files.make(kRootIno, "directory", kNewDirectory, {}))->ino();
    for (const auto* name : {"a", "b", "c"}) {
      EXPECT_TRUE(co_await files.make(dir, name, {}, {}));
      co_await files.client().runtime().sleep(100ms);
    }
    const auto file = co_await files.create(dir, "file", {}, {});
    ino_ = file->attr.ino();
    co_await files.client().runtime().sleep(100ms);
    network().limit_uplink(far_->host(), 32'000);
    network().options().refuse = [this, until = ring_.world().now() + lookup_takes](
                                     const SimHost&, const Request& request) -> Result<void> {
      if (request.header.has_put_block() && ring_.world().now() < until)
        return Error{Errc::busy, "the holders are not found yet"};
      return {};
    };
    EXPECT_TRUE(co_await write_and_close(files, file->handle, std::string(kFile, 'x')));
  });
  delay_replies();
  EXPECT_EQ(size_seen_nearby(), kFile);
  network().options().latency = {};
}

TEST_P(SlowUplink, AReaderWaitsForTheBlocksOfAClosedFile) {
  read_closed_file(0s);
}

TEST_P(SlowUplink, AReaderWaitsForTheBlocksWhileTheirHoldersAreLookedUp) {
  read_closed_file(kLeaseFor);
}

TEST_P(SlowUplink, DirtyDataIsBoundedByTheRate) {
  shrink_window();
  open_file();
  write_behind();
  EXPECT_EQ(size_seen_nearby(), kSize);
  EXPECT_LT(waited(), 2 * fs::kUploadQueueTime);
}

TEST_P(SlowUplink, AFlushThatFindsNoSpaceIsGivenUp) {
  open_file();
  write_behind();
  network().options().refuse = [](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.has_put_block()) return Error{Errc::disk_full, "the disks are full"};
    return {};
  };
  EXPECT_LT(size_seen_nearby(), kSize);
  EXPECT_LT(waited(), 2 * kFlushStallMax);
}

TEST_P(SlowUplink, AFlushIsWaitedForAgainAfterAShortLackOfSpace) {
  open_file();
  network().options().refuse = [left = 8](const SimHost&, const Request& request) mutable -> Result<void> {
    if (request.header.has_put_block() && left-- > 0) return Error{Errc::disk_full, "the disks are full"};
    return {};
  };
  write_behind();
  EXPECT_EQ(size_seen_nearby(), kSize);
}

TEST_P(SlowUplink, AMountThatDiesInItsFlushIsGivenUp) {
  open_file();
  write_behind();
  ring_.world().after(3s, [&] { far_->host().power_off(); });
  EXPECT_LT(size_seen_nearby(), kSize);
  EXPECT_LT(waited(), 3s + 2 * kWriterGrace);
}

INSTANTIATE_TEST_SUITE_P(Sim, SlowUplink, each_of({.quick = 1, .deep = 10}), seed_name);

}  // namespace
}  // namespace chordfs
