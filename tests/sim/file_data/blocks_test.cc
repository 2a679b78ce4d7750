// Copies, reads and compaction meet holes, paged maps, bad blocks and concurrent writes.
#include "proto/base/bytes.h"
#include "tests/sim/file_data/scripted_mount.h"

namespace chordfs {
namespace {

using FileCopies = ScriptedTest;
using FileReads = ScriptedTest;

TEST(CopiedRange, ReplacesDirtyDataWithTheDataAndHolesOfItsSource) {
  constexpr auto kUnit = ScriptedMount::kUnit;
  for (const std::string layout : {"xxx", "-xx", "x-x", "xx-", "x--"})
    for (const auto first : {0U, 1U})
      for (const auto old_units : {2U, 5U}) {
        SCOPED_TRACE(testing::Message() << layout << ", " << first << ", " << old_units);
        ScriptedMount mount;
        const auto source = mount.run(mount.files.create(mount.dir, "sparse", {}, {})).value();
        ASSERT_TRUE(mount.run(mount.files.set_attributes(source.attr.ino(), {.size = 3 * kUnit})));
        std::string copied, expected(old_units * kUnit, 'o');
        for (const char kind : layout) {
          if (kind == 'x')
            ASSERT_TRUE(mount.run(mount.files.write(source.handle, copied.size(), Bytes::copy(mount.unit))));
          copied += kind == 'x' ? mount.unit : std::string(kUnit, '\0');
        }
        ASSERT_EQ(mount.other.attr(source.attr.ino()).allocated(), 0U) << "the source is dirty";
        mount.leave_dirty(0, expected);
        copied.erase(0, first * kUnit);
        ASSERT_EQ(mount.run(mount.files.copy(source.handle, first * kUnit, mount.handle, 100, 9 * kUnit)).value_or(0),
                  copied.size());
        ASSERT_TRUE(mount.run(mount.files.set_attributes(source.attr.ino(), {.size = 0})));
        mount.expect_contents(expected.replace(100, copied.size(), copied));
      }
}

TEST_F(FileCopies, DoNotTakeInlineDataForAHole) {
  const auto small = save("small", "new");
  ASSERT_TRUE(other.resize(small, kUnit));
  source = open(small);
  EXPECT_EQ(copy().code(), Errc::not_supported);
  expect_contents("old");
}

TEST_F(FileCopies, OfManyExtentsAreShortButRight) {
  const auto writer = other.create(dir, "pieces");
  for (std::uint64_t i = 0; i < 1100; ++i) other.write(writer, i * 200, unit.substr(i, 100));
  other.close(writer);
  const auto contents = other.load(other.ino(dir, "pieces"));
  source = open(other.ino(dir, "pieces"));
  for (const auto page : {500U, 0U}) {
    client.extents_per_page = page;
    const auto copied = copy(0, contents.size()).value();
    EXPECT_LT(copied, contents.size());
    expect_contents(contents.substr(0, copied));
  }
}

TEST_F(FileCopies, DoNotSpreadADamagedReplica) {
  client.copies_short = client.reads_short = true;
  EXPECT_EQ(copy().code(), Errc::not_supported);
  client.reads_short = false;
  EXPECT_TRUE(copy());
  expect_contents(unit);
  EXPECT_EQ(block_bytes(), 2 * kUnit);
}

TEST_F(FileCopies, ThatFailChangeNothingAndFallBackWhereThatMayHelp) {
  for (const auto code : {Errc::no_block, Errc::corrupt, Errc::disk_full, Errc::unavailable}) {
    fail(code == Errc::disk_full ? "put_block" : "get_block", code);
    EXPECT_EQ(copy().code(), code == Errc::unavailable ? code : Errc::not_supported);
    heal();
    expect_contents("old");
  }
}

TEST_F(FileCopies, SucceedExactlyIfTheirBlocksOutlastGarbageCollection) {
  for (const bool is_held : {false, true}) {
    client.before = [this, is_held](std::string_view) -> awaitable<Result<void>> {
      ring.collect_garbage(local.session(), is_held ? client.lowest_held_block() : *client.hold_blocks());
      co_return Result<void>();
    };
    EXPECT_EQ(copy().code(), is_held ? Errc::ok : Errc::not_supported);
    expect_contents(is_held ? unit : "old");
  }
}

TEST_F(FileReads, NeverShowZerosForAnUnreadableBlock) {
  ASSERT_TRUE(run(write_elsewhere(kUnit, unit)));
  leave_dirty(0, "new");
  for (const auto code : {Errc::no_block, Errc::corrupt, Errc::unavailable}) {
    fail("get_block", code);
    EXPECT_EQ(read().substr(0, 20), code == Errc::unavailable ? "unavailable" : "io_error");
  }
  heal();
  world.run_for(201ms);
  EXPECT_TRUE(read().ends_with(unit));
}

TEST_F(FileReads, DoNotTakeAShortReplyForTheEndOfTheFile) {
  ASSERT_TRUE(run(write_elsewhere(0, std::string(16 * kUnit, 'x'))));
  client.reads_short = true;
  EXPECT_EQ(read(9 * kUnit, 10), "io_error");
  EXPECT_EQ(run(files.read(source, 0, 10)).code(), Errc::io_error) << "a small block is fetched whole";
}

TEST_F(FileReads, OutlastAWriterThatKeepsReplacingTheBlock) {
  char last = 'a';
  ASSERT_TRUE(run(write_elsewhere(0, std::string(kUnit, last))));
  client.before = [&](std::string_view request) -> awaitable<Result<void>> {
    if (request != "get_block" || last == 'z') co_return Result<void>();
    co_return co_await write_elsewhere(0, std::string(kUnit, ++last));
  };
  EXPECT_EQ(read(0, 3), "zzz");
  heal();
}

TEST(PagedMap, ShowsAReadNeitherHalfOfAWriteNorBytesBeyondATruncation) {
  constexpr std::uint64_t kAt = 1U << 20;
  for (const bool truncates : {false, true})
    for (int requests = 0; requests < 4; ++requests) {
      ScriptedMount mount("");
      for (std::uint64_t i = 0; i < 4; ++i) ASSERT_TRUE(mount.run(mount.write_elsewhere(kAt + i, "a")));
      mount.client.extents_per_page = 1;
      mount.step_in_after(requests, [&](std::string_view) {
        return truncates ? mount.resize_elsewhere(kAt + 1) : mount.write_elsewhere(kAt, "bbbb");
      });
      EXPECT_EQ(mount.read(kAt, 4), truncates ? "a" : "bbbb") << requests;
    }
}

TEST_F(FileReads, SeekFindsDataBeyondAPageOfTheMapAndBeyondAHugeHole) {
  const std::vector<std::uint64_t> starts{2 * kUnit, 4 * kUnit, std::uint64_t{1} << 62};
  for (const auto start : starts) ASSERT_EQ(write(start, unit), Errc::ok);
  client.extents_per_page = 1;
  std::uint64_t at = kUnit;
  for (const auto start : starts) {
    EXPECT_EQ(run(files.seek(handle, at, Seek::data)).value(), start);
    at = start + kUnit;
    EXPECT_EQ(run(files.seek(handle, start, Seek::hole)).value(), at);
  }
  EXPECT_FALSE(run(files.seek(handle, at, Seek::data)).value());
}

TEST(PagedMap, DoesNotLetASeekMixTwoVersions) {
  constexpr auto kUnit = ScriptedMount::kUnit;
  for (const bool truncates : {false, true}) {
    ScriptedMount mount("");
    for (std::uint64_t i = 1; i < 4; ++i) ASSERT_TRUE(mount.run(mount.write_elsewhere(i * kUnit, mount.unit)));
    const auto seek = [&](std::uint64_t from, Seek what) {
      return mount.run(mount.files.seek(mount.handle, from, what)).value();
    };
    mount.client.extents_per_page = 1;
    ASSERT_EQ(seek(0, Seek::data), kUnit);
    mount.step_in_after(1, [&](std::string_view) {
      return truncates ? mount.resize_elsewhere(kUnit + 9) : mount.write_elsewhere(0, "x");
    });
    EXPECT_EQ(seek(kUnit, Seek::hole), truncates ? kUnit + 9 : 4 * kUnit);
    EXPECT_EQ(seek(0, Seek::data), truncates ? kUnit : 0);
  }
}

TEST(CachedMap, IsNotTakenFromAnAnswerThatACommitHasOvertaken) {
  for (const bool opens : {false, true}) {
    ScriptedMount mount;
    mount.delegate();
    mount.cross_answer([&](std::string_view) {
      return mount.files.write(mount.handle, 0, Bytes::copy("new"), 0, Source::synchronous_call);
    });
    opens ? void(mount.open(mount.file)) : void(mount.read());
    mount.expect_contents("new");
  }
}

TEST(CachedMap, IsNotPatchedAcrossTheWriteOfAnotherMount) {
  ScriptedMount mount(std::string(ScriptedMount::kUnit, 'o'));
  ASSERT_EQ(mount.read(0, 3), "ooo");
  ASSERT_TRUE(mount.run(mount.write_elsewhere(0, "a")));
  ASSERT_EQ(mount.write(1, "b"), Errc::ok);
  EXPECT_EQ(mount.read(0, 3), "abo");
}

TEST_F(FileReads, ThatBypassThePageCacheGetTheirOwnRangeOfTheLatestBlock) {
  for (const auto seed : {1U, 2U}) {
    const auto contents = pattern(4 * kUnit, seed);
    ASSERT_TRUE(run(write_elsewhere(0, contents)));
    for (const auto& [from, size] : {std::pair{9000U, 10U}, {5000U, 10U}, {9000U, 20U}, {5000U, 5U}, {9000U, 10U}})
      EXPECT_EQ(run(files.read(handle, from, size, Destination::program)).value().view(), contents.substr(from, size));
  }
}

TEST_F(FileReads, FailAtOnceFor200MsOnlyWhereOneHasTimedOut) {
  handle = source;
  fail("get_block", Errc::unavailable);
  ASSERT_EQ(read(10, 10), "unavailable");
  heal();
  world.run_for(199ms);
  for (const auto at : {9U, 10U, 19U, 20U}) EXPECT_EQ(read(at, 1), at / 10 == 1 ? "unavailable" : unit.substr(at, 1));
  world.run_for(1ms);
  EXPECT_EQ(read(10, 1), unit.substr(10, 1));
}

TEST_F(FileReads, FindTheFirstByteOfTheLargestExtent) {
  const auto contents = Bytes::take(std::string(kBlockBytesMax, 'x'));
  wire::Step step;
  step.mutable_commit()->set_ino(file);
  step.mutable_commit()->set_size_at_least(kBlockBytesMax);
  auto& extent = *step.mutable_commit()->add_extents();
  extent.set_block(other.client().new_block(file));
  extent.set_length(kBlockBytesMax);
  extent.set_block_length(kBlockBytesMax);
  extent.set_block_crc(crc32c(contents.view()));
  ASSERT_TRUE(run(other.client().put_block(extent.block(), contents)));
  ASSERT_TRUE(run(other.client().transact(fs::transaction_of(local, file, step))));
  ASSERT_EQ(allocate(0, 1, Allocate::hole), Errc::ok);
  EXPECT_EQ(read(0, 2), std::string("\0x", 2));
}

/// A hole leaves only the two ends of the file's block alive.
class PunchedImage : public ScriptedMount {
 public:
  PunchedImage() : ScriptedMount(pattern(8 * kUnit)) {}
  void punch() {
    ASSERT_EQ(allocate(kUnit, 6 * kUnit, Allocate::hole), Errc::ok);
    contents.replace(kUnit, 6 * kUnit, 6 * kUnit, '\0');
  }
  void expect_compacted() {
    EXPECT_EQ(block_bytes(), 2 * kUnit + unit.size());
    expect_contents(contents);
  }

