// Directories that lie in several arcs.
#include <gtest/gtest.h>

#include <map>
#include <random>

#include "proto/tree/names/partitions.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

class Partitions : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(error_of(world.execute(1, {create(dir, wire::FILE_DIRECTORY)})), Errc::ok); }

  std::uint32_t arc_of_partition(std::uint64_t from) const { return chordfs::arc_of_partition(ArcMap(2), dir, from); }
  /// Where each begins, as the inode's arc knows.
  std::vector<std::uint64_t> froms() const {
    wire::Query query;
    query.mutable_read_partitions()->set_dir(dir);
    const auto answer = world.query(1, query);
    EXPECT_EQ(answer.error(), 0U) << answer.context();
    if (answer.partitions().empty()) return {0};
    return {answer.partitions().begin(), answer.partitions().end()};
  }
  std::uint64_t from_of(const std::string& name) const {
    std::uint64_t found = 0;
    for (auto from : froms())
      if (from <= name_hash(name)) found = from;
    return found;
  }
  std::uint64_t end_of(std::uint64_t from) const {
    for (auto next : froms())
      if (next > from) return next - 1;
    return kNameHashMax;
  }
  std::uint32_t arc_of_name(const std::string& name) const { return arc_of_partition(from_of(name)); }

  wire::Answer add(const std::string& name, wire::FileType type = wire::FILE_REGULAR) {
    const auto arc = arc_of_name(name);
    const auto number = world.ino(arc, ++last);
    inos[name] = number;
    return world.execute(arc, {insert(dir, name, number, type), create(number, type)});
  }
  wire::Answer drop(const std::string& name) {
    const auto number = inos.at(name);
    inos.erase(name);
    const auto arc = arc_of_name(name);
    if (world.arc_of(number) == arc) return world.execute(arc, {remove(dir, name, number), unlink(number)});
    // Its entry has moved away from it.
    return transact({part(arc, {remove(dir, name, number)}), part(world.arc_of(number), {unlink(number)})});
  }

  /// All of a transaction, as a leader carries it out: what a split moves is known once the partition is held.
  wire::Answer transact(std::vector<wire::Part> parts, bool commit = true) {
    if (parts.size() == 1) return world.execute(parts[0].arc(), {parts[0].steps().begin(), parts[0].steps().end()});
    const auto id = world.number(parts[0].arc());
    wire::Query fill;
    for (auto& one : parts) *fill.mutable_fill_split()->mutable_transaction()->add_parts() = std::move(one);
    auto transaction = fill.fill_split().transaction();
    wire::Answer refused;
    std::vector<std::uint32_t> arcs;
    for (int i = 0; i < transaction.parts_size() && refused.error() == 0; ++i) {
      const auto& one = transaction.parts(i);
      refused = world.prepare(one.arc(), id, {one.steps().begin(), one.steps().end()});
      if (i == 0) transaction = world.query(id.arc(), fill).filled();
      if (i > 0) arcs.push_back(transaction.parts(i).arc());
    }
    if (refused.error() == 0 && on_prepared) on_prepared();
    commit &= refused.error() == 0;
    const auto answer = commit ? world.decide_prepared(id, arcs) : refused;
    if (!commit) world.finish(id.arc(), id, false, id.number());
    for (auto arc : arcs) EXPECT_EQ(error_of(world.finish(arc, id, commit, id.number())), Errc::ok);
    EXPECT_EQ(error_of(world.forget(id)), Errc::ok);
    return answer;
  }
  static void join(std::vector<wire::Part>& parts, std::uint32_t arc, wire::Step step) {
    for (auto& one : parts)
      if (one.arc() == arc) return void(*one.add_steps() = std::move(step));
    parts.push_back(part(arc, {std::move(step)}));
  }
  wire::Answer partition() {
    wire::Step step;
    step.mutable_partition_directory()->set_dir(dir);
    return world.execute(1, {step});
  }
  wire::Answer split(std::uint64_t from, std::uint64_t at, bool commit = true) {
    wire::Step cut, take, note, note_new;
    cut.mutable_split_partition()->set_dir(dir);
    cut.mutable_split_partition()->set_from(from);
    cut.mutable_split_partition()->set_end(end_of(from));
    cut.mutable_split_partition()->set_at(at);
    take.mutable_take_partition()->set_dir(dir);
    take.mutable_take_partition()->set_from(at);
    take.mutable_take_partition()->set_end(end_of(from));
    note.mutable_note_partition()->set_dir(dir);
    note.mutable_note_partition()->set_from(from);
    note_new.mutable_note_partition()->set_dir(dir);
    note_new.mutable_note_partition()->set_from(at);
    std::vector<wire::Part> parts;
    join(parts, arc_of_partition(from), cut);
    join(parts, arc_of_partition(at), take);
    join(parts, 1, note);
    join(parts, 1, note_new);
    return transact(std::move(parts), commit);
  }
  /// Whatever partitions have to tell the inode.
  void tell() {
    for (std::uint32_t arc = 0; arc < world.arc_count(); ++arc) {
      wire::Query query;
      query.mutable_find_partitions();
      for (const auto& note : world.query(arc, query).notes()) {
        wire::Step step;
        *step.mutable_note_partition() = note;
        ASSERT_EQ(error_of(world.execute(1, {step})), Errc::ok);
      }
    }
  }
  /// Through all of them, in pages.
  std::vector<std::string> list(std::uint32_t page = 3) const {
    std::vector<std::string> names;
    for (std::uint64_t after = 0;;) {
      std::uint64_t from = 0;
      for (auto one : froms())
        if (one <= hash_after(after)) from = one;
      wire::Query query;
      query.mutable_read_dir()->set_dir(dir);
      query.mutable_read_dir()->set_after(after);
      query.mutable_read_dir()->set_entries_max(page);
      const auto answer = world.query(arc_of_partition(from), query);
      EXPECT_EQ(answer.error(), 0U) << answer.context();
      for (const auto& entry : answer.entries()) names.push_back(entry.name());
      if (answer.end() || answer.error() != 0) return names;
      after = answer.go_on_after() != 0 ? answer.go_on_after() : answer.entries().rbegin()->cookie();
    }
  }
  Errc look_up(const std::string& name, std::uint32_t arc) const {
    wire::Query query;
    query.mutable_lookup()->set_dir(dir);
    query.mutable_lookup()->set_name(name);
    return error_of(world.query(arc, query));
  }
  void remove_all(std::vector<wire::Part>& parts) {
    for (auto from : froms()) {
      wire::Step step;
      step.mutable_remove_partition()->set_dir(dir);
      step.mutable_remove_partition()->set_from(from);
      step.mutable_remove_partition()->set_end(end_of(from));
      join(parts, arc_of_partition(from), step);
    }
    auto last_step = unlink(dir, wire::UnlinkInode::MUST_BE_DIRECTORY);
    last_step.mutable_unlink()->set_partitions(static_cast<std::uint32_t>(froms().size()));
    join(parts, 1, last_step);
  }
  /// This covers the first `count` partitions.
  wire::Answer set_flags(std::uint32_t flags, std::size_t count) {
    std::vector<wire::Part> parts;
    for (std::size_t i = 0; i < count; ++i) {
      wire::Step step;
      step.mutable_flag_partition()->set_dir(dir);
      step.mutable_flag_partition()->set_from(froms()[i]);
      step.mutable_flag_partition()->set_end(end_of(froms()[i]));
      step.mutable_flag_partition()->set_flags(flags);
      join(parts, arc_of_partition(froms()[i]), step);
    }
    wire::Step last_step;
    last_step.mutable_set_attr()->set_ino(dir);
    last_step.mutable_set_attr()->set_flags(flags);
    last_step.mutable_set_attr()->set_partitions(static_cast<std::uint32_t>(count));
    join(parts, 1, last_step);
    return transact(std::move(parts));
  }
  /// The directory has no entry itself: as many names as the invariants want.
  void name_it() {
    ASSERT_EQ(error_of(world.execute(0, {insert(kRootIno, "dir", dir, wire::FILE_DIRECTORY)})), Errc::ok);
  }

  World world{2};
  std::uint64_t dir = world.ino(1, 100), last = 1000;
  std::map<std::string, std::uint64_t> inos;
  std::function<void()> on_prepared;
};

