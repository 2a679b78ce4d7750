#include "proto/tree/records/history.h"

#include <map>
#include <random>

#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {

class HistoryRecords : public NamedWorld {
 protected:
  Errc cut(std::uint64_t number) {
    wire::Operation operation;
    operation.mutable_cut()->set_number(number);
    return error_of(world_.apply(0, operation));
  }
  std::uint64_t block_at(std::uint64_t ino, std::uint64_t cut) const {
    wire::Query query;
    query.set_at(cut);
    query.mutable_read_map()->set_ino(ino);
    query.mutable_read_map()->set_length(kMegabyte);
    const auto answer = world_.query(0, query);
    return answer.extents().empty() ? 0 : number_of_block(answer.extents(0).block());
  }
  /// Removes all old values that snapshots of the root with these cuts do not need.
  void trim(const std::vector<std::uint64_t>& cuts) {
    wire::Query query;
    query.mutable_list_history()->set_decided(kLastCut);
    wire::Operation operation;
    operation.mutable_trim()->set_unneeded_to(cuts.empty() ? kLastCut : 0);
    const auto listed = world_.query(0, query);
    const auto has_cut = [&](const wire::Stay& stay) {
      return std::ranges::any_of(cuts, [&](auto cut) { return cut > stay.after() && cut <= stay.up_to(); });
    };
    for (const auto& old : listed.old())
      if (std::ranges::none_of(old.stays(), has_cut)) operation.mutable_trim()->add_keys(old.key());
    world_.apply(0, operation);
  }
  bool is_named(std::uint64_t ino, std::uint64_t number) const {
    return tree::is_block_named(world_.records(0), block(number, ino));
  }

  static constexpr std::uint64_t kLastCut = 9;
};

TEST_F(HistoryRecords, ALateUnmarkLeavesADirectoryItsSnapshots) {
  for (const std::uint64_t as_of : {2, 1}) {
    wire::Step step;
    step.mutable_mark_directory()->set_dir(kRootIno);
    step.mutable_mark_directory()->set_as_of(as_of);
    step.mutable_mark_directory()->set_has_snapshots(as_of == 2);
    EXPECT_EQ(world_.refused({step}), Errc::ok);
    EXPECT_TRUE(world_.attr(kRootIno).has_snapshots());
  }
}

TEST_F(HistoryRecords, ALateCutOrTrimDoesNotHarmANewerSnapshot) {
  EXPECT_EQ(cut(9), Errc::ok);
  for (const std::uint64_t number : {9, 8}) EXPECT_EQ(cut(number), Errc::stale);
  wire::Operation operation;
  for (const std::uint64_t number : {8, 9}) {
    operation.mutable_trim()->set_unneeded_to(number);
    world_.apply(0, operation);
    EXPECT_EQ(usage(0).keeps_history(), number == 8);
  }
}

TEST_F(HistoryRecords, EachCutKeepsItsBlocksUntilItIsTrimmed) {
  const auto file = make(0, kRootIno, "f");
  for (std::uint64_t number = 1; number <= 2; ++number) {
    grow(file, 0, number);
    ASSERT_EQ(cut(number), Errc::ok);
  }
  grow(file, 0, 3);
  grow(file, 0, 4);
  EXPECT_EQ(cut(2), Errc::stale);
  EXPECT_EQ(block_at(file, 1), 1U);
  EXPECT_EQ(block_at(file, 2), 2U);
  EXPECT_FALSE(is_named(file, 3)) << "it is in no snapshot";

  trim({2});
  EXPECT_FALSE(is_named(file, 1));
  EXPECT_TRUE(is_named(file, 2));
  EXPECT_EQ(block_at(file, 2), 2U);
  trim({});
  trim({});
  EXPECT_FALSE(is_named(file, 2));
  EXPECT_EQ(usage(0).old_values(), 0U);
  grow(file, 0, 5);
  EXPECT_EQ(usage(0).old_values(), 0U) << "without snapshots a change keeps nothing";
}

TEST(RecordsAtACut, ReadAsACopyMadeThen) {
  using Copy = std::map<std::string, std::string>;
  std::mt19937 chance(1);
  const auto some_key = [&] { return "D" + std::string(1 + (chance() % 3), static_cast<char>('a' + (chance() % 20))); };
  MemoryRecords records;
  std::vector<Copy> copies(1);
  for (std::uint64_t cut = 1; cut <= 8; ++cut) {
    tree::KeepingHistory changing(records);
    for (int change = 0; change < 30; ++change) {
      const auto key = some_key();
      if (chance() % 3 == 0) {
        changing.erase(key);
        copies.back().erase(key);
      } else {
        changing.put(key, copies.back()[key] = std::to_string(chance()));
      }
    }
    wire::Cut operation;
    operation.set_number(cut);
    tree::make_cut(records, operation);
    copies.push_back(copies.back());
  }
  for (int look = 0; look < 200; ++look) {
    const auto cut = 1 + (chance() % 8);
    const auto& copy = copies[cut - 1];
    const tree::RecordsAt then(records, cut);
    const auto from = some_key();
    EXPECT_EQ(then.get(from), copy.contains(from) ? std::optional(copy.at(from)) : std::nullopt);
    Copy seen;
    then.scan(from, "E", [&](std::string_view key, std::string_view value) { return seen.emplace(key, value).second; });
    EXPECT_EQ(seen, Copy(copy.lower_bound(from), copy.end()));
  }
}

}  // namespace chordfs::tree_test
