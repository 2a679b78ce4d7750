// A power loss can bring back a block file that was erased from one disk, while another disk has the block too.
#include "proto/wire/limits.h"
#include "tests/sim/blocks/store_bed.h"

namespace chordfs {
namespace {

/// Block 0 has its entry and a sound file on disk B. A rotten file that becomes sound stands for a transient error.
class DuplicateFiles : public StoreBed {
 protected:
  DuplicateFiles() {
    put_on(kB, 0);
    sound_ = platter.file(file_);
    damage(0);
    rotten_ = platter.file(file_);
    write_sound(kB);
  }

  const Bytes& sound() const { return sound_; }
  void write(DiskNumber disk, const Bytes& bytes) {
    EXPECT_TRUE(runtime.run(disks().find(disk)->put_file(file_, {bytes}, Room::blocks)));
  }
  void write_sound(DiskNumber disk) { write(disk, sound_); }
  void write_rotten(DiskNumber disk) { write(disk, rotten_); }
  void adopt(DiskNumber disk) { EXPECT_TRUE(runtime.run(store->adopt(disk, {file_}))); }
  void make_read_only(DiskNumber disk) {
    platter.set_state(disks().find(disk)->record().path(), VolumeState::read_only);
    EXPECT_FALSE(runtime.run(disks().find(disk)->erase_file(name(1).file())));
    EXPECT_TRUE(disks().find(disk)->failure());
  }
  bool is_on(DiskNumber disk) { return runtime.run(disks().find(disk)->sizes_of({file_})).value().front().has_value(); }
  BlockEntry entry() { return runtime.run(store->find(name(0))).value().value_or(BlockEntry()); }
  void wait_hours(int hours) {
    for (int step = 0; step < 6 * hours; ++step) skip(10min);
  }

 private:
  std::string file_ = name(0).file();
  Bytes sound_, rotten_;
};

TEST_F(DuplicateFiles, OneBesideASoundFileIsErased) {
  write_sound(kA);
  adopt(kA);
  EXPECT_EQ(entry().disk, kB);
  EXPECT_FALSE(is_on(kA));
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DuplicateFiles, ASoundOneReplacesARottenFile) {
  write_rotten(kB);
  write_sound(kA);
  adopt(kA);
  EXPECT_EQ(get(0), Errc::ok);
  runtime.advance(30s);
  EXPECT_FALSE(is_on(kB));
}

TEST_F(DuplicateFiles, ARottenOneReplacesAMissingFile) {
  ASSERT_TRUE(runtime.run(disks().find(kB)->erase_file(name(0).file())));
  write_rotten(kA);
  adopt(kA);
  EXPECT_TRUE(entry().damaged);
  EXPECT_EQ(get(0, 4096), Errc::ok) << "its first bytes can be verified";
}

TEST_F(DuplicateFiles, ARottenOneReplacesAnEmptyFile) {
  write(kB, Bytes());
  write_rotten(kA);
  adopt(kA);
  runtime.advance(30s);
  EXPECT_EQ(get(0, 4096), Errc::ok);
}

TEST_F(DuplicateFiles, ARottenOneReplacesAFileOnAForgottenDisk) {
  set_state("/b", VolumeState::broken);
  ASSERT_EQ(forget("/b", true), Errc::ok);
  write_rotten(kA);
  adopt(kA);
  EXPECT_EQ(get(0, 4096), Errc::ok);
}

TEST_F(DuplicateFiles, OneOnAReadOnlyDiskIsTriedAgain) {
  write_rotten(kB);
  write_rotten(kA);
  make_read_only(kA);
  adopt(kA);
  runtime.advance(30s);
  // This changes the file on the first disk that has it.
  platter.set_file(name(0).file(), sound());
  runtime.advance(60s);
  EXPECT_EQ(entry().disk, kA);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DuplicateFiles, OneOnAReadOnlyDiskDoesNotReviveAnErasedBlock) {
  write_rotten(kB);
  write_rotten(kA);
  make_read_only(kA);
  adopt(kA);
  erase(0);
  runtime.advance(30s);
  EXPECT_EQ(get(0), Errc::no_block);
}

TEST_F(DuplicateFiles, TheEntryStaysIfBothDisksAreReadOnly) {
  write_sound(kA);
  make_read_only(kA);
  make_read_only(kB);
  adopt(kA);
  EXPECT_EQ(entry().disk, kB);
}

TEST_F(DuplicateFiles, ARottenOneDoesNotReplaceAFileThatHadAReadError) {
  write_rotten(kB);
  runtime.run(store->check(name(0)));
  write_sound(kB);
  ASSERT_TRUE(entry().damaged);
  write_rotten(kA);
  adopt(kA);
  EXPECT_EQ(get(0), Errc::ok);
  runtime.advance(30s);
  EXPECT_FALSE(is_on(kA));
}

TEST_F(DuplicateFiles, ARottenOneDoesNotReplaceAPaddedFile) {
  write(kB, Bytes::take(std::string(sound().view()) + std::string(kBlockBytesMax, '\0')));
  write_rotten(kA);
  adopt(kA);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DuplicateFiles, ARottenOneDoesNotReplaceAFileOnAReadOnlyDisk) {
  make_read_only(kB);
  write_rotten(kA);
  adopt(kA);
  runtime.advance(30s);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DuplicateFiles, ARottenFileDoesNotTakeItsEntryBackFromAReadOnlyDisk) {
  write_rotten(kB);
  write_sound(kA);
  adopt(kA);
  make_read_only(kA);
  runtime.advance(30s);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DuplicateFiles, TheirReadErrorsDoNotFailTheirDisk) {
  constexpr unsigned kCount = 10;
  put_on(kB, 1, kCount);
  std::vector<std::string> files;
  for (unsigned number = 1; number <= kCount; ++number) {
    const auto& file = files.emplace_back(name(number).file());
    ASSERT_TRUE(runtime.run(disks().find(kA)->put_file(file, {platter.file(file)}, Room::blocks)));
    platter.fail_reads("/a", file);
  }
  set_state("/b", VolumeState::unmounted);
  EXPECT_TRUE(runtime.run(store->adopt(kA, files)));
  EXPECT_EQ(ls("/a").failure(), "");
}

TEST_F(DuplicateFiles, TwoRottenOnesStayUntilTheBlockIsErased) {
  write_rotten(kB);
  write_rotten(kA);
  adopt(kA);
  wait_hours(3);
  EXPECT_TRUE(is_on(kA) && is_on(kB));
  EXPECT_TRUE(entry().damaged) << "the mark has the block repaired";
  erase(0);
  runtime.advance(10s);
  EXPECT_EQ(entry().disk, kA) << "garbage collection finds only what has an entry";
}

TEST_F(DuplicateFiles, AnUnreadableOneIsTriedAgainOnceAnHour) {
  write_rotten(kB);
  write_rotten(kA);
  adopt(kA);
  wait_hours(10);
  write_sound(kA);
  runtime.advance(30s);
  EXPECT_EQ(get(0), Errc::corrupt);
  wait_hours(1);
  runtime.advance(10s);
  EXPECT_EQ(get(0), Errc::ok);
}

}  // namespace
}  // namespace chordfs