constexpr std::uint64_t kHalf = kNameHashMax / 2 + 1;

TEST_F(Partitions, AnUnpartitionedOneCountsItsEntries) {
  const auto answer = add("a");
  ASSERT_EQ(answer.places_size(), 1);
  EXPECT_EQ(answer.places(0).entries(), 1U);
  EXPECT_FALSE(answer.places(0).partitioned());
  EXPECT_EQ(add("b").places(0).entries(), 2U);
  EXPECT_EQ(drop("a").places(0).entries(), 1U);
  EXPECT_EQ(look_up("a", 2), Errc::elsewhere);
}

TEST_F(Partitions, ASplitMovesTheUpperHalfAndLosesNothing) {
  for (int i = 0; i < 40; ++i) ASSERT_EQ(error_of(add(std::to_string(i))), Errc::ok);
  const auto before = list();
  ASSERT_EQ(before.size(), 40U);
  ASSERT_EQ(error_of(partition()), Errc::ok);
  ASSERT_EQ(error_of(split(0, kHalf)), Errc::ok);
  EXPECT_EQ(froms(), (std::vector<std::uint64_t>{0, kHalf}));
  EXPECT_EQ(list(), before);
  ASSERT_EQ(error_of(split(kHalf, kHalf + kHalf / 2)), Errc::ok);
  ASSERT_EQ(error_of(split(0, kHalf / 2)), Errc::ok);
  EXPECT_EQ(list(), before);
  EXPECT_EQ(list(1000), before);
  name_it();
  EXPECT_EQ(world.broken(), "");
  EXPECT_EQ(world.strange_records(), "");
}

