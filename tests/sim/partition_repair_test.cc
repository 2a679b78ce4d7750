// A split directory whose arcs `chordfs recover` has rolled back to different moments.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/client/directory_reader.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"
#include "tests/sim/scenario_test.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {
namespace {

/// Which arc has forgotten the split, besides the one that gave the names away.
enum class RolledBack : std::uint8_t { taker, home, both };

class PartitionRepair : public testing::TestWithParam<RolledBack> {
 protected:
  static constexpr int kNames = 40;
  static constexpr std::uint64_t kSplitAt = kNameHashMax / 2;

  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    found_calmly(ring_, 3);
    Visitor maker(ring_);
    maker.run([this](FileSystem& files) -> awaitable<void> {
      dir_ = (co_await files.make(kRootIno, "large", kNewDirectory, {}))->ino();
      for (int i = 0; i < kNames; ++i) EXPECT_TRUE(co_await files.make(dir_, std::to_string(i), {}, {}));
      upper_ = (co_await files.lookup(dir_, upper_name())).value().ino();
    });
    maker.unmount();
  }

  /// Runs one step in the arc of the partition that begins at `from`.
  awaitable<void> run_step(Client& client, std::uint64_t from, const wire::Step& step) const {
    wire::Transaction transaction;
    step_in(transaction, arc_of_partition(client.arcs(), dir_, from)) = step;
    EXPECT_TRUE(co_await client.transact(std::move(transaction)));
  }

  /// Takes the steps of a split one by one, without those that are forgotten.
  awaitable<void> split_in_part(Client& client) const {
    EXPECT_NE(arc_of_partition(client.arcs(), dir_, kSplitAt), client.arc_of_ino(dir_));
    wire::Step step;
    step.mutable_partition_directory()->set_dir(dir_);
    co_await run_step(client, 0, step);
    auto& split = *step.mutable_split_partition();
    split.set_dir(dir_);
    split.set_end(kNameHashMax);
    split.set_at(kSplitAt);
    co_await run_step(client, 0, step);
    if (GetParam() == RolledBack::taker) {
      auto& note = *step.mutable_note_partition();
      note.set_dir(dir_);
      note.set_from(kSplitAt);
      note.set_is_new(true);
      co_await run_step(client, 0, step);
    } else if (GetParam() == RolledBack::home) {
      auto& taken = *step.mutable_take_partition();
      taken.set_dir(dir_);
      taken.set_from(kSplitAt);
      taken.set_end(kNameHashMax);
      auto& entry = *taken.add_entries();
      entry.set_name(upper_name());
      entry.set_ino(upper_);
      entry.set_type(wire::FILE_REGULAR);
      co_await run_step(client, kSplitAt, step);
    }
  }

  static std::string upper_name() {
    int number = 0;
    while (name_hash(std::to_string(number)) < kSplitAt) ++number;
    return std::to_string(number);
  }

  static std::set<std::string> names_left() {
    std::set<std::string> left;
    for (int i = 0; i < kNames; ++i) left.insert(std::to_string(i));
    std::erase_if(left, [](const std::string& name) {
      return name_hash(name) >= kSplitAt && (GetParam() != RolledBack::home || name != upper_name());
    });
    return left;
  }

  static awaitable<std::set<std::string>> list(FileSystem& files, Ino dir) {
    std::set<std::string> names;
    for (std::uint64_t cookie = 0;;) {
      const auto page = co_await files.read_directory(dir, cookie, kNames, false);
      EXPECT_TRUE(page) << page.error().text();
      if (!page || page->empty()) co_return names;
      for (const auto& entry : *page)
        if (entry.name.front() != '.') names.insert(entry.name);
      cookie = page->back().cookie;
    }
  }

  RingWorld ring_{{.arc_bits = 2}};
  Ino dir_ = 0, upper_ = 0;
};

TEST_P(PartitionRepair, WhatIsLeftIsListedAndEveryNameCanBeUsed) {
  Visitor visitor(ring_);
  visitor.run([this](FileSystem& files) -> awaitable<void> {
    co_await split_in_part(files.client());
    std::set<std::string> all;
    for (int i = 0; i < kNames; ++i) all.insert(std::to_string(i));
    const auto left = names_left();
    EXPECT_EQ(co_await list(files, dir_), left);
    for (const auto& name : all)
      if (!left.contains(name)) EXPECT_TRUE(co_await files.make(dir_, name, {}, {}));
    EXPECT_EQ(co_await list(files, dir_), all);
  });
}

