// What a prepared transaction and a delegation each keep out of an arc.
#include "proto/tree/data/cuts.h"
#include "proto/tree/names/replay.h"
#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {
namespace {

class Exclusion : public NamedWorld {
 protected:
  static wire::Step step_of(const std::function<void(wire::Step&)>& fill) {
    wire::Step step;
    fill(step);
    return step;
  }
  Errc by(std::uint64_t session, const wire::Part& change) {
    wire::Operation operation;
    *operation.mutable_identity() = identity(session, ++seq_);
    *operation.mutable_execute() = change;
    return error_of(world_.apply(0, operation));
  }
  Errc by(std::uint64_t session, const wire::Step& step) { return by(session, part(0, {step})); }
  wire::Step request() const {
    wire::Step step;
    step.mutable_own()->set_dir(dir_);
    step.mutable_own()->set_entries_max(100);
    return step;
  }
  wire::Step partition() const {
    return step_of([&](auto& step) { step.mutable_partition_directory()->set_dir(dir_); });
  }
  void while_prepared(const wire::Step& step, const std::function<void()>& check) {
    const auto id = world_.number(1);
    ASSERT_EQ(error_of(world_.prepare(0, id, {step})), Errc::ok);
    EXPECT_EQ(world_.strange_records(), "");
    check();
    world_.finish(0, id, false);
  }
  wire::DelegatedPage delegated_page() const {
    wire::Query query;
    query.mutable_read_delegated()->add_dirs(dir_);
    query.mutable_read_delegated()->set_entries_max(100);
    return world_.query(0, query).pages(0);
  }
  void begin_writing(std::uint64_t session) {
    ASSERT_EQ(by(session, step_of([&](auto& step) { step.mutable_reserve()->set_ino(file_); })), Errc::ok);
  }

  const std::uint64_t dir_ = make(0, kRootIno, "dir", wire::FILE_DIRECTORY), file_ = make(0, dir_, "file");
  const std::uint64_t holder_ = world_.open_session(), other_ = world_.open_session();