TEST_F(Partitions, EachEnforcesTheFlagsOfItsDirectory) {
  constexpr int kNames = 30;
  ASSERT_EQ(error_of(partition()), Errc::ok);
  ASSERT_EQ(error_of(split(0, kHalf)), Errc::ok);
  EXPECT_EQ(error_of(set_flags(kFlagImmutable, 0)), Errc::elsewhere);
  EXPECT_EQ(error_of(set_flags(kFlagImmutable, 1)), Errc::elsewhere);
  ASSERT_EQ(error_of(set_flags(kFlagImmutable, 2)), Errc::ok);
  EXPECT_EQ(world.attr(dir).flags(), kFlagImmutable);
  for (int i = 0; i < kNames; ++i) EXPECT_EQ(error_of(add(std::to_string(i))), Errc::not_permitted);

  ASSERT_EQ(error_of(set_flags(kFlagAppend, 2)), Errc::ok);
  for (int i = 0; i < kNames; ++i) EXPECT_EQ(error_of(add(std::to_string(i))), Errc::ok);
  ASSERT_EQ(error_of(split(kHalf, kHalf + kHalf / 2)), Errc::ok);
  const auto added = inos;
  for (int i = 0; i < kNames; ++i) EXPECT_EQ(error_of(drop(std::to_string(i))), Errc::not_permitted);
  inos = added;

  // A mount of version 0.3 would leave the flags of the partitions.
  wire::Step plain;
  plain.mutable_set_attr()->set_ino(dir);
  plain.mutable_set_attr()->set_flags(0);
  EXPECT_EQ(error_of(world.execute(1, {plain})), Errc::not_supported);
  ASSERT_EQ(error_of(set_flags(0, 3)), Errc::ok);
  for (int i = 0; i < kNames; ++i) EXPECT_EQ(error_of(drop(std::to_string(i))), Errc::ok);
  name_it();
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Partitions, WhoeverAsksTheWrongArcIsToldSo) {
  ASSERT_EQ(error_of(partition()), Errc::ok);
  ASSERT_EQ(error_of(split(0, kHalf)), Errc::ok);
  for (int i = 0; i < 20; ++i) {
    const auto name = std::to_string(i);
    ASSERT_EQ(error_of(add(name)), Errc::ok);
    for (std::uint32_t arc = 0; arc < world.arc_count(); ++arc)
      EXPECT_EQ(look_up(name, arc), arc == arc_of_name(name) ? Errc::ok : Errc::elsewhere);
    const auto wrong = (arc_of_name(name) + 1) % world.arc_count();
    EXPECT_EQ(error_of(world.execute(wrong, {insert(dir, name, 1)})), Errc::elsewhere);
    EXPECT_EQ(error_of(world.execute(wrong, {remove(dir, name, 1)})), Errc::elsewhere);
  }
}

