// What packaging/manual/storage-classes.md promises of the disks of one node.
#include "tests/sim/blocks/store_bed.h"

namespace chordfs {
namespace {

/// Class 1 lies on the disks with the tag ssd, which at first is only /a.
class DiskTags : public StoreBed {
 protected:
  DiskTags() {
    EXPECT_EQ(tag("/a", "ssd"), Errc::ok);
    define("ssd");
  }
  Errc tag(const std::string& path, const std::string& label) {
    return runtime.run(disks().set_tag(path, label)).code();
  }
  void define(const std::string& label) {
    StorageClasses classes;
    extend_classes(classes, 2);
    classes[1].set_tag(label);
    disks().set_classes(classes);
  }
  Errc put_fast(unsigned number, ClassNumber storage_class = 1) {
    const BlockName block{{0, storage_class}, block_id(1, 1, number, storage_class)};
    return runtime.run(store->put(block, contents, Priority::user)).code();
  }
  void fill_class(unsigned count) {
    for (unsigned number = 0; number < count; ++number) ASSERT_EQ(put_fast(number), Errc::ok);
  }
};

TEST_F(DiskTags, AFullClassDoesNotSpill) {
  unsigned count = 0;
  while (count < 2 * kDiskBytes / kLength && put_fast(count) == Errc::ok) ++count;
  EXPECT_EQ(put_fast(count), Errc::disk_full);
  EXPECT_EQ(ls("/a").blocks(), count);
  EXPECT_EQ(put(0), Errc::ok);
}

TEST_F(DiskTags, AnUnknownClassIsRefused) {
  EXPECT_EQ(put_fast(0, 2), Errc::busy);
}

TEST_F(DiskTags, BlocksFollowANewTagAndANewDefinition) {
  fill_class(20);
  balancer->start();
  ASSERT_EQ(tag("/b", "ssd"), Errc::ok);
  ASSERT_EQ(tag("/a", "old"), Errc::ok);
  runtime.advance(10s);
  EXPECT_EQ(ls("/b").blocks(), 20U);
  define("hdd");
  runtime.advance(10s);
  EXPECT_EQ(ls("/data").blocks(), 20U);
}

TEST_F(DiskTags, ADrainStaysWithinTheTag) {
  fill_class(20);
  ASSERT_EQ(tag("/b", "ssd"), Errc::ok);
  ASSERT_EQ(drain("/a"), Errc::ok);
  balancer->start();
  runtime.advance(10s);
  EXPECT_EQ(ls("/b").blocks(), 20U);
}

TEST_F(DiskTags, TheyOutlastAPowerLossAndAnAdoption) {
  ASSERT_EQ(tag("/data", "meta"), Errc::ok);
  const auto refuse = [] { return Result<void>(Error{Errc::not_permitted, "no"}); };
  EXPECT_EQ(runtime.run(disks().set_tag("/a", "other", refuse)).code(), Errc::not_permitted);
  reboot();
  EXPECT_EQ(ls("/data").tag().name(), "meta");
  EXPECT_EQ(ls("/a").tag().name(), "ssd");
  power_off();
  platter.wipe_first();
  owner.node = Uuid(2, 2);
  reboot();
  const auto marked = runtime.run(disks().read_marker("/a")).value().value_or(Disks::Marked());
  ASSERT_TRUE(runtime.run(disks().adopt("/a", marked)));
  EXPECT_EQ(ls("/a").tag().name(), "ssd");
  EXPECT_FALSE(ls("/a").tag().is_guess());
}

TEST_F(DiskTags, ASmallFirstDiskGivesHalfToAClassThatNamesItsTag) {
  platter.attach("/large", 20 * kDiskBytes);
  ASSERT_EQ(add("/large"), Errc::ok);
  ASSERT_EQ(tag("/data", "nvme"), Errc::ok);
  define("nvme");
  df();
  EXPECT_FALSE(disks().takes_blocks(disks().first()));
  EXPECT_GT(disks().free("nvme"), kDiskBytes / 8);
  EXPECT_LE(disks().free("nvme"), kDiskBytes / 2);
  fill_class(5);
  EXPECT_EQ(ls("/data").blocks(), 5U);
}

}  // namespace
}  // namespace chordfs
