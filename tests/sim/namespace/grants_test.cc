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

INSTANTIATE_TEST_SUITE_P(Sim, DirectoryGrant, testing::Bool());

using ReturnedDelegation = NameTest;

TEST_F(ReturnedDelegation, LetsNobodyChangeAFileThatTheKernelStillCaches) {
  ASSERT_TRUE(getattr(near, kRootIno));
  const auto attr = mknod(far, {dir, "cached"}).value();
  wait(1s);
  ASSERT_EQ(files_of(far).believable(attr, dir, "cached"), 4ms);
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

}  // namespace
}  // namespace chordfs