TEST_F(Partitions, NothingComesBetween) {
  for (int i = 0; i < 8; ++i) ASSERT_EQ(error_of(add(std::to_string(i))), Errc::ok);
  ASSERT_EQ(error_of(partition()), Errc::ok);
  on_prepared = [this] {
    for (int i = 0; i < 8; ++i) {
      const auto name = std::to_string(i);
      EXPECT_EQ(look_up(name, 1), Errc::locked);
      EXPECT_EQ(error_of(world.execute(1, {remove(dir, name, inos.at(name))})), Errc::locked);
      if (name_hash(name) >= kHalf) EXPECT_EQ(look_up(name, arc_of_partition(kHalf)), Errc::locked);
    }
  };
  ASSERT_EQ(error_of(split(0, kHalf, false)), Errc::ok);
  EXPECT_EQ(froms(), std::vector<std::uint64_t>{0});
  EXPECT_EQ(list().size(), 8U);
  ASSERT_EQ(error_of(split(0, kHalf)), Errc::ok);
  EXPECT_EQ(list().size(), 8U);
}

TEST_F(Partitions, AnEntryThatATransactionHoldsKeepsThemTogether) {
  ASSERT_EQ(error_of(add("a")), Errc::ok);
  ASSERT_EQ(error_of(partition()), Errc::ok);
  const auto holder = world.number(2);
  ASSERT_EQ(error_of(world.prepare(1, holder, {remove(dir, "a", inos.at("a"))})), Errc::ok);
  EXPECT_EQ(error_of(split(0, kHalf)), Errc::locked);
  ASSERT_EQ(error_of(world.finish(1, holder, false)), Errc::ok);
  EXPECT_EQ(error_of(split(0, kHalf)), Errc::ok);
}

