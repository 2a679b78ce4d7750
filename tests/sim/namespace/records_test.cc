// Rare steps and queries of one arc, in protobuf's text format.
#include <fmt/format.h>
#include <google/protobuf/text_format.h>

#include "proto/tree/names/replay.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "proto/wire/posix/names.h"
#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {
namespace {

class ArcRecords : public NamedWorld {
 protected:
  /// Replaces the words of `numbers_` first.
  template <class Message>
  Message parsed(std::string text) const {
    for (const auto& [word, number] : numbers_)
      while (text.contains(word)) text.replace(text.find(word), word.size(), std::to_string(number));
    Message message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
    return message;
  }
  wire::Step step(const std::string& text) const { return parsed<wire::Step>(text); }
  Errc run(const std::string& text) { return world_.refused({step(text)}); }
  Errc apply(const std::string& text) { return error_of(world_.apply(0, parsed<wire::Operation>(text))); }
  wire::QueryAnswer ask(const std::string& text) const { return world_.query(0, parsed<wire::Query>(text)); }
  wire::TxId prepare(const std::string& text) {
    auto id = world_.number(1);
    EXPECT_EQ(error_of(world_.prepare(0, id, {step(text)})), Errc::ok) << text;
    EXPECT_EQ(world_.strange_records(), "") << text;
    return id;
  }
  void start_at(std::uint32_t level) {
    world_ = World(2, level);
    ASSERT_EQ(world_.refused({create(dir_, wire::FILE_DIRECTORY), insert(kRootIno, "dir", dir_, wire::FILE_DIRECTORY),
                              create(file_), insert(dir_, "file", file_)}),
              Errc::ok);
  }

