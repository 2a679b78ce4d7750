#include <fcntl.h>
#include <gtest/gtest.h>

#include "fuse/mount/page_cache/direct_reads.h"
#include "fuse/mount/page_cache/direct_writes.h"
#include "tools/sim/world/world.h"

namespace chordfs::mount {
namespace {

TEST(DirectIo, ReadsBypassThePageCacheFor5SAfterARemoteChangeOrATruncation) {
  for (const bool is_remote : {false, true}) {
    World world(1);
    DirectReads reads(world.runtime());
    Opened opened{.unchanged = !is_remote};
    opened.attr.set_ino(7);
    opened.attr.set_size(1);
    opened.attr.set_mtime(world.runtime().wall_now() + 1'000'000'000);  // The writer's clock is ahead.
    reads.opened(opened);
    EXPECT_EQ(reads.is_needed(opened.attr, O_RDONLY), is_remote);
    if (!is_remote) reads.truncated(7);
    world.run_for(4900ms);
    EXPECT_TRUE(reads.is_needed(opened.attr, O_RDONLY));
    world.run_for(200ms);
    EXPECT_FALSE(reads.is_needed(opened.attr, O_RDONLY));
    EXPECT_TRUE(reads.is_needed(opened.attr, O_RDONLY | O_DIRECT));
  }
}

TEST(DirectIo, WrittenBackPagesGetTheBytesOfWritesInProgress) {
  DirectWrites writes;
  const auto first = writes.begin(7, {8, Bytes::copy("abcd")});
  writes.begin(7, {0, Bytes::copy("apart")});
  writes.begin(7, {15, Bytes::copy("xyz")});
  writes.begin(8, {10, Bytes::copy("other")});
  EXPECT_EQ(writes.applied_to(7, {10, Bytes::copy("......")}).view(), "cd...x");
  writes.end(first);
  EXPECT_EQ(writes.applied_to(7, {10, Bytes::copy("......")}).view(), ".....x");
}

TEST(DirectIo, EachRemoteChangeCountsFor5SFromItsMtime) {
  World world(1);
  DirectReads reads(world.runtime());
  for (const Duration age : {4900ms, 5100ms, 4900ms, -5100ms}) {
    world.run_for(3s);
    Opened opened;
    opened.attr.set_size(1);
    opened.attr.set_mtime(world.runtime().wall_now() - std::chrono::nanoseconds(age).count());
    reads.opened(opened);
    EXPECT_EQ(reads.is_needed(opened.attr, O_RDONLY), age == 4900ms);
  }
}

}  // namespace
}  // namespace chordfs::mount