TEST_F(Partitions, TheInodeHearsOfLinksAndTimes) {
  ASSERT_EQ(error_of(partition()), Errc::ok);
  for (auto [from, at] :
       {std::pair<std::uint64_t, std::uint64_t>{0, kHalf}, {0, kHalf / 2}, {kHalf, kHalf + kHalf / 2}})
    ASSERT_EQ(error_of(split(from, at)), Errc::ok);
  world.now = 5000;
  for (int i = 0; i < 30; ++i) ASSERT_EQ(error_of(add(std::to_string(i), wire::FILE_DIRECTORY)), Errc::ok);
  tell();
  EXPECT_EQ(world.attr(dir).nlink(), 32U);
  EXPECT_EQ(world.attr(dir).mtime(), 5000);
  const auto version = world.attr(dir).version();
  tell();
  EXPECT_EQ(world.attr(dir).version(), version) << "what is known changes nothing";
  for (int i = 0; i < 20; ++i) ASSERT_EQ(error_of(drop(std::to_string(i))), Errc::ok);
  tell();
  EXPECT_EQ(world.attr(dir).nlink(), 12U);
  name_it();
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Partitions, ALateNoteLeavesATimeThatWasSet) {
  ASSERT_EQ(error_of(partition()), Errc::ok);
  for (auto [from, at] :
       {std::pair<std::uint64_t, std::uint64_t>{0, kHalf}, {0, kHalf / 2}, {kHalf, kHalf + kHalf / 2}})
    ASSERT_EQ(error_of(split(from, at)), Errc::ok);
  std::string remote = "x";
  while (arc_of_name(remote) == 1) remote += 'x';
  world.now = 5000;
  ASSERT_EQ(error_of(add(remote)), Errc::ok);
  wire::Step utimes;
  utimes.mutable_set_attr()->set_ino(dir);
  utimes.mutable_set_attr()->set_mtime(42);
  ASSERT_EQ(error_of(world.execute(1, {utimes})), Errc::ok);
  tell();
  EXPECT_EQ(world.attr(dir).mtime(), 42);
  world.now = 6000;
  ASSERT_EQ(error_of(drop(remote)), Errc::ok);
  tell();
  EXPECT_EQ(world.attr(dir).mtime(), 6000);
}

TEST_F(Partitions, AnEmptyOneIsRemovedFromAllArcsAtOnce) {
  name_it();
  ASSERT_EQ(error_of(partition()), Errc::ok);
  for (auto [from, at] : {std::pair<std::uint64_t, std::uint64_t>{0, kHalf}, {0, kHalf / 2}})
    ASSERT_EQ(error_of(split(from, at)), Errc::ok);
  ASSERT_EQ(error_of(add("x")), Errc::ok);
  std::vector<wire::Part> parts{part(0, {remove(kRootIno, "dir", dir)})};
  remove_all(parts);
  EXPECT_EQ(error_of(transact(parts)), Errc::not_empty);
  EXPECT_EQ(look_up("x", arc_of_name("x")), Errc::ok);
  ASSERT_EQ(error_of(drop("x")), Errc::ok);
  tell();

  auto forgetful = unlink(dir);
  forgetful.mutable_unlink()->set_partitions(2);
  EXPECT_EQ(error_of(world.execute(1, {forgetful})), Errc::elsewhere);
  EXPECT_EQ(error_of(world.execute(1, {unlink(dir)})), Errc::elsewhere);
  on_prepared = [this] {
    const auto found = error_of(world.execute(arc_of_partition(kHalf), {insert(dir, "late", 1)}));
    EXPECT_TRUE(found == Errc::locked || found == Errc::elsewhere) << name_of(found);
  };
  ASSERT_EQ(error_of(transact(parts)), Errc::ok);
  for (int i = 0; i < 20; ++i) {
    const auto refused = error_of(world.execute(arc_of_partition(kHalf), {insert(dir, std::to_string(i), 1)}));
    EXPECT_TRUE(refused == Errc::elsewhere || refused == Errc::not_found) << name_of(refused);
  }
  ASSERT_EQ(error_of(world.purge(dir)), Errc::ok);
  EXPECT_EQ(world.broken(), "");
  for (std::uint32_t arc = 0; arc < world.arc_count(); ++arc)
    for (const auto* letter : {"P", "Y", "L"})
      world.records(arc).scan(letter, std::string(1, static_cast<char>(letter[0] + 1)), [&](auto key, auto) {
        ADD_FAILURE() << "left over in arc " << arc << ": " << key[0];
        return true;
      });
}

TEST_F(Partitions, ARemovedOneTakesFlagsWithoutPartitions) {
  ASSERT_EQ(error_of(partition()), Errc::ok);
  ASSERT_EQ(error_of(split(0, kHalf)), Errc::ok);
  std::vector<wire::Part> parts;
  remove_all(parts);
  ASSERT_EQ(error_of(transact(std::move(parts))), Errc::ok);
  EXPECT_EQ(error_of(set_flags(kFlagAppend, 0)), Errc::ok);
}