  std::string contents = stored();
};

TEST(Compaction, KeepsAWriteThatComesAtAnyOfItsRequests) {
  for (int requests = 1;; ++requests) {
    SCOPED_TRACE(requests);
    PunchedImage image;
    image.step_in_after(requests, [&](std::string_view) { return image.write_elsewhere(100, "new"); });
    image.punch();
    image.world.run_for(1s);
    if (requests > 5 && !image.has_stepped_in) break;
    image.contents.replace(100, 3, "new");
    EXPECT_LE(image.block_bytes(), 3 * ScriptedMount::kUnit);
    image.expect_contents(image.contents);
  }
}

TEST(Compaction, IsRetriedEveryFiveMinutesAndLeavesTheTimes) {
  for (const auto code : {Errc::disk_full, Errc::unavailable, Errc::session_closed}) {
    SCOPED_TRACE(name_of(code));
    PunchedImage image;
    image.fail("put_block", code);
    image.punch();
    const auto before = image.other.attr(image.file);
    ASSERT_TRUE(image.world.run_until([&] { return image.ring.calls["put_block"] == 10; }, 1h));
    image.heal();
    image.world.run_for(5min + 1s);
    image.expect_compacted();
    EXPECT_EQ(image.other.attr(image.file).mtime(), before.mtime());
    EXPECT_EQ(image.other.attr(image.file).ctime(), before.ctime());
  }
}

TEST(Compaction, CoversAPagedMapHoldsItsBlocksAndKeepsTheDelegation) {
  PunchedImage image;
  image.client.extents_per_page = 1;
  image.client.before = [&](std::string_view) -> awaitable<Result<void>> {
    image.ring.collect_garbage(image.local.session(), image.client.lowest_held_block());
    co_return Result<void>();
  };
  image.delegate();
  image.punch();
  image.world.run_for(1s);
  EXPECT_LE(image.block_bytes(), 3 * ScriptedMount::kUnit);
  EXPECT_EQ(image.other.attr(image.file).writer(), image.local.session());
  image.expect_contents(image.contents);
}

TEST(Compaction, FollowsOverwrites) {
  constexpr auto kUnit = ScriptedMount::kUnit;
  ScriptedMount mount;
  std::string expected(16 * kUnit, '\0');
  for (std::uint64_t units = 16; units > 0; --units) {
    const std::string bytes(units * kUnit, static_cast<char>(units));
    ASSERT_EQ(mount.write(0, bytes, Source::synchronous_call), Errc::ok);
    expected.replace(0, bytes.size(), bytes);
  }
  mount.world.run_for(1s);
  EXPECT_LT(mount.block_bytes(), 2 * expected.size());
  mount.expect_contents(expected);
}

TEST(Compaction, YieldsToAnotherWriterAndFollowsIt) {
  PunchedImage image;
  image.fail("put_block", Errc::disk_full);
  image.punch();
  image.world.run_for(1s);
  image.heal();
  LocalClient local(image.world.runtime(), image.ring);
  LeasedClient leased(local);
  FileSystem rival(leased, kCacheBytesMin);
  ASSERT_TRUE(image.run(rival.start("rival")));
  const auto handle = image.run(rival.open(image.file)).value().handle;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(image.run(rival.write(handle, image.contents.size(), Bytes::copy("x"))));
  image.contents += 'x';
  image.world.run_for(10s);
  EXPECT_EQ(image.other.attr(image.file).writer(), local.session());
  EXPECT_EQ(image.block_bytes(), 9 * ScriptedMount::kUnit);
  image.run(rival.stop());
  image.world.run_for(1min);
  image.expect_compacted();
}

TEST(Compaction, DoesNotCopyAShortReply) {
  PunchedImage image;
  image.client.reads_short = true;
  const auto reads = image.ring.calls["get_block"];
  image.punch();
  image.world.run_for(1s);
  EXPECT_GT(image.ring.calls["get_block"], reads);
  EXPECT_EQ(image.block_bytes(), 9 * ScriptedMount::kUnit);
}

TEST(Compaction, FollowsTheTruncationOfAnOpenOrClosedFile) {
  for (const bool is_open : {false, true}) {
    PunchedImage image;
    if (!is_open) image.run(image.files.release(image.handle));
    image.contents.resize(2 * ScriptedMount::kUnit);
    ASSERT_EQ(image.set({.size = image.contents.size()}), Errc::ok);
    image.world.run_for(1s);
    image.handle = image.open(image.file);
    image.expect_compacted();
  }
}

TEST(Compaction, KeepsATruncationThatComesAtAnyOfItsRequestsAndLeavesNoBlock) {
  for (int requests = 1; requests < 7; ++requests) {
    SCOPED_TRACE(requests);
    PunchedImage image;
    image.step_in_after(requests, [&](std::string_view) { return image.resize_elsewhere(0); });
    image.punch();
    image.world.run_for(1s);
    EXPECT_EQ(image.block_bytes(), image.unit.size());
    image.expect_contents("");
  }
}

TEST(Compaction, EndsBeforeACloseAndCoversWhatHasDiedMeanwhile) {
  constexpr auto kUnit = ScriptedMount::kUnit;
  PunchedImage image;
  image.client.put_takes = 400ms;
  image.punch();
  image.world.run_for(100ms);
  ASSERT_EQ(image.set({.size = kUnit / 2}), Errc::ok);
  image.run(image.files.release(image.handle));
  EXPECT_EQ(image.block_bytes(), kUnit / 2 + image.unit.size());
  EXPECT_TRUE(image.stored() == image.contents.substr(0, kUnit / 2));
}

TEST(Compaction, LeavesASmallFileAtMost256KiBOverwrittenOr16KiBTruncated) {
  for (const bool truncates : {false, true}) {
    const std::uint64_t kept = 10'000, dead = ((truncates ? 16U : 256U) << 10) + 1;
    ScriptedMount mount(std::string(kept + dead, 'o'));
    ASSERT_EQ(truncates ? mount.set({.size = kept}) : mount.write(kept, std::string(dead, 'n')), Errc::ok);
    mount.world.run_for(1s);
    EXPECT_EQ(mount.block_bytes(), mount.other.attr(mount.file).size() + mount.unit.size()) << truncates;
  }
}

TEST(Compaction, AndACopyKeepALargeImageBelowTwiceItsData) {
  constexpr std::uint64_t kSize = 16U << 20, kHole = 512U << 10;
  std::string contents(kSize, 'x');
  ScriptedMount mount(contents);
  mount.fail("put_block", Errc::disk_full);
  for (std::uint64_t at = 0; at < kSize; at += 2 * kHole) {
    ASSERT_EQ(mount.allocate(at, kHole, Allocate::hole), Errc::ok);
    contents.replace(at, kHole, kHole, '\0');
  }
  mount.world.run_for(1s);
  mount.heal();
  const auto copy = mount.other.ino(mount.dir, "source");
  ASSERT_EQ(mount.run(mount.files.copy(mount.handle, 0, mount.source, 0, kSize)).value_or(0), kSize);
  EXPECT_EQ(mount.block_bytes(), kSize + kSize / 2);
  mount.world.run_for(10s);
  EXPECT_LT(mount.block_bytes(), kSize / 4 * 3 + kSize / 2);
  for (const auto ino : {mount.file, copy}) EXPECT_TRUE(mount.other.load(ino) == contents);
}

}  // namespace
}  // namespace chordfs
