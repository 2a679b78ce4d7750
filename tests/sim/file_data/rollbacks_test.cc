// A mount outlives the power cut of a relaxed ring, and finds out what was lost.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class RelaxedBed : public NameBed {
 public:
  explicit RelaxedBed(int arc_bits = 0) : NameBed({.arc_bits = arc_bits, .replicas = 1, .relaxed = true}) { wait(3s); }

  void end_write_back() {
    set_dirsync();
    EXPECT_EQ(sync(far), Errc::ok);
  }
  /// The disks keep nothing that was not synced.
  void cut_power() {
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) {
      const auto restore = ring.disk(node).save_first();
      ring.host(node).power_off();
      restore();
    }
    wait(100ms);
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.restart(node);
  }
  /// Then only a call finds the loss.
  void hold_verification() {
    hold([](const wire::Request& request) { return request.sync_arc().verify_only(); });
  }
};
class PowerCut : public testing::Test, public RelaxedBed {};

TEST(RolledBackChange, IsShownByNoCacheAndFailsEachSyncOnce) {
  for (const std::string how : {"create", "unlink", "rename", "chmod", "setxattr"})
    for (const bool is_cached : {false, true}) {
      SCOPED_TRACE(testing::Message() << how << ", cached: " << is_cached);
      RelaxedBed bed;
      if (!is_cached) bed.end_write_back();
      if (how == "create") Bed::make(bed.far, bed.dir, "made");
      if (how == "unlink") bed.unlink(bed.far);
      if (how == "rename") ASSERT_EQ(bed.rename(bed.far, "file", "made"), Errc::ok);
      if (how == "chmod") NameBed::setattr(bed.far, bed.dir, {.mode = 0700});
      if (how == "setxattr") ASSERT_EQ(NameBed::setxattr(bed.far, bed.dir, "user.a", "1"), Errc::ok);
      bed.wait(5ms);
      bed.cut_power();
      bed.wait(5s);
      EXPECT_EQ(bed.read(bed.far), "111");
      EXPECT_EQ(bed.read(bed.far, "made"), "not_found");
      EXPECT_EQ(NameBed::getattr(bed.far, bed.dir).value().mode(), 0777U);
      EXPECT_EQ(NameBed::getxattr(bed.far, bed.dir, "user.a"), "no_attribute");
      for (const auto code : {Errc::io_error, Errc::ok}) {
        EXPECT_EQ(Bed::outcome(bed.far, [&](FileSystem& files) { return files.sync_directory(bed.dir); }), code);
        EXPECT_EQ(Bed::sync(bed.far), code);
      }
    }
}

TEST_F(PowerCut, EachDescriptorReportsItOnceAndWritesAgain) {
  end_write_back();
  const auto first = open(far, file), second = open(far, file);
  write(far, "unstable");
  cut_power();
  for (const auto handle : {first, second}) {
    EXPECT_EQ(fsync(far, handle, file), Errc::io_error);
    EXPECT_EQ(fsync(far, handle, file), Errc::ok);
    EXPECT_EQ(pread(far, handle), "111");
  }
  EXPECT_EQ(pwrite(far, first, "2"), Errc::ok);
  EXPECT_EQ(read(near), "211");
}

TEST_F(PowerCut, AReaderForgetsWhatItHasSeenAndReportsNothing) {
  end_write_back();
  const auto reader = open(near, file);
  write(far, "unstable");
  ASSERT_EQ(pread(near, reader), "unstable");
  cut_power();
  wait(5s);
  EXPECT_EQ(pread(near, reader), "111");
  EXPECT_EQ(sync(near), Errc::ok);
}

TEST_F(PowerCut, ThePagesOfAClosedFileAreNotKeptForAVersionThatComesAgain) {
  end_write_back();
  write(far, "unstable");
  ASSERT_EQ(read(near), "unstable");
  const auto lost = stat().version();
  cut_power();
  wait(5s);
  write(far, "replaced");
  const auto opened = call(near, [&](FileSystem& files) { return files.open(file); }).value();
  ASSERT_EQ(opened.attr.version(), lost);
  EXPECT_FALSE(opened.unchanged);
  EXPECT_EQ(pread(near, opened.handle), "replaced");
}

TEST_F(PowerCut, SparesWhatAnotherMountHasFsynced) {
  end_write_back();
  const auto reader = open(near, file);
  write(far, "synced");
  ASSERT_EQ(fsync(near, reader, file), Errc::ok);
  cut_power();
  EXPECT_EQ(read(near), "synced");
  EXPECT_EQ(sync(far), Errc::ok);
}

TEST_F(PowerCut, AnIdleMountNoticesItAndWarnsAtItsUnmount) {
  end_write_back();
  auto& mount = files_of(far);
  const auto losses = std::make_shared<int>();
  mount.observe_losses([losses](const auto&) { ++*losses; });
  wait(2min);
  set(far, {.mode = 0600});
  cut_power();
  wait(10s);
  EXPECT_GT(*losses, 0);
  far.unmount();
  EXPECT_EQ(mount.final_flush().code(), Errc::io_error);
}

TEST_F(PowerCut, ACachedRenameIsLostWithTheContentsBeforeIt) {
  write(far, "unstable");
  run(far, [](FileSystem& files) { return files.flush_journal(); });
  far.cut_off();
  ASSERT_EQ(time_of([&] { rename(far, "file", "new"); }), 0s);
  cut_power();
  reconnect();
  EXPECT_EQ(sync(far), Errc::io_error);
  EXPECT_EQ(outcome(far, [&](FileSystem& files) { return files.sync_directory(dir); }), Errc::io_error);
  for (auto* host : {&far, &near}) EXPECT_EQ(read(*host) + read(*host, "new"), "111222");
}

TEST_F(PowerCut, ADirtyAppendFollowsWhatIsLeft) {
  end_write_back();
  const auto handle = open_for_caching(file);
  run(far, [&](FileSystem& files) { return files.append(handle, 3, Bytes::copy("lost"), 0); });
  run(far, [&](FileSystem& files) { return files.flush(handle); });
  ASSERT_TRUE(files_of(far).try_write(handle, 7, Bytes::copy("dirty"), Placing::at_end));
  cut_power();
  EXPECT_EQ(fsync(far, handle, file), Errc::io_error);
  EXPECT_EQ(fsync(far, handle, file), Errc::ok);
  EXPECT_EQ(read(near), "111dirty");
}

TEST(RolledBackContents, FailTheRenameThatFindsTheLoss) {
  for (const ArcNumber arc_of_inode : {0U, 1U}) {
    SCOPED_TRACE(arc_of_inode);
    RelaxedBed bed(1);
    const auto origin = bed.directory_in(arc_of_inode);
    bed.dir = bed.directory_in(0);
    bed.file = Bed::make(bed.far, origin, "file");
    const auto good = Bed::make(bed.far, bed.dir, "good");
    ASSERT_EQ(NameBed::move(bed.far, {origin, "file"}, {bed.dir, "file"}), Errc::ok);
    bed.wait(3s);
    bed.hold_verification();
    bed.write(bed.far, "unstable");
    bed.cut_power();
    EXPECT_EQ(bed.rename(bed.far, "file", "good"), Errc::io_error);
    EXPECT_EQ(NameBed::ino_at(bed.near, {bed.dir, "good"}), good);
  }
}

}  // namespace
}  // namespace chordfs