  const std::uint64_t dir_ = make(0, kRootIno, "dir", wire::FILE_DIRECTORY), file_ = make(0, dir_, "file");
  std::map<std::string, std::uint64_t> numbers_{
      {"$dir", dir_}, {"$file", file_}, {"$hash", name_hash("file")}, {"$max", kNameHashMax}};
};

// Nodes of the older release would refuse them, and the replicas would differ.
TEST_F(ArcRecords, NoOperationIsKnownBeforeItsFeatureVersion) {
  for (const auto& [text, level] :
       std::map<std::string, unsigned>{{"walked {}", 6},
                                       {"cut {}", 6},
                                       {"put_settings {}", 6},
                                       {"execute { steps { set_quota { dir: $dir } } }", 6},
                                       {"put_placement {}", 7},
                                       {"put_roster {}", 7},
                                       {"revoke_locks {}", 8},
                                       {"change_snapshots { remove {} }", 8},
                                       {"execute { steps { flag_partition { dir: $dir } } }", 8}})
    for (const auto at : {level - 1, level}) {
      start_at(at);
      EXPECT_EQ(apply(text) == Errc::bad_message, at < level) << text;
    }
}

TEST_F(ArcRecords, NoFieldIsStoredBeforeItsFeatureVersion) {
  for (auto level = kLevelFirst; is_known_level(level); ++level) {
    SCOPED_TRACE(level);
    start_at(level);
    ASSERT_EQ(run("at: 5 create { inode { attr { ino: 9 type: FILE_DIRECTORY nlink: 2 flags: 0x10000 } } place { dir: "
                  "$dir } }"),
              Errc::ok);
    ASSERT_EQ(run("origin: 1 insert { dir: $dir name: 'new' ino: 9 type: FILE_DIRECTORY }"), Errc::ok);
    ASSERT_EQ(run("set_attr { ino: 9 mode: 0 }"), Errc::ok);
    const auto made = world_.get_inode(9).inode();
    for (const bool has : {made.attr().mtime() == 5, made.attr().has_name_hash()}) EXPECT_EQ(has, level >= 6);
    for (const bool has :
         {made.attr().born() != 0, made.attr().flags() != 0, world_.get_inode(dir_).inode().named_by() != 0})
      EXPECT_EQ(has, level >= 7);
    for (const bool has : {made.counted_from() != 0, !made.counters().empty()}) EXPECT_EQ(has, level >= 9);
  }
  start_at(kLevelCurrent);
}

TEST_F(ArcRecords, TheFeatureVersionNeitherFallsNorPassesTheRelease) {
  EXPECT_EQ(apply("raise_level { level: 6 }"), Errc::ok);
  EXPECT_EQ(apply("raise_level { level: 1000 }"), Errc::invalid);
  EXPECT_EQ(usage(0).level(), kLevelCurrent);
}

TEST(RootDirectory, BelongsToTheUserAndGroupOfTheFounder) {
  MemoryRecords records;
  Tree(ArcMap(0), kLevelCurrent, {.uid = 5, .gid = 6}).create(0, records);
  wire::Inode root;
  ASSERT_TRUE(tree::load_inode(records, kRootIno, root));
  EXPECT_EQ(root.attr().uid(), 5U);
  EXPECT_EQ(root.attr().gid(), 6U);
}

// The mount checks most of this too, but only if it has cached the directory.
TEST_F(ArcRecords, TheArcItselfDecidesWhatIsDelegated) {
  for (const std::string state : {"own", "of another", "shared", "synchronous", "large"}) {
    start_at(kLevelCurrent);
    const auto add_name = [&](std::uint64_t origin, const std::string& name) {
      auto entry = insert(dir_, name, file_);
      entry.set_origin(origin);
      EXPECT_EQ(world_.refused({entry, link(file_)}), Errc::ok);
    };
    add_name(state == "shared" || state == "of another" ? 2 : 1, "a");
    add_name(state == "of another" ? 2 : 1, "b");
    if (state == "large") add_name(1, "c");
    if (state == "synchronous") ASSERT_EQ(run("set_attr { ino: $dir flags: 0x10000 }"), Errc::ok);
    world_.execute(0, {step("origin: 1 own { dir: $dir entries_max: 3 }")}, identity(world_.open_session(), 1));
    EXPECT_EQ(world_.attr(dir_).writer() != 0, state == "own") << state;
  }
}

TEST_F(ArcRecords, EachPreparedStepOfASplitDirectoryExcludesTheOthers) {
  ASSERT_EQ(run("partition_directory { dir: $dir }"), Errc::ok);
  EXPECT_FALSE(world_.lookup(dir_, "absent").empty());
  remove_name(dir_, "file");
  struct Row {
    std::vector<std::string> steps;
    std::string query;
  };
  for (const auto& row :
       {Row{{"split_partition { dir: $dir end: $max at: 5 }", "remove_partition { dir: $dir end: $max }",
             "flag_partition { dir: $dir end: $max }", "insert { dir: $dir name: 'a' ino: 9 type: FILE_REGULAR }",
             "hold_entry { dir: $dir name: 'a' }"},
            "read_dir { dir: $dir }"},
        {{"note_partition { dir: $dir }", "set_attr { ino: $dir flags: 0 partitions: 1 }", "name_inode { ino: $dir }",
          "moved { ino: $dir }"},
         "read_partitions { dir: $dir }"}})
    for (const auto& first : row.steps) {
      const auto id = prepare(first);
      for (const auto& second : row.steps) EXPECT_EQ(run(second), Errc::locked) << first << second;
      EXPECT_EQ(error_of(ask(row.query)), Errc::locked) << first;
      world_.finish(0, id, false);
    }
}

TEST_F(ArcRecords, ALateNoteOfAPartitionTurnsNothingBack) {
  ASSERT_EQ(run("partition_directory { dir: $dir }"), Errc::ok);
  ASSERT_EQ(run("note_partition { dir: $dir from: 1 version: 3 is_new: true changed: 9000 }"), Errc::ok);
  ASSERT_EQ(run("note_partition { dir: $dir from: 1 version: 2 links: 1 }"), Errc::ok);
  for (unsigned from = 2; from <= 16; ++from) {
    numbers_["$from"] = from;
    EXPECT_EQ(run("note_partition { dir: $dir from: $from is_new: true changed: 8000 }"),
              from < 16 ? Errc::ok : Errc::not_permitted);
  }
  EXPECT_EQ(world_.attr(dir_).nlink(), 2U);
  EXPECT_EQ(world_.attr(dir_).mtime(), 9000);
  EXPECT_EQ(world_.attr(dir_).ctime(), 9000);
  start_at(kLevelCurrent);
}

TEST_F(ArcRecords, APageThatContentsHaveFilledDoesNotSkipToTheNextPartition) {
  ASSERT_EQ(world_.refused({write_piece(file_, 0, "x"), write_piece(make(0, dir_, "other"), 0, "x")}), Errc::ok);
  ASSERT_EQ(run("partition_directory { dir: $dir }"), Errc::ok);
  ASSERT_EQ(run("split_partition { dir: $dir end: $max at: $max }"), Errc::ok);
  ASSERT_NE(ask("read_dir { dir: $dir }").go_on_after(), 0U);
  const auto page = ask("read_dir { dir: $dir plus: true contents_max: 1 }");
  EXPECT_EQ(page.entries_size(), 1);
  EXPECT_EQ(page.go_on_after(), 0U);
  start_at(kLevelCurrent);
}

TEST_F(ArcRecords, NoPartOfAMapPassesForTheWhole) {
  const std::string data(20'000, 'x');
  for (int count = 1; count <= 110; ++count) {
    const auto at = std::uint64_t{30'000} * count;
    ASSERT_EQ(world_.refused({write_extents(file_, {extent(at, 1, count)})}), Errc::ok);
    EXPECT_EQ(ask("read_dir { dir: $dir plus: true contents_max: 1 maps: true }").entries(0).extents_size(),
              count <= 16 ? count : 0);
  }
  for (std::uint64_t i = 0; i < 110; ++i)
    ASSERT_EQ(world_.refused({write_extents(file_, {loose(30'000 * i, data)})}), Errc::ok);
  for (const auto& answer :
       {world_.get_inode(file_, true), world_.read_map(file_), ask("read_map { ino: $file loose: true }")}) {
    EXPECT_LT(answer.extents_size(), 110);
    EXPECT_FALSE(answer.end());
  }
  world_.execute(0, {step("own { dir: $dir entries_max: 1 }")}, identity(world_.open_session(), 1));
  EXPECT_FALSE(ask("read_delegated { dirs: $dir }").pages(0).files(0).short_map());
  auto damaged = world_.records(0);
  damaged.erase(tree::loose_key(file_, data.size()));
  EXPECT_EQ(error_of(Tree(ArcMap(2)).answer(0, damaged, parsed<wire::Query>("read_map { ino: $file length: $max }"))),
            Errc::corrupt);
}

TEST_F(ArcRecords, TheWalkAfterAnUpgradeMissesNoNameAndAddsNoneThatIsGone) {
  start_at(kLevelFirst);
  ASSERT_EQ(run("partition_directory { dir: $dir }"), Errc::ok);
  const std::string split = "split_partition { dir: $dir end: $max at: 5 }";
  const auto id = prepare(split);
  ASSERT_EQ(apply("raise_level { level: 9 }"), Errc::ok);
  EXPECT_EQ(error_of(ask("list_unnamed {}")), Errc::locked);
  EXPECT_TRUE(usage(0).splitting());
  world_.finish(0, id, false);
  EXPECT_EQ(run(split), Errc::busy);
  add_link(file_, kRootIno, "file");
  EXPECT_EQ(ask("list_unnamed {}").unnamed_size(), 2);
  for (const auto parent : {kRootIno, dir_}) remove_name(parent, "file");
  EXPECT_EQ(run("hold_entry { dir: $dir name: 'file' expected: $file }"), Errc::stale);
  for (const auto* text : {"name_inode { ino: 9 }", "name_inode { ino: $file place { dir: $dir } }"})
    EXPECT_EQ(run(text), Errc::ok);
  EXPECT_FALSE(world_.attr(file_).has_name_hash());
}

TEST_F(ArcRecords, LinksThatShareTheirNameOrTheirDirectoryAreToldApart) {
  add_link(file_, kRootIno, "file");
  add_link(file_, dir_, "link");
  EXPECT_EQ(ask("get_inode { ino: $file with_names: true }").names_size(), 3);
  remove_name(kRootIno, "file");
  EXPECT_EQ(ask("get_inode { ino: $file with_names: true }").names_size(), 2);
  remove_name(dir_, "file");
  EXPECT_EQ(world_.attr(file_).parent(), dir_);
  EXPECT_EQ(world_.attr(file_).name_hash(), name_hash("link"));
}

TEST_F(ArcRecords, APurgeAndARestoreExcludeEachOther) {
  std::vector<wire::Extent> extents;
  for (std::uint64_t i = 1; i <= 2001; ++i) extents.push_back(extent(2 * i, 1, i));
  ASSERT_EQ(world_.refused({write_extents(file_, extents)}), Errc::ok);
  remove_name(dir_, "file");
  const std::string restore = "link { ino: $file revives: true place { dir: $dir } }";
  const auto id = prepare(restore);
  world_.purge(file_);
  world_.finish(0, id, false);
  ASSERT_EQ(world_.attr(file_).allocated(), 2001U);
  ASSERT_EQ(world_.purge(file_).found(), file_);
  EXPECT_EQ(run(restore), Errc::not_found);
}

TEST_F(ArcRecords, VerifyJudgesNoLinkThatATransactionHolds) {
  ASSERT_EQ(run("partition_directory { dir: $dir }"), Errc::ok);
  const std::string flag = "flag_partition { dir: $dir end: $max }",
                    entry = "entry_ends { dir: $dir hash: $hash ino: $file }";
  for (const auto& [change, end] :
       std::multimap<std::string, std::string>{{"moved { ino: $file }", "inode_ends { ino: $file }"},
                                               {"remove { dir: $dir name: 'file' expected: $file }", entry},
                                               {flag, entry},
                                               {flag, "entry_ends { dir: $dir partition: true }"}}) {
    const auto query = "check_records {" + end + "}";
    const auto id = prepare(change);
    EXPECT_EQ(ask(query).check().ends(0).state(), wire::CheckLinkEnd::LOCKED) << change << end;
    world_.finish(0, id, false);
    EXPECT_EQ(ask(query).check().ends(0).state(), wire::CheckLinkEnd::PRESENT) << end;
  }
}

TEST_F(ArcRecords, AReplayedCommitDropsWhatAnotherHostHasOutdated) {
  const auto inode = parsed<wire::Inode>("attr { version: 5 mtime: 3 }");
  const auto contents = tree::Fields().set(tree::field::kContents), mtime = tree::Fields().set(tree::field::kMtime);
  struct Row {
    tree::Fields changed;
    std::string commit, rebased;
  };
  for (const auto& row : {Row{mtime, "mtime: 2 mode: 1", "mtime: 3 mode: 1"},
                          {mtime, "mtime: 2 size_at_least: 1", "mtime: 2 size_at_least: 1"},
                          {contents, "alone_since: 4 pieces { offset: 1 data: 'x' }",
                           "mtime: 3 extents { offset: 1 length: 1 data: 'x' }"},
                          {contents, "copied_at: 5 copies: 1 extents {} extents { offset: 1 }",
                           "mtime: 3 copied_at: 5 extents { offset: 1 }"},
                          {{}, "copied_at: 4 copies: 1 extents {}", "copied_at: 4"},
                          {{}, "copied_at: 5 copies: 1 extents {}", "copied_at: 5 copies: 1 extents {}"}}) {
    auto commit = parsed<wire::Commit>(row.commit);
    tree::rebase(commit, inode, row.changed);
    EXPECT_EQ(commit.ShortDebugString(), parsed<wire::Commit>(row.rebased).ShortDebugString());
  }
  auto write = parsed<wire::Commit>("pieces { data: 'x' }");
  tree::rebase(write, parsed<wire::Inode>("attr { allocated: 1 }"), {});
  EXPECT_EQ(write.extents_size(), 1) << "the file was compacted into extents";
}

TEST_F(ArcRecords, WithoutCountersOnlyOverwrittenValuesConflict) {
  struct Row {
    std::string step, before, after;
    bool conflicts = true;
  };
  for (const auto& row :
       {Row{"commit { mode: 1 }", "", "attr { mode: 2 }"},
        {"commit { uid: 1 }", "", "attr { uid: 2 }"},
        {"commit { gid: 1 }", "", "attr { uid: 2 }", false},
        {"set_xattr { name: 'a' }", "", "xattrs { name: 'a' }"},
        {"moved {}", "attr { type: FILE_DIRECTORY }", "attr { type: FILE_DIRECTORY mtime: 2 }", false}}) {
    auto change = step(row.step);
    tree::prepare_for_replay(change, parsed<wire::Inode>(row.before), 1);
    EXPECT_EQ(tree::finds_other_values(change, parsed<wire::Inode>(row.after)), row.conflicts) << row.step;
  }
}

TEST_F(ArcRecords, ATokenOutlastsLaterOnesAndAdmitsItsNumberOfMachines) {
  const std::string token(32, 't');
  for (const auto& hash : {token, std::string(32, 'u')})
    ASSERT_EQ(apply("keys { invite { role: 1 uses: 2 seconds: 60 mirror_of: $dir hash: '" + hash + "' } }"), Errc::ok);
  for (const int key : {1, 2, 3, 1})
    EXPECT_EQ(apply(fmt::format("keys {{ enrol {{ name: 'host' hash: '{}' key: '{:016}' }} }}", token, key)),
              key == 3 ? Errc::not_permitted : Errc::ok);
  EXPECT_EQ(ask("list_members {}").members(1).mirror_of(), dir_);
  ASSERT_EQ(apply("keys { revoke: 'host-2' }"), Errc::ok);
  EXPECT_EQ(ask("list_revoked {}").revoked(0), "0000000000000002");
}

TEST_F(ArcRecords, TheNewestKeyEventsAreListedOnceInPages) {
  const auto event = parsed<wire::Operation>("keys { event: 'x' }");
  for (int i = 0; i < 10'002; ++i) world_.apply(0, event);
  const auto first = ask("list_key_events {}"), last = ask("list_key_events { after: 10000 }");
  EXPECT_EQ(first.key_events(0).number(), 3U);
  EXPECT_FALSE(first.end());
  EXPECT_EQ(last.key_events_size(), 2);
  EXPECT_TRUE(last.end());
}

TEST_F(ArcRecords, ANewReplicaAcceptsWatermarksAndDecisions) {
  numbers_["$session"] = world_.ino(1, 5);
  ASSERT_EQ(apply("fence_session { session: $session closed { below: $session } }"), Errc::ok);
  EXPECT_EQ(error_of(world_.prepare(0, world_.number(1), {}, identity(world_.ino(1, 4), 1))), Errc::invalid);
  ASSERT_EQ(apply("decide { number: 1 arcs: 1 }"), Errc::ok);
  const auto id = prepare("dirmove {}");
  world_.finish(0, id, true, id.number());
  world_.forget(tx(0, 1));
}

}  // namespace
}  // namespace chordfs::tree_test