TEST_P(PartitionRepair, ASnapshotFromBeforeTheRepairShowsWhatIsLeft) {
  Visitor visitor(ring_);
  visitor.run([this](FileSystem& files) -> awaitable<void> {
    auto& client = ring_client_of(files);
    co_await split_in_part(client);
    const auto snapshot = (co_await take_snapshot(client, dir_, "early")).value();
    const auto left = names_left();
    for (const auto cut : {snapshot.cut(), std::uint64_t{0}}) {
      TreeView view(client, dir_, cut);
      const auto entries = co_await view.list(dir_);
      // A mirror or a diff would take lost names for removed ones.
      if (GetParam() == RolledBack::home)
        EXPECT_EQ(entries.value_or(TreeView::Entries()).size(), left.size()) << cut;
      else
        EXPECT_EQ(entries.code(), Errc::elsewhere) << cut;
    }
    const auto snapshots = (co_await files.lookup(dir_, std::string(kSnapshotsName))).value();
    const auto top = (co_await files.lookup(snapshots.ino(), "early")).value().ino();
    for (int i = 0; i < kNames; ++i) {
      const auto name = std::to_string(i);
      const auto found = co_await files.lookup(top, name);
      EXPECT_EQ(found && found->ino() != 0, left.contains(name)) << name;
      EXPECT_TRUE(found || found.code() == Errc::not_found) << name << ": " << found.error().text();
    }
    EXPECT_EQ(co_await list(files, top), left);
  });
}

TEST_P(PartitionRepair, NewNamesAreListedAlthoughAnArcHasForgottenThatItGaveTheirRangeAway) {
  Visitor visitor(ring_);
  visitor.run([this](FileSystem& files) -> awaitable<void> {
    auto& client = files.client();
    co_await split_in_part(client);
    co_await list(files, dir_);
    auto from = kSplitAt + kSplitAt / 2;
    while (arc_of_partition(client.arcs(), dir_, from) == arc_of_partition(client.arcs(), dir_, kSplitAt)) ++from;
    wire::Step step;
    step.mutable_take_partition()->set_dir(dir_);
    step.mutable_take_partition()->set_from(from);
    step.mutable_take_partition()->set_end(kNameHashMax);
    co_await run_step(client, from, step);
    step.mutable_note_partition()->set_dir(dir_);
    step.mutable_note_partition()->set_from(from);
    step.mutable_note_partition()->set_is_new(true);
    co_await run_step(client, 0, step);
  });
  Visitor later(ring_);
  later.run([this](FileSystem& files) -> awaitable<void> {
    auto expected = co_await list(files, dir_);
    for (int i = kNames; i < 2 * kNames; ++i) {
      EXPECT_TRUE(co_await files.make(dir_, std::to_string(i), {}, {}));
      expected.insert(std::to_string(i));
    }
    EXPECT_EQ(co_await list(files, dir_), expected);
    const auto snapshot = (co_await take_snapshot(ring_client_of(files), dir_, "late")).value();
    TreeView view(files.client(), dir_, snapshot.cut());
    EXPECT_EQ((co_await view.list(dir_)).value_or(TreeView::Entries()).size(), expected.size());
  });
}

TEST_P(PartitionRepair, TheDirectoryCanBeMadeImmutableAfterwards) {
  Visitor visitor(ring_);
  visitor.run([this](FileSystem& files) -> awaitable<void> {
    co_await split_in_part(files.client());
    co_await list(files, dir_);
    EXPECT_TRUE(co_await files.set_attributes(dir_, {.flags = kFlagImmutable}));
    for (int i = kNames; i < 2 * kNames; ++i)
      EXPECT_EQ((co_await files.make(dir_, std::to_string(i), {}, {})).code(), Errc::not_permitted);
  });
}
INSTANTIATE_TEST_SUITE_P(Sim, PartitionRepair, testing::Values(RolledBack::taker, RolledBack::home, RolledBack::both));

/// A directory that grows after `chordfs recover` has left two arcs with the same range of names.
class StalePartition : public testing::Test {
 protected:
  static constexpr int kRemoved = 20, kMade = 100;

  void SetUp() override {
    one_.run([this](FileSystem& files) -> awaitable<void> {
      dir_ = (co_await files.make(kRootIno, "large", kNewDirectory, {}))->ino();
    });
  }

  static RingWorld& founded(RingWorld& ring) {
    spdlog::set_level(spdlog::level::off);
    found_calmly(ring, 3);
    return ring;
  }

  std::uint64_t start_in_other_arc(Client& client, std::uint64_t from) const {
    while (arc_of_partition(client.arcs(), dir_, from) == client.arc_of_ino(dir_)) ++from;
    return from;
  }

  static std::vector<std::string> names_within(std::uint64_t from, std::uint64_t end, int count) {
    std::vector<std::string> names;
    for (int i = 0; std::ssize(names) < count; ++i)
      if (auto name = "name" + std::to_string(i); from <= name_hash(name) && name_hash(name) <= end)
        names.push_back(std::move(name));
    return names;
  }

