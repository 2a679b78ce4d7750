// No change is missed while a directory delegation is granted or returned.
#include "tests/sim/handoff/supervised.h"
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

/// The parameter says whether `dir` is new and empty. It is not delegated yet.
class DirectoryGrant : public testing::TestWithParam<bool>, public NameBed {
 protected:
  void SetUp() override {
    ASSERT_TRUE(lookup(near, dir, "file"));
    set_up_directory();
    wait(1s);
  }
  void TearDown() override { far.die(); }

  void start_creating() {
    far.begin([this](FileSystem& files) -> awaitable<void> {
      for (int i = 0; i < 10; ++i) EXPECT_TRUE(co_await files.make(dir, fresh_name(), {}, {}));
    });
  }
  /// Returns when the arc has granted the delegation. Later messages overtake its reply.
  void delay_grant() {
    hold([this](const wire::Request& request) {
      for (const auto& part : request.transaction().transaction().parts())
        for (const auto& step : part.steps()) is_requested_ |= step.own().dir() == dir;
      return false;
    });
    start_creating();
    ASSERT_TRUE(ring.world().run_until([&] { return is_requested_; }, 1s));
    network().options().latency = [this](const SimHost&, const SimHost& to) {
      return &to == &far.host() ? 200ms : 0ms;
    };
    wait(8ms);
    network().options().latency = {};
  }
  void change_beside_creates(Ino ino) {
    Errc code{};
    hold([](const wire::Request& request) {
      return request.has_transaction() && request.transaction().transaction().parts(0).steps(0).has_set_attr();
    });
    start(far, code, [ino](FileSystem& files) { return files.set_attributes(ino, {.flags = kFlagNoDump}); });
    wait(10ms);
    ASSERT_GT(held, 0);
    start_creating();
    wait(100ms);
    let_pass();
    far.wait();
    ASSERT_EQ(code, Errc::ok);
    EXPECT_EQ(getattr(far, ino).value().flags(), kFlagNoDump);
  }
  void expect_seen(const std::string& name) {
    far.wait();
    EXPECT_EQ(mknod(far, {dir, name}).code(), Errc::exists);
    EXPECT_TRUE(readdir(far, dir).contains(name));
    EXPECT_EQ(sync(far), Errc::ok);
  }

 private:
  void set_up_directory() {
    if (!GetParam()) return;
    make(near, dir, "shared");
    dir = make(far, dir, "empty", kNewDirectory);
  }

  bool is_requested_ = false;
};

TEST_P(DirectoryGrant, IsVoidIfItsRecallOvertakesIt) {
  delay_grant();
  EXPECT_LT(time_of([&] { make(near, dir, "theirs"); }), 190ms);
  expect_seen("theirs");
}

TEST_P(DirectoryGrant, MissesNoChangeOfTheDirectoryThatIsInFlight) {
  change_beside_creates(dir);
}

TEST_P(DirectoryGrant, MissesNoChangeOfAFileThatIsInFlight) {
  change_beside_creates(file);
}

TEST_P(DirectoryGrant, MissesNoChangeOfAFileThatOvertakesIt) {
  delay_grant();
  set(far, {.flags = kFlagNoDump});
  EXPECT_EQ(getattr(far, file).value().flags(), kFlagNoDump);
}

TEST_P(DirectoryGrant, DoesNotOutlastAChattrThatIsCalledMeanwhile) {
  delay_grant();
  set_dirsync();
  EXPECT_FALSE(gets_delegation(dir));
}

INSTANTIATE_TEST_SUITE_P(Sim, DirectoryGrant, testing::Bool());

using ReturnedDelegation = NameTest;

TEST_F(ReturnedDelegation, LetsNobodyChangeAFileThatTheKernelStillCaches) {
  ASSERT_TRUE(getattr(near, kRootIno));
  const auto attr = mknod(far, {dir, "cached"}).value();
  wait(1s);
  ASSERT_EQ(files_of(far).entry_timeout(attr, dir, "cached"), 4ms);
  const auto took = time_of([&] {
    set_dirsync();
    setattr(near, attr.ino(), {.mode = 0600});
  });
  EXPECT_GE(took, 4ms + 10ms);
}

TEST_F(ReturnedDelegation, LeavesEnospcToTheCallWhileDisksAreFull) {
  const auto fill = [&](Room purpose) {
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.disk(node).fill(purpose, 0);
    wait(3s);
  };
  fill(Room::copies);
  ASSERT_TRUE(gets_delegation(dir));
  wait(100ms);
  EXPECT_FALSE(gets_delegation(dir));
  EXPECT_FALSE(gets_delegation(make(far, dir, "empty", kNewDirectory)));
  fill(Room::growth);
  EXPECT_EQ(mknod(far, {dir, "refused"}).code(), Errc::disk_full);
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.disk(node).unfill();
  wait(30s);
  EXPECT_TRUE(gets_delegation(dir));
}

// Later feature versions recall it in the arc.
TEST(ForgottenDelegation, DoesNotHoldUpARenameAcrossArcsBeforeAnUpgrade) {
  Supervised bed(Supervised::Mode::write_back, {.arc_bits = 1, .level = feature::kDelegations.first_level});
  const auto from = bed.dir;
  while (bed.files().client().arc_of_ino(bed.dir) == bed.files().client().arc_of_ino(from)) bed.enter_new_directory();
  ASSERT_EQ(bed.time_of([&] { bed.store("cached"); }), 0s);
  bed.restart();
  const auto took = bed.time_of([&] {
    EXPECT_TRUE(bed.syscall([&] { return bed.files().rename(from, "file", bed.dir, "moved", Rename::plain); }));
  });
  EXPECT_LT(took, 200ms);
  EXPECT_EQ(bed.read(bed.near, "moved"), "111");
}

TEST(EndOfDelegation, LeavesNoPageAndNoAttributeCachedWithoutALease) {
  for (const std::string how : {"recall", "idle", "link"}) {
    NameBed bed;
    const auto outside = bed.directory_in(0);
    const auto has_pages = std::make_shared<bool>();
    const auto drop = [has_pages](Ino) { *has_pages = false; };
    Bed::files_of(bed.far).when_pages_are_old(drop, [drop](Ino ino) -> awaitable<void> { co_return drop(ino); });
    const auto handle = Bed::open(bed.far, bed.file);
    ASSERT_EQ(bed.time_of([&] { EXPECT_EQ(Bed::pread(bed.far, handle), "111"); }), 0s);
    *has_pages = true;
    if (how == "idle") bed.wait(12s);
    if (how == "link") ASSERT_EQ(NameBed::link(bed.far, bed.file, {outside, "link"}), Errc::ok);
    bed.set(bed.near, {.size = 1});
    EXPECT_FALSE(*has_pages) << how;
    EXPECT_EQ(Bed::pread(bed.far, handle), "1") << how;
  }
}

TEST_F(ReturnedDelegation, OfAnExpiredSessionShowsNoLostChange) {
  configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
  far.cut_off();
  ASSERT_EQ(rename(far, "file", "moved"), Errc::ok);
  wait(120s);
  network().heal();
  EXPECT_EQ(read(far, "moved"), "not_found");
  EXPECT_NE(sync(far), Errc::ok);
  EXPECT_TRUE(gets_delegation(dir));
}

}  // namespace
}  // namespace chordfs
