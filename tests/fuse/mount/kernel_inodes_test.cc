// What a mount knows of its kernel's references, and does about inodes that lose their last name.
#include "fuse/mount/kernel/kernel_inodes.h"

#include <gtest/gtest.h>

#include "fuse/mount/kernel/moved_names.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs::mount {

/// A kernel on `b`; a program on `a` has the file open, so that it is an orphan once it is removed.
class KernelInodesTest : public FileSystemTest {
 protected:
  using Removed = std::vector<KernelInodes::Removed>;
  struct Announcing : LocalClient {
    using LocalClient::LocalClient;
    void watch_orphans(const OrphanWatch& call) override { announce = call; }
    OrphanWatch announce;
  };
  void hear_nothing_new(Announcing& client) {
    for (int second = 0; second < 12; ++second) {
      client.announce({});
      world.run_for(1s);
    }
  }

  void SetUp() override {
    a.save(root, "f", "contents");
    file = a.ino(root, "f");
    opened = a.open(file);
    inodes.start(
        [this](Removed names) -> awaitable<void> {
          for (auto& name : names) {
            if (!in_use) inodes.forgotten(name.ino, 1);
            removed.push_back(std::move(name));
          }
          co_return;
        },
        [](Ino) { return false; });
    inodes.looked_up(file, root, "f");
  }
  void TearDown() override {
    world.run(inodes.stop());
    FileSystemTest::TearDown();
  }
  void remove() {
    EXPECT_EQ(a.unlink(root, "f"), Errc::ok);
    world.run_for(2 * kLookForOrphansEvery);
  }
  /// Once the ring has forgotten who has opened it, and clears up after a change.
  bool is_there() {
    world.run_for(kSessionTtl + 1s);
    SetAttributes change;
    change.mode = 0755;
    EXPECT_TRUE(a.run(a.files().set_attributes(root, change)));
    return a.run(a.files().get_attributes(file)).has_value();
  }

  fs::Memos memos;
  KernelInodes inodes{b.client(), memos};
  Ino file = 0;
  Handle opened = 0;
  bool in_use = false;
  Removed removed;
};

TEST_F(KernelInodesTest, AreCountedAsTheKernelDoes) {
  inodes.looked_up(file, root, "f");
  inodes.forgotten(file, 1);
  EXPECT_TRUE(inodes.refers_to(file));
  inodes.forgotten(file, 1);
  EXPECT_FALSE(inodes.refers_to(file));
  a.close(opened);
}

TEST_F(KernelInodesTest, WhatIsOnlyRememberedGoes) {
  remove();
  EXPECT_EQ(removed, (Removed{{file, {root, "f"}}}));
  EXPECT_FALSE(inodes.refers_to(file));
  a.close(opened);
  EXPECT_FALSE(is_there());
}

TEST_F(KernelInodesTest, EveryKnownNameIsRemoved) {
  inodes.looked_up(file, root, "link");
  remove();
  EXPECT_EQ(removed.size(), 2);
  EXPECT_FALSE(inodes.refers_to(file));
}

TEST_F(KernelInodesTest, WhatIsInUseStaysUntilTheKernelForgetsIt) {
  in_use = true;
  remove();
  a.close(opened);
  EXPECT_TRUE(is_there());
  inodes.forgotten(file, 1);
  EXPECT_FALSE(is_there());
}

TEST_F(KernelInodesTest, AreRemovedUnderTheNameThatTheyHaveByNow) {
  EXPECT_EQ(b.rename(root, "f", root, "g"), Errc::ok);
  inodes.renamed({root, "f"}, {root, "g"});
  EXPECT_EQ(a.rename(root, "g", root, "f"), Errc::ok);
  remove();
  EXPECT_EQ(removed, (Removed{{file, {root, "g"}}}));
  a.close(opened);
}

