// A file that was overwritten at random is rewritten when it is read in order, unless that would cost others.
#include <algorithm>

#include "fuse/fs/cache/known_contents.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/inode_flags.h"
#include "tests/sim/speed/bed.h"

namespace chordfs {
namespace {

constexpr std::size_t kMebibyte = 1U << 20, kImageMebibytes = 16, kRequest = 256U << 10, kOverwritesPerMebibyte = 100;

class Fragments : public testing::Test {
 protected:
  explicit Fragments(RingWorldOptions options = {.arc_bits = 6}) : bed_(std::move(options)) {}
  void SetUp() override {
    // As in a large file, each piece of the map then uses too little of a block of overwrites to fetch it whole.
    fs::kMapPieceBytes = 2 * kMebibyte;
    dir_ = bed_.make_directory(kRootIno, "images");
    bed_.run([&](FileSystem& files) { return make_image(files, dir_); });
    remount();
  }
  awaitable<Result<void>> make_image(FileSystem& files, Ino dir) {
    contents_.assign(kImageMebibytes * kMebibyte, '-');
    CO_TRY(image_, co_await make_file(files, dir, "image", contents_.size(), '-'));
    co_return co_await overwrite(files, kImageMebibytes * kOverwritesPerMebibyte);
  }
  void TearDown() override { fs::kMapPieceBytes = fs::kMapPieceBytesTunable.usual; }
  void remount() {
    bed_.remount();
    bed_.run([](FileSystem& files) -> awaitable<Result<void>> {
      files.defragment_on_read();
      co_return Result<void>();
    });
  }
  awaitable<Result<void>> overwrite(FileSystem& files, std::size_t count) {
    CO_TRY(const auto opened, co_await files.open(image_));
    for (std::size_t i = 1; i <= count; ++i) {
      const auto offset = rng_.next() % (contents_.size() / kPageBytes) * kPageBytes;
      std::string page(kPageBytes, static_cast<char>('a' + i % 26));
      contents_.replace(offset, kPageBytes, page);
      CO_TRY_VOID(co_await files.write(opened.handle, offset, Bytes::take(std::move(page))));
      if (i % 100 == 0) CO_TRY_VOID(co_await files.flush(opened.handle));
    }
    CO_TRY_VOID(co_await files.close(opened.handle, 0));
    co_await files.release(opened.handle);
    co_return Result<void>();
  }
  /// The requests begin with `size` and double up to `kRequest`, like those of the kernel's read-ahead.
  awaitable<Result<void>> read_image(FileSystem& files, std::size_t size = kRequest) {
    CO_TRY(const auto opened, co_await files.open(image_, 0, Access::read_only));
    for (std::size_t at = 0; at < contents_.size(); at += size, size = std::min(2 * size, kRequest)) {
      CO_TRY(const auto bytes, co_await files.read(opened.handle, at, size));
      EXPECT_TRUE(bytes.view() == std::string_view(contents_).substr(at, size)) << at;
    }
    co_await files.release(opened.handle);
    co_return Result<void>();
  }
  /// Returns the block requests for each MiB, with those of the rewrites.
  double pass() {
    const auto requests = bed_.count(kBlocksAskedFor, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await read_image(files));
      co_await files.client().runtime().sleep(10s);
      co_return Result<void>();
    });
    remount();
    return requests / kImageMebibytes;
  }
  wire::Attr attributes() {
    wire::Attr attr;
    bed_.run([&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(attr, co_await files.get_attributes(image_));
      co_return Result<void>();
    });
    return attr;
  }
  void expect_nothing_rewritten() {
    const auto blocks = bed_.ring().blocks().acknowledged();
    pass();
    EXPECT_EQ(bed_.ring().blocks().acknowledged(), blocks);
  }

  SpeedBed& bed() { return bed_; }
  Ino dir() const { return dir_; }
  Ino image() const { return image_; }

 private:
  SpeedBed bed_;
  Rng rng_{1};
  std::string contents_;
  Ino dir_ = 0, image_ = 0;
};

