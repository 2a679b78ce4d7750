// What `chordfs recover` makes of a change of which one arc has lost its part.
#include "proto/fsck/link_repair.h"

#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/entries/plan.h"
#include "proto/base/at_once.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/steps.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

class LinkRepair : public testing::Test {
 protected:
  using Planner = std::function<Result<wire::Transaction>(fs::Partitions&)>;

  LinkRepair() { bed_.sh("mkdir a; mkdir b; mkdir a/sub; write a/sub/inner; write a/f; write b/old; sync"); }

  fs::EntryPlace place(const std::string& dir, const std::string& name) {
    return {ShellBed::resolve(bed_.near, dir), name};
  }
  fs::Found found(const std::string& path, wire::FileType type = wire::FILE_REGULAR) {
    return {ShellBed::resolve(bed_.near, path), type};
  }

  /// Applies only the steps of these kinds.
  void apply_partly(const Planner& planner, const std::set<wire::Step::KindCase>& kinds) {
    Bed::run(bed_.near, [&](FileSystem& files) -> awaitable<Result<void>> {
      fs::Partitions partitions(files.client());
      CO_TRY(const auto whole, planner(partitions));
      wire::Transaction some;
      for (const auto& part : whole.parts())
        for (const auto& step : part.steps())
          if (kinds.contains(step.kind_case())) step_in(some, part.arc()) = step;
      CO_TRY_VOID(co_await files.client().transact(std::move(some)));
      co_return Result<void>();
    });
  }
  void rename_partly(fs::RenameAsk ask, fs::Found source, fs::Found target,
                     const std::set<wire::Step::KindCase>& kinds) {
    apply_partly([&](fs::Partitions& partitions) { return fs::plan_rename(partitions, ask, source, target); }, kinds);
  }

  /// Returns the paths of all files afterwards, with "lost" for a name in lost+found.
  std::multiset<std::string> repair() {
    const auto check = [](FileSystem& files) { return fsck::check_ring(ring_client_of(files)); };
    EXPECT_THAT(ShellBed::must(bed_.near, check).findings, testing::Not(testing::IsEmpty()));
    const auto done = ShellBed::must(bed_.near, [](FileSystem& files) { return fsck::repair_links(files.client()); });
    EXPECT_TRUE(done.refusals.empty()) << done.refusals.front().text();
    for (const auto& finding : ShellBed::must(bed_.near, check).findings) ADD_FAILURE() << fsck::describe(finding);

    Visitor host(bed_.ring);
    std::multiset<std::string> paths;
    std::vector<std::pair<std::string, std::string>> left{{"a", "a"}, {"b", "b"}};
    if (!done.lost_and_found.empty())
      for (const auto& name : ShellBed::ls(host, done.lost_and_found.substr(1)))
        left.emplace_back(done.lost_and_found.substr(1) + "/" + name, "lost");
    while (!left.empty()) {
      const auto [path, shown] = left.back();
      left.pop_back();
      const auto ino = ShellBed::resolve(host, path);
      if (ShellBed::must(host, [&](FileSystem& files) { return files.get_attributes(ino); }).type() !=
          wire::FILE_DIRECTORY) {
        paths.insert(shown);
        continue;
      }
      for (const auto& name : ShellBed::ls(host, path))
        left.emplace_back(fmt::format("{}/{}", path, name), fmt::format("{}/{}", shown, name));
    }
    return paths;
  }

  ShellBed bed_{{.arc_bits = 2, .keep_deleted = 1h}};
};

awaitable<Result<void>> repair_quietly(Client& client) {
  CO_TRY(const auto done, co_await fsck::repair_links(client));
  co_return done.refusals.empty() ? Result<void>() : done.refusals.front();
}

using testing::UnorderedElementsAre;
using enum wire::Step::KindCase;

TEST_F(LinkRepair, CompletesARenameThatOnlyTheEntriesHave) {
  rename_partly({.from = place("a", "sub"), .to = place("b", "moved")}, found("a/sub", wire::FILE_DIRECTORY), {},
                {kRemove, kInsert});
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", "b/moved/inner", "b/old"));
}

TEST_F(LinkRepair, FindsATreeThatHasLostItsName) {
  rename_partly({.from = place("a", "sub"), .to = place("b", "moved")}, found("a/sub", wire::FILE_DIRECTORY), {},
                {kRemove, kMoved});
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", "lost/inner", "b/old"));
}

TEST_F(LinkRepair, PassesTheFlagsOfAnInode) {
  const auto file = found("a/f"), tree = found("a/sub", wire::FILE_DIRECTORY);
  rename_partly({.from = place("a", "f"), .to = place("b", "f")}, file, {}, {kInsert});
  rename_partly({.from = place("a", "sub"), .to = place("b", "moved")}, tree, {}, {kRemove, kMoved});
  for (const auto ino : {file.ino, tree.ino})
    ShellBed::must(bed_.near, [&](FileSystem& files) { return files.set_attributes(ino, {.flags = kFlagImmutable}); });
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", "b/f", "lost/inner", "b/old"));
}

TEST_F(LinkRepair, MayRunTwiceAtOnce) {
  rename_partly({.from = place("a", "f"), .to = place("b", "f")}, found("a/f"), {}, {kInsert});
  rename_partly({.from = place("b", "old"), .to = place("a", "new")}, found("b/old"), {}, {kRemove, kMoved});
  Bed::run(bed_.near, [](FileSystem& files) {
    return at_once(files.client().runtime(), 2, 2, [&files](std::size_t) { return repair_quietly(files.client()); });
  });
  const auto check = [](FileSystem& files) { return fsck::check_ring(ring_client_of(files)); };
  for (const auto& finding : ShellBed::must(bed_.near, check).findings) ADD_FAILURE() << fsck::describe(finding);
}

TEST_F(LinkRepair, LeavesAFileBothNamesAndADirectoryOne) {
  rename_partly({.from = place("a", "f"), .to = place("b", "f")}, found("a/f"), {}, {kInsert});
  rename_partly({.from = place("a", "sub"), .to = place("b", "moved")}, found("a/sub", wire::FILE_DIRECTORY), {},
                {kInsert});
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", "b/f", "a/sub/inner", "b/old"));
}

TEST_F(LinkRepair, BringsBackAFileThatALostRenameHadReplaced) {
  rename_partly({.from = place("a", "f"), .to = place("b", "old")}, found("a/f"), found("b/old"),
                {kRemove, kUnlink, kMoved});
  EXPECT_THAT(repair(), UnorderedElementsAre("lost", "a/sub/inner", "b/old"));
}

TEST_F(LinkRepair, RemovesAnEntryWithoutAnInode) {
  const auto name = place("a", "new");
  const fs::Found nothing{found("a/f").ino + 1'000'000, wire::FILE_REGULAR};
  apply_partly([&](fs::Partitions& partitions) { return fs::plan_link(partitions, name, nothing); }, {kInsert});
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", "a/sub/inner", "b/old"));
}

TEST_F(LinkRepair, OpensALoopOfDirectories) {
  bed_.sh("mkdir a/sub/deep; sync");
  rename_partly({.from = place("a", "sub"), .to = place("a/sub/deep", "loop")}, found("a/sub", wire::FILE_DIRECTORY),
                {}, {kRemove, kInsert});
  EXPECT_THAT(repair(), UnorderedElementsAre("a/f", testing::MatchesRegex("lost/(loop/)?inner"), "b/old"));
}

}  // namespace
}  // namespace chordfs