TEST_F(KernelInodesTest, AnotherThatStandsThereByNowIsLeftAlone) {
  in_use = true;
  EXPECT_EQ(a.unlink(root, "f"), Errc::ok);
  a.save(root, "f", "another");
  inodes.looked_up(a.ino(root, "f"), root, "f");
  world.run_for(2 * kLookForOrphansEvery);
  EXPECT_TRUE(removed.empty());
  a.close(opened);
  EXPECT_TRUE(is_there());
}

TEST_F(KernelInodesTest, NamesFollowAnExchangeButNotARenameBetweenLinks) {
  const auto other = a.make_file(root, "g").ino();
  inodes.looked_up(other, root, "g");
  inodes.looked_up(file, root, "link");
  inodes.exchanged({root, "f"}, {root, "g"});
  inodes.renamed({root, "g"}, {root, "link"});
  EXPECT_EQ(inodes.at({root, "f"}), other);
  EXPECT_EQ(inodes.at({root, "g"}), file);
}

TEST_F(KernelInodesTest, ALaterWorkerPrunesAndKeepsWhatTheKernelHasFromAnEarlierOne) {
  inodes.forgotten(file, 1);
  std::vector<char> left(3 * fs::kSlabBytes);
  for (const bool is_first : {true, false}) {
    auto memory = left;
    fs::Memos kept(memory);
    KernelInodes worker(b.client(), kept);
    if (is_first) worker.looked_up(file, root, "f");
    left = memory;
  }
  fs::Memos kept(left);
  KernelInodes later(b.client(), kept);
  later.start(
      [this](Removed names) -> awaitable<void> {
        removed = std::move(names);
        co_return;
      },
      [this](Ino ino) { return ino == file; });
  remove();
  EXPECT_EQ(removed, (Removed{{file, {}}}));
  a.close(opened);
  EXPECT_TRUE(is_there());
  later.forgotten(file, 1);
  world.run(later.stop());
  EXPECT_FALSE(is_there());
}

TEST_F(KernelInodesTest, OrphansBeyondTheFirstPageAreFound) {
  std::map<ArcNumber, std::set<Ino>> orphans;
  const std::set<Ino>* most = nullptr;
  std::vector<std::string> names;
  while (most == nullptr || most->size() <= 500) {
    const auto ino = a.make_file(root, names.emplace_back(std::to_string(names.size()))).ino();
    a.client().opened(ino);
    auto& of_arc = orphans[a.client().arc_of_ino(ino)];
    of_arc.insert(ino);
    most = &of_arc;
  }
  for (const auto& name : names) ASSERT_EQ(a.unlink(root, name), Errc::ok);
  inodes.looked_up(*most->rbegin(), root, "last");
  world.run_for(3 * kLookForOrphansEvery);
  EXPECT_EQ(removed, (Removed{{*most->rbegin(), {root, "last"}}}));
}

TEST_F(KernelInodesTest, AnAnnouncedOrphanIsPursuedUntilTheKernelForgetsIt) {
  Announcing client(world.runtime(), ring);
  remove();
  wire::LeaderNews by_inode, by_arc;
  by_inode.add_orphans(file);
  by_arc.add_orphan_arcs(client.arc_of_ino(file));
  for (const auto& news : {by_inode, by_arc}) {
    KernelInodes told(client, memos);
    int removals = 0;
    told.start(
        [&](Removed) -> awaitable<void> {
          if (++removals == 2) told.forgotten(file, 1);
          co_return;
        },
        [](Ino) { return false; });
    told.looked_up(file, root, "f");
    hear_nothing_new(client);
    EXPECT_EQ(removals, 0);
    ring.fault = [](std::string_view) -> Result<void> { return Error{Errc::unavailable, "no leader"}; };
    client.announce(news);
    hear_nothing_new(client);
    ring.fault = nullptr;
    hear_nothing_new(client);
    EXPECT_EQ(removals, 2);
    world.run(told.stop());
  }
}