TEST_F(Partitions, AFlaggedOneIsNotSplitAndOldMountsCannotFlagASplitOne) {
  auto set_flags = [this](std::uint32_t flags) {
    wire::Step step;
    step.mutable_set_attr()->set_ino(dir);
    step.mutable_set_attr()->set_flags(flags);
    return error_of(world.execute(1, {step}));
  };
  ASSERT_EQ(set_flags(0x10), Errc::ok);
  EXPECT_EQ(error_of(partition()), Errc::not_permitted);
  ASSERT_EQ(set_flags(0), Errc::ok);
  ASSERT_EQ(error_of(partition()), Errc::ok);
  EXPECT_EQ(error_of(partition()), Errc::exists);
  EXPECT_EQ(set_flags(0x10), Errc::not_supported);
  EXPECT_EQ(set_flags(0x40), Errc::ok);
}

TEST_F(Partitions, NonsenseIsRefused) {
  ASSERT_EQ(error_of(partition()), Errc::ok);
  EXPECT_EQ(error_of(split(0, 0)), Errc::invalid);
  EXPECT_EQ(error_of(split(7, 9)), Errc::elsewhere);
  wire::Step note;
  note.mutable_note_partition()->set_dir(dir);
  note.mutable_note_partition()->set_from(77);
  EXPECT_EQ(error_of(world.execute(1, {note})), Errc::not_found);
  wire::Step take;
  take.mutable_take_partition()->set_dir(dir);
  take.mutable_take_partition()->set_from(kHalf);
  take.mutable_take_partition()->set_end(kNameHashMax);
  EXPECT_EQ(error_of(world.execute((arc_of_partition(kHalf) + 1) % 4, {take})), Errc::invalid);
}

/// Against a map: names come and go while partitions split, some of which do not come about.
TEST_F(Partitions, AnyOrderOfChangesAndSplits) {
  name_it();
  std::mt19937_64 random(7);
  ASSERT_EQ(error_of(partition()), Errc::ok);
  for (int round = 0; round < 600; ++round) {
    const auto name = std::to_string(random() % 60);
    if (inos.contains(name))
      ASSERT_EQ(error_of(drop(name)), Errc::ok) << name;
    else
      ASSERT_EQ(error_of(add(name, random() % 3 == 0 ? wire::FILE_DIRECTORY : wire::FILE_REGULAR)), Errc::ok) << name;
    if (round % 20 == 0 && froms().size() < 16) {  // That is as many as there may be in four arcs.
      const auto all = froms();
      const auto from = all[random() % all.size()];
      const auto room = end_of(from) - from;
      const bool commit = random() % 4 != 0;
      ASSERT_EQ(error_of(split(from, from + room / 2 + 1, commit)), Errc::ok);
    }
    if (round % 7 == 0) tell();
    auto listed = list(static_cast<std::uint32_t>(1 + random() % 5));
    ASSERT_EQ(listed.size(), inos.size());
    EXPECT_TRUE(std::ranges::is_sorted(listed, {}, name_hash));
    for (const auto& one : listed) ASSERT_TRUE(inos.contains(one));
    const auto absent = look_up(name, arc_of_name(name));
    EXPECT_EQ(absent, inos.contains(name) ? Errc::ok : Errc::not_found);
  }
  EXPECT_GT(froms().size(), 10U);
  tell();
  // Orphans are purged by their leader.
  for (std::uint32_t arc = 0; arc < world.arc_count(); ++arc)
    for (const auto& one : world.outbox(arc).outbox())
      if (one.orphan() != 0) world.purge(one.orphan());
  EXPECT_EQ(world.broken(), "");
  EXPECT_EQ(world.strange_records(), "");
}

}  // namespace chordfs::tree_test
