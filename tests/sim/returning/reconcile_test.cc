// What `chordfs recover` makes of records in arc 0 and flags of directories that are of different moments.
#include "tools/tree/reconcile.h"

#include "proto/fsck/link_repair.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "tests/sim/snapshots/shell_bed.h"
#include "tools/tree/sums.h"

namespace chordfs {
namespace {

class Reconcile : public testing::Test {
 protected:
  Reconcile() { bed_.sh("mkdir a; mkdir a/inner; sync"); }

  std::size_t reconcile() {
    return ShellBed::must(bed_.near, [](FileSystem& files) { return cli::reconcile_records(ring_client_of(files)); })
        .size();
  }
  wire::RingSettings settings() {
    return ShellBed::must(bed_.near, [](FileSystem& files) { return read_settings(files.client()); });
  }
  wire::Attr attributes() {
    return ShellBed::must(bed_.far, [this](FileSystem& files) { return files.get_attributes(inner()); });
  }
  void set_mark(bool has_snapshots) {
    wire::Operation operation;
    const auto arc = Bed::files_of(bed_.near).client().arc_of_ino(inner());
    operation.mutable_execute()->set_arc(arc);
    auto& mark = *operation.mutable_execute()->add_steps()->mutable_mark_directory();
    mark.set_dir(inner());
    mark.set_has_snapshots(has_snapshots);
    mark.set_as_of(settings().number());
    ShellBed::must(bed_.near, [&](FileSystem& files) { return ring_client_of(files).operate(arc, operation); });
  }
  ShellBed& bed() { return bed_; }
  Ino inner() const { return inner_; }
  void SetUp() override { inner_ = ShellBed::resolve(bed_.near, "a/inner"); }

 private:
  ShellBed bed_;
  Ino inner_ = 0;
};

TEST_F(Reconcile, SwitchesQuotasOnAgain) {
  Bed::run(bed().near,
           [&](FileSystem& files) { return cli::set_quota(files.client(), inner(), wire::amount_of(1, 1)); });
  ASSERT_FALSE(settings().quotas());
  reconcile();
  EXPECT_TRUE(settings().quotas());
}

TEST_F(Reconcile, TakesOnlyTheMarksOfLostSnapshots) {
  bed().sh("snapshot a kept");
  set_mark(true);
  ASSERT_TRUE(attributes().has_snapshots());
  EXPECT_EQ(reconcile(), 1);
  EXPECT_FALSE(attributes().has_snapshots());
  EXPECT_EQ(ShellBed::must(bed().near, [](FileSystem& files) { return list_snapshots(files.client()); }).size(), 1);
  EXPECT_EQ(reconcile(), 0);
}

TEST_F(Reconcile, MarksADirectoryThatHasSnapshots) {
  bed().sh("snapshot a/inner kept");
  set_mark(false);
  ASSERT_FALSE(attributes().has_snapshots());
  EXPECT_EQ(reconcile(), 1);
  EXPECT_TRUE(attributes().has_snapshots());
  EXPECT_EQ(ShellBed::must(bed().near, [](FileSystem& files) { return list_snapshots(files.client()); }).size(), 1);
}

TEST_F(Reconcile, DropsTheMirrorOfADirectoryInTheTrash) {
  bed().sh("rmdir a/inner; sync");
  bed().configure([&](wire::RingSettings& settings) {
    auto& mirror = settings.mirrors().empty() ? *settings.add_mirrors() : *settings.mutable_mirrors(0);
    mirror.set_state(wire::Mirror::SECONDARY);
    mirror.set_dir(inner());
  });
  EXPECT_EQ(reconcile(), 1);
  EXPECT_TRUE(settings().mirrors().empty());
}

TEST_F(Reconcile, RemovesAnEntryOfAnAppendOnlyDirectory) {
  const auto dir = ShellBed::resolve(bed().near, "a");
  ShellBed::must(bed().near, [&](FileSystem& files) { return files.set_attributes(dir, {.flags = kFlagAppend}); });
  bed().sh("sync");
  Bed::run(bed().far, [&](FileSystem& files) { return fsck::remove_entry(files.client(), dir, "inner", inner()); });
  EXPECT_TRUE(
      ShellBed::must(bed().far, [&](FileSystem& files) { return files.read_directory(dir, 0, 1, false); }).empty());
}

TEST_F(Reconcile, ADirectoryIsReadOnlyExactlyIfItHasAMirrorsRecord) {
  wire::SetQuota limit;
  limit.set_dir(inner());
  limit.set_read_only(true);
  Bed::run(bed().near, [&](FileSystem& files) { return files.set_limit(limit); });
  for (const bool is_lost : {false, true}) {
    bed().configure([&](wire::RingSettings& settings) {
      auto& mirror = settings.mirrors().empty() ? *settings.add_mirrors() : *settings.mutable_mirrors(0);
      mirror.set_state(wire::Mirror::SECONDARY);
      mirror.set_dir(inner() + (is_lost ? 1'000'000 : 0));
    });
    EXPECT_EQ(reconcile(), is_lost ? 2 : 0);
    EXPECT_EQ(attributes().read_only(), !is_lost);
    EXPECT_EQ(settings().mirrors().empty(), is_lost);
  }
}

}  // namespace
}  // namespace chordfs