TEST_F(KernelInodesTest, AnOverloadedRingGetsOnePollAtATime) {
  struct Stalled : LocalClient {
    using LocalClient::LocalClient;
    bool is_overloaded() override { return is_late; }
    awaitable<Result<wire::QueryAnswer>> look(ArcNumber, wire::Query) override {
      ++polls;
      co_await runtime().sleep(1h);
      co_return wire::QueryAnswer();
    }
    bool is_late = true;
    ArcNumber polls = 0;
  } client(world.runtime(), ring);
  KernelInodes unheard(client, memos);
  unheard.start({}, [](Ino) { return false; });
  constexpr ArcNumber kArcs = 4;
  for (ArcNumber arc = 0; arc < kArcs; ++arc) unheard.looked_up(client.arcs().point(arc).top() + 2, 0, "");
  world.run_for(9s);
  EXPECT_EQ(client.polls, 1U);
  world.run_for(10s);
  EXPECT_EQ(client.polls, 2U);
  // Without overload these arcs are merely unavailable, and hold up no other.
  client.is_late = false;
  world.run_for(20s);
  EXPECT_EQ(client.polls, kArcs);
  world.run(unheard.stop());
}

TEST_F(KernelInodesTest, ALaterWorkerPollsAtItsStartAfterAGapInTheNewsAndForUnknownOrphans) {
  Announcing client(world.runtime(), ring);
  remove();
  std::vector<char> memory(3 * fs::kSlabBytes);
  fs::Memos first(memory);
  KernelInodes earlier(client, first);
  earlier.looked_up(file, root, "f");
  auto left = memory;
  fs::Memos kept(left);
  KernelInodes later(client, kept);
  bool is_found = false;
  later.start({}, [&](Ino) {
    is_found = true;
    return false;
  });
  const auto finds = [&] {
    is_found = false;
    hear_nothing_new(client);
    return is_found;
  };
  EXPECT_TRUE(finds());
  EXPECT_FALSE(finds());
  world.run_for(10s);
  EXPECT_TRUE(finds());
  wire::LeaderNews news;
  news.add_orphans(file);
  client.announce(news);
  EXPECT_TRUE(finds());
  world.run(later.stop());
}

// Thread 0 is one that /proc does not show, so any of its lookups may belong to a rename.
TEST_F(KernelInodesTest, ANameThatAnotherMountHasJustMovedIsStaleOnceUnlikeAHardLink) {
  MovedNames names(b.files(), inodes);
  const auto look_up = [&](const char* name) { return world.run(names.check(b.attr(file), {root, name}, 0)); };
  EXPECT_TRUE(a.run(a.files().link(file, root, "link")));
  EXPECT_EQ(look_up("link"), MovedNames::Answer::entry);
  EXPECT_EQ(a.rename(root, "f", root, "g"), Errc::ok);
  a.make_file(root, "f");
  EXPECT_TRUE(names.may_have_moved(b.attr(file), root, "g", 0));
  inodes.looked_up(a.make_file(root, "replaced").ino(), root, "g");
  EXPECT_EQ(look_up("g"), MovedNames::Answer::entry_without_name);
  EXPECT_EQ(look_up("g"), MovedNames::Answer::stale);
  EXPECT_EQ(look_up("g"), MovedNames::Answer::entry);
}

TEST_F(KernelInodesTest, TheOldDentryOfAMovedDirectoryIsInvalidatedAtAnyAge) {
  const auto moved = a.make_directory(root, "moved"), parent = a.make_directory(root, "parent");
  inodes.looked_up(moved.ino(), root, "moved");
  world.run_for(2min);
  MovedNames names(b.files(), inodes);
  std::string invalidated;
  names.start([&](MovedNames::Name place) -> awaitable<void> {
    invalidated = place.name;
    co_return;
  });
  EXPECT_EQ(world.run(names.check(moved, {parent.ino(), "new"}, 0)), MovedNames::Answer::entry);
  EXPECT_EQ(invalidated, "moved");
  world.run(names.stop());
}

}  // namespace chordfs::mount