  /// Gives the other arc a partition, while the directory's own arc keeps the whole range.
  void plant_partition(std::uint64_t from, std::uint64_t end, const std::vector<std::string>& names, bool is_listed) {
    one_.run([&](FileSystem& files) -> awaitable<void> {
      auto& client = files.client();
      from = start_in_other_arc(client, from);
      wire::Transaction transaction;
      auto& taken = *step_in(transaction, arc_of_partition(client.arcs(), dir_, from)).mutable_take_partition();
      taken.set_dir(dir_);
      taken.set_from(from);
      taken.set_end(end);
      for (const auto& name : names) {
        auto& entry = *taken.add_entries();
        entry.set_name(name);
        entry.set_ino(dir_ + 1);
        entry.set_type(wire::FILE_REGULAR);
      }
      EXPECT_TRUE(co_await client.transact(std::exchange(transaction, {})));
      if (!is_listed) co_return;
      step_in(transaction, client.arc_of_ino(dir_)).mutable_partition_directory()->set_dir(dir_);
      EXPECT_TRUE(co_await client.transact(std::exchange(transaction, {})));
      auto& note = *step_in(transaction, client.arc_of_ino(dir_)).mutable_note_partition();
      note.set_dir(dir_);
      note.set_from(from);
      note.set_is_new(true);
      EXPECT_TRUE(co_await client.transact(std::move(transaction)));
    });
  }

  /// Two mounts take turns, because a delegated directory is split late.
  void grow(const std::vector<std::string>& names) {
    for (std::size_t i = 0; i < names.size(); ++i) {
      (i % 2 == 0 ? one_ : other_).run([&](FileSystem& files) -> awaitable<void> {
        EXPECT_TRUE(co_await files.make(dir_, names[i], {}, {}));
      });
      ring_.world().run_for(200ms);
    }
  }

  void expect_no_name_returns(std::uint64_t from, std::uint64_t end) {
    const auto removed = names_within(from + (end - from) / 2, end, kRemoved);
    plant_partition(from, end, removed, false);
    std::vector<std::string> made;
    made.reserve(kMade);
    for (int i = 0; i < kMade; ++i) made.push_back(std::to_string(i));
    grow(made);
    Visitor(ring_).run([&](FileSystem& files) -> awaitable<void> {
      for (const auto& name : removed) EXPECT_EQ((co_await files.lookup(dir_, name)).code(), Errc::not_found) << name;
      for (const auto& name : made) EXPECT_TRUE(co_await files.lookup(dir_, name)) << name;
    });
  }

  RingWorld ring_{{.arc_bits = 1, .entries_max = 8}};
  Visitor one_{founded(ring_)}, other_{ring_};
  Ino dir_ = 0;
};

TEST_F(StalePartition, BringsNoNameBackIfItCoversTheRangeOfASplit) {
  expect_no_name_returns(1, kNameHashMax);
}

TEST_F(StalePartition, BringsNoNameBackIfItLiesInsideTheRangeOfASplit) {
  expect_no_name_returns(kNameHashMax - kNameHashMax / 64, kNameHashMax - kNameHashMax / 128);
}

TEST_F(StalePartition, IsNotSplitIntoTheRangeThatAnotherArcServes) {
  constexpr auto kServedFrom = kNameHashMax / 4;
  plant_partition(kServedFrom, kNameHashMax / 4 + kNameHashMax / 1024, {}, true);
  grow(names_within(0, kServedFrom - 1, kMade));
  Visitor(ring_).run([&](FileSystem& files) -> awaitable<void> {
    DirectoryReader reader(files.client());
    const auto listed = (co_await reader.list_partitions(dir_)).value();
    EXPECT_EQ(listed.back(), start_in_other_arc(files.client(), kServedFrom));
  });
}

using FailedSplit = PartitionRepair;

TEST_F(FailedSplit, LeavesADirectoryThatCanBeRemoved) {
  Visitor(ring_).run([this](FileSystem& files) -> awaitable<void> {
    wire::Step step;
    step.mutable_partition_directory()->set_dir(dir_);
    co_await run_step(files.client(), 0, step);
    EXPECT_TRUE(co_await files.set_attributes(dir_, {.flags = kFlagAppend}));
    EXPECT_TRUE(co_await files.set_attributes(dir_, {.flags = 0}));
    for (int i = 0; i < kNames; ++i) EXPECT_TRUE(co_await files.unlink(dir_, std::to_string(i)));
    EXPECT_TRUE(co_await files.remove_directory(kRootIno, "large"));
  });
}

}  // namespace
}  // namespace chordfs
