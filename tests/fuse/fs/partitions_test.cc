// Two mounts of a directory that is split behind their backs.
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {

namespace {
class SplitDirectory : public FileSystemTest {
 protected:
  void SetUp() override {
    dir = a.make_directory(root, "dir").ino();
    for (int i = 0; i < 30; ++i) names.insert("f" + std::to_string(i));
    for (const auto& name : names) a.save(dir, name, name);
    for (const auto& name : names) ASSERT_NE(b.ino(dir, name), 0U);
  }
  ArcNumber home() { return a.client().arc_of_ino(dir); }
  ArcNumber arc_of_partition(std::uint64_t from) { return chordfs::arc_of_partition(ring.arcs(), dir, from); }
  void commit(wire::Transaction transaction) {
    auto done = a.run(a.client().transact(std::move(transaction), 0));
    ASSERT_TRUE(done) << done.error().text();
  }
  void partition() {
    wire::Transaction transaction;
    step_in(transaction, home()).mutable_partition_directory()->set_dir(dir);
    commit(std::move(transaction));
  }
  /// As the leader of the arc does it.
  void split(std::uint64_t from, std::uint64_t end, std::uint64_t at) {
    wire::Transaction transaction;
    auto& cut = *step_in(transaction, arc_of_partition(from)).mutable_split_partition();
    cut.set_dir(dir);
    cut.set_from(from);
    cut.set_end(end);
    cut.set_at(at);
    auto& take = *step_in(transaction, arc_of_partition(at)).mutable_take_partition();
    take.set_dir(dir);
    take.set_from(at);
    take.set_end(end);
    for (auto one : {from, at}) {
      auto& note = *step_in(transaction, home()).mutable_note_partition();
      note.set_dir(dir);
      note.set_from(one);
    }
    commit(std::move(transaction));
  }
  void split_in_four() {
    partition();
    split(0, kNameHashMax, kHalf);
    split(0, kHalf - 1, kHalf / 2);
    split(kHalf, kNameHashMax, kHalf + kHalf / 2);
  }
  std::set<std::string> listed(Mount& mount) {
    const auto list = mount.list(dir);
    EXPECT_EQ(std::set(list.begin(), list.end()).size(), list.size()) << "a name is listed twice";
    return {list.begin(), list.end()};
  }

  static constexpr std::uint64_t kHalf = kNameHashMax / 2 + 1;
  Ino dir = 0;
  std::set<std::string> names;
};

TEST_F(SplitDirectory, NobodyNotices) {
  split_in_four();
  for (auto* mount : {&a, &b}) {
    EXPECT_EQ(listed(*mount), names);
    for (const auto& name : names) EXPECT_EQ(mount->load(mount->ino(dir, name)), name);
    EXPECT_EQ(mount->ino(dir, "absent"), 0U);
  }
}

TEST_F(SplitDirectory, NamesComeGoAndMove) {
  split_in_four();
  for (int i = 0; i < 20; ++i) {
    const auto name = "new" + std::to_string(i);
    a.save(dir, name, name);
    names.insert(name);
    EXPECT_EQ(b.load(b.ino(dir, name)), name);
  }
  EXPECT_EQ(a.run(a.files().make(dir, "f1", {.type = wire::FILE_REGULAR}, {})).code(), Errc::exists);
  for (int i = 0; i < 30; i += 2) {
    const auto name = "f" + std::to_string(i);
    EXPECT_EQ(b.unlink(dir, name), Errc::ok);
    names.erase(name);
  }
  for (int i = 1; i < 30; i += 4) {
    const auto name = "f" + std::to_string(i), to = "moved" + name;
    EXPECT_EQ(a.rename(dir, name, dir, to), Errc::ok);
    names.erase(name);
    names.insert(to);
    auto linked = b.run(b.files().link(b.ino(dir, to), dir, "link" + name));
    EXPECT_TRUE(linked) << linked.error().text();
    names.insert("link" + name);
    EXPECT_EQ(a.load(a.ino(dir, "link" + name)), name);
  }
  for (auto* mount : {&a, &b}) EXPECT_EQ(listed(*mount), names);
}

TEST_F(SplitDirectory, ALaterSplitIsFoundOutToo) {
  partition();
  split(0, kNameHashMax, kHalf);
  EXPECT_EQ(listed(b), names);
  split(0, kHalf - 1, kHalf / 2);
  split(kHalf, kNameHashMax, kHalf + kHalf / 2);
  for (const auto& name : names) EXPECT_EQ(b.unlink(dir, name), Errc::ok) << name;
  EXPECT_TRUE(listed(a).empty());
}

TEST_F(SplitDirectory, IsRemovedOnceItIsEmpty) {
  split_in_four();
  EXPECT_EQ(b.remove_directory(root, "dir"), Errc::not_empty);
  const auto open = b.run(b.files().lookup(root, "dir"));
  ASSERT_TRUE(open);
  for (const auto& name : names) EXPECT_EQ(a.unlink(dir, name), Errc::ok);
  EXPECT_EQ(b.remove_directory(root, "dir"), Errc::ok);
  EXPECT_EQ(a.ino(root, "dir"), 0U);
  // Nobody has it open, so its inode went with it.
  EXPECT_EQ(a.run(a.files().make(dir, "late", {.type = wire::FILE_REGULAR}, {})).code(), Errc::bad_handle);
}

TEST_F(SplitDirectory, AnEmptyOneIsReplacedByARename) {
  split_in_four();
  a.make_directory(root, "other");
  EXPECT_EQ(b.rename(root, "other", root, "dir"), Errc::not_empty);
  for (const auto& name : names) EXPECT_EQ(a.unlink(dir, name), Errc::ok);
  EXPECT_EQ(b.rename(root, "other", root, "dir"), Errc::ok);
  EXPECT_NE(a.ino(root, "dir"), dir);
  EXPECT_TRUE(a.list(a.ino(root, "dir")).empty());
}
}  // namespace

}  // namespace chordfs