 private:
  std::uint64_t seq_ = 0;
};

TEST_F(Exclusion, ADelegationKeepsOutEachStepOfAnotherSession) {
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  for (const auto& change : {insert(dir_, "a", file_), remove(dir_, "file", file_), link(file_), unlink(file_),
                             moved(file_), moved(dir_), chmod(file_, 0), chmod(dir_, 0), write_piece(file_, 0, "x"),
                             make_hole(file_, 0, 1), set_xattr(file_, "user.a", ""), remove_xattr(file_, "user.a"),
                             unlink(dir_), partition(), step_of([&](auto& step) { step.mutable_own()->set_dir(dir_); }),
                             step_of([&](auto& step) { step.mutable_set_quota()->set_dir(dir_); }),
                             step_of([&](auto& step) { step.mutable_mark_directory()->set_dir(dir_); })})
    EXPECT_EQ(by(other_, change), Errc::being_written) << change.ShortDebugString();
  by(other_, request());
  EXPECT_EQ(world_.attr(dir_).writer(), holder_);
}

TEST_F(Exclusion, EachReadNamesTheDelegationThatCoversIt) {
  add_link(file_, kRootIno, "link");
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  for (const auto& answer : {world_.lookup(dir_, "file"), world_.lookup(dir_, "absent"), world_.read_dir(dir_),
                             world_.get_inode(file_), world_.lookup(kRootIno, "link")})
    EXPECT_EQ(answer.owner().writer(), holder_) << answer.ShortDebugString();
  const auto listed = world_.read_dir(kRootIno, 0, 0, true);
  for (const auto& entry : listed.entries()) EXPECT_EQ(entry.has_attr(), entry.name() != "link");
}

TEST_F(Exclusion, AChangeUnderAnEarlierDelegationIsNotTakenUnchecked) {
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  auto change = part(0, {chmod(file_, 0600)});
  change.add_owned()->set_ino(dir_);
  change.mutable_owned(0)->set_written_as(world_.attr(dir_).written_as());
  ASSERT_EQ(by(holder_, change), Errc::ok);
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  EXPECT_EQ(by(holder_, change), Errc::overtaken);
}

TEST_F(Exclusion, AReplayedRemovalWaitsForTheDirtyDataOfAnotherSession) {
  auto removal = unlink(file_);
  tree::prepare_for_replay(removal, world_.get_inode(file_).inode(), holder_);
  auto change = part(0, {remove(dir_, "file", file_), removal});
  change.set_replay(true);
  begin_writing(other_);
  EXPECT_EQ(by(holder_, change), Errc::being_written);
}

TEST_F(Exclusion, ADelegationCoversNoFileThatOthersCanChange) {
  const auto plain = make(0, dir_, "plain");
  add_link(make(0, dir_, "linked"), kRootIno, "link");
  begin_writing(other_);
  while_prepared(link(make(0, dir_, "prepared")), [&] {
    ASSERT_EQ(by(holder_, request()), Errc::ok);
    ASSERT_EQ(delegated_page().files_size(), 1);
    EXPECT_EQ(delegated_page().files(0).inode().attr().ino(), plain);
  });
}

TEST_F(Exclusion, NoDirectoryIsDelegatedThatIsAboutToChangeOrIsSplit) {
  auto as_new = request();
  as_new.mutable_own()->clear_entries_max();
  for (const auto& step : {insert(dir_, "a", file_), moved(dir_)})
    while_prepared(step, [&] {
      for (const auto& own : {request(), as_new}) EXPECT_EQ(by(holder_, own), Errc::locked);
    });
  ASSERT_EQ(by(other_, partition()), Errc::ok);
  by(holder_, request());
  EXPECT_EQ(world_.attr(dir_).writer(), 0U);
}

TEST_F(Exclusion, APreparedRmdirKeepsOutWhatWouldMakeItFail) {
  remove_name(dir_, "file");
  while_prepared(unlink(dir_), [&] {
    auto chattr = chmod(dir_, 0700);
    chattr.mutable_set_attr()->set_flags(0);
    chattr.mutable_set_attr()->set_partitions(1);
    for (const auto& change :
         {partition(), chattr, step_of([&](auto& step) { step.mutable_mark_directory()->set_dir(dir_); }),
          step_of([&](auto& step) { step.mutable_note_partition()->set_dir(dir_); })})
      EXPECT_EQ(by(other_, change), Errc::locked) << change.ShortDebugString();
  });
}

TEST_F(Exclusion, NoReadShowsWhatAPreparedStepWillChange) {
  const auto empty = make(0, kRootIno, "empty", wire::FILE_DIRECTORY);
  ASSERT_TRUE(world_.lookup(empty, "other").empty());
  while_prepared(insert(empty, "a", file_), [&] {
    EXPECT_FALSE(world_.lookup(empty, "other").empty());
    EXPECT_EQ(error_of(world_.get_inode(empty)), Errc::locked);
    EXPECT_EQ(error_of(world_.lookup(kRootIno, "empty")), Errc::locked);
  });
  while_prepared(link(file_), [&] {
    EXPECT_EQ(error_of(world_.lookup(dir_, "file")), Errc::locked);
    EXPECT_FALSE(world_.read_dir(dir_, 0, 0, true).entries(0).has_attr());
    EXPECT_TRUE(world_.execute({chmod(file_, 0600)}).unsettled());
    wire::Query ancestor;
    ancestor.mutable_get_inode()->set_ino(file_);
    ancestor.mutable_get_inode()->set_parent_only(true);
    EXPECT_EQ(error_of(world_.query(0, ancestor)), Errc::locked);
  });
}

TEST_F(Exclusion, AnAbortBehindTheLowWaterMarkStillUnlocks) {
  while_prepared(link(file_), [&] {
    const auto later = world_.number(1);
    world_.finish(0, later, false, later.number());
  });
  EXPECT_EQ(error_of(world_.get_inode(file_)), Errc::ok);
}

TEST_F(Exclusion, ALookupInADelegatedDirectoryNamesTheHolderOfTheFilesFirstName) {
  add_link(file_, kRootIno, "link");
  auto of_root = request();
  of_root.mutable_own()->set_dir(kRootIno);
  ASSERT_EQ(by(other_, of_root), Errc::ok);
  ASSERT_EQ(world_.lookup(kRootIno, "link").owner().writer(), other_);
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  EXPECT_EQ(world_.lookup(kRootIno, "link").owner().writer(), holder_);
}

TEST_F(Exclusion, APreparedRestoreKeepsOutASecondOne) {
  remove_name(dir_, "file");
  auto restore = link(file_);
  restore.mutable_link()->set_revives(true);
  *restore.mutable_link()->mutable_place() = place_of(dir_, "file");
  while_prepared(restore, [&] { EXPECT_EQ(by(other_, restore), Errc::locked); });
}

TEST_F(Exclusion, LateAttributesDoNotBringBackARevokedWriteDelegation) {
  auto late = write_piece(file_, 0, "late");
  ASSERT_EQ(by(holder_, late), Errc::ok);
  wire::Step attributes;
  auto& commit = *attributes.mutable_commit();
  commit.set_ino(file_);
  commit.set_uid(7);
  commit.set_cached_at(world_.attr(file_).version());
  commit.set_behind(true);
  commit.set_goes_on(true);
  ASSERT_EQ(by(other_, write_piece(file_, 0, "theirs")), Errc::ok);
  ASSERT_EQ(by(holder_, attributes), Errc::ok);
  late.mutable_commit()->set_behind(true);
  EXPECT_EQ(by(holder_, late), Errc::overtaken);
}

TEST_F(Exclusion, TruncatedExtentsComeBackNeitherWithANameNorWithADelegation) {
  const auto tmpfile = world_.ino(0, 50);
  auto unnamed = create(tmpfile);
  unnamed.mutable_create()->mutable_inode()->set_linkable(true);
  unnamed.mutable_create()->mutable_inode()->mutable_attr()->set_nlink(0);
  ASSERT_EQ(world_.refused({unnamed}), Errc::ok);
  remove_name(dir_, "file");
  tree::kExtentsPerPortion = 2;
  for (const auto ino : {file_, tmpfile}) {
    for (std::uint64_t i = 0; i < 9; ++i) grow(ino, i * kMegabyte, i + 1);
    EXPECT_EQ(world_.refused({resize(ino, 0), resize(ino, 9 * kMegabyte)}), Errc::ok);
    EXPECT_GT(world_.attr(ino).allocated(), 0U);
    add_link(ino, dir_, std::to_string(ino), ino == file_);
    EXPECT_EQ(world_.read_map(ino).extents_size(), 0);
  }
  tree::kExtentsPerPortion = tree::kExtentsPerPortionTunable.usual;
  ASSERT_EQ(by(holder_, request()), Errc::ok);
  EXPECT_EQ(delegated_page().files_size(), 0);
}

}  // namespace
}  // namespace chordfs::tree_test