TEST_F(Fragments, TheSecondPassTakesFewRequestsAndChangesNothing) {
  const auto before = attributes();
  EXPECT_NEAR(pass(), kOverwritesPerMebibyte * 0.8, kOverwritesPerMebibyte * 0.2)
      << "the rewrites find their bytes in the cache";
  const auto after = attributes();
  EXPECT_LE(pass(), 2);
  EXPECT_EQ(after.mtime(), before.mtime());
  EXPECT_EQ(after.ctime(), before.ctime());
  EXPECT_EQ(attributes().version(), after.version());
}

TEST_F(Fragments, AreRewrittenFromTheStartAfterASmallFirstRead) {
  bed().run([&](FileSystem& files) { return read_image(files, 4 * kPageBytes); });
  bed().wait(10s);
  remount();
  EXPECT_LE(pass(), 2);
}

TEST_F(Fragments, AreRewrittenByTheMountThatHasJustMadeTheFile) {
  const auto fresh = bed().make_directory(dir(), "new");
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await make_image(files, fresh));
    co_return co_await read_image(files);
  });
  bed().wait(5s);
  remount();
  EXPECT_LE(pass(), 2);
}

TEST_F(Fragments, BelowASnapshotStay) {
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await take_snapshot(ring_client_of(files), dir(), "backup"));
    co_return Result<void>();
  });
  expect_nothing_rewritten();
}

TEST_F(Fragments, OfAnImmutableFileStay) {
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.set_attributes(image(), {.flags = kFlagImmutable}));
    co_return Result<void>();
  });
  expect_nothing_rewritten();
}

TEST_F(Fragments, OfAFileWithTwoNamesStay) {
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.link(image(), kRootIno, "other"));
    co_return Result<void>();
  });
  expect_nothing_rewritten();
}

TEST_F(Fragments, StayWhileANodeIsShortOfSpace) {
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    auto& capacity = bed().ring().disk(1).options().capacity_bytes;
    for (capacity = 400 * kMebibyte;; capacity = capacity * 9 / 10) {
      co_await files.client().runtime().sleep(2s);
      CO_TRY(const auto statuses, co_await files.client().walk());
      if (std::ranges::any_of(statuses, [](const auto& node) { return node.disk_free() < node.disk_total() / 5; }))
        co_return Result<void>();
    }
  });
  expect_nothing_rewritten();
}

class RelaxedFragments : public Fragments {
 protected:
  RelaxedFragments() : Fragments({.arc_bits = 0, .replicas = 1, .relaxed = true}) {}
};

TEST_F(RelaxedFragments, ARewriteThatAPowerCutUndoesIsNoLoss) {
  auto& ring = bed().ring();
  const auto last_block = ring.blocks().acknowledged() + kImageMebibytes / 2;
  bed().run([&](FileSystem& files) { return read_image(files); });
  ASSERT_TRUE(ring.world().run_until([&] { return ring.blocks().acknowledged() >= last_block; }, 10s));
  bed().wait(10ms);
  const auto rewritten = attributes().version();
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node) {
    const auto restore = ring.disk(node).save_first();
    ring.host(node).power_off();
    restore();
  }
  bed().wait(100ms);
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.restart(node);
  bed().wait(10s);
  ASSERT_LT(attributes().version(), rewritten);
  bed().run([](FileSystem& files) { return files.sync_all(); });
  pass();
}

TEST_F(Fragments, AreRewrittenWithoutUndoingTheWritesOfEitherMount) {
  Visitor other(bed().ring());
  for (auto* writer : {&other, &bed().mount()}) {
    bed().run([&](FileSystem& files) { return read_image(files); });
    SpeedBed::run(*writer, [&](FileSystem& files) { return overwrite(files, 1000); });
    bed().wait(70s);
  }
  pass();
  EXPECT_LE(pass(), 8);
}

TEST_F(Fragments, AreReadAhead) {
  bed().remount();
  std::size_t waits = 0;
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto opened, co_await files.open(image(), 0, Access::read_only));
    for (std::size_t at = 0; at < kImageMebibytes * kMebibyte; at += kRequest) {
      const auto began = bed().now();
      CO_TRY_VOID(co_await files.read(opened.handle, at, kRequest));
      waits += bed().now() > began ? 1 : 0;
      co_await files.client().runtime().sleep(20ms);
    }
    co_return Result<void>();
  });
  EXPECT_LE(waits, 4U);
}

}  // namespace
}  // namespace chordfs
