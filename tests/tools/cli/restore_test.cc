// What `chordfs restore` chooses, and the times that it is given.
#include <gtest/gtest.h>

#include "tools/cli/output/times.h"
#include "tools/cli/retention/removed.h"
#include "tools/cli/retention/restore_choice.h"

namespace chordfs::cli {
namespace {

constexpr std::int64_t kOneSecond = 1'000'000'000;

ItemFacts removed_at(std::size_t parent, const std::string& name, std::int64_t second, std::uint32_t uid = 0) {
  Item item;
  item.name = name;
  auto& what = item.removed.emplace().what;
  what.set_at(second * kOneSecond);
  what.set_uid(uid);
  return ItemFacts::of(item, parent);
}

std::deque<ItemFacts> removed_tree() {
  return {removed_at(ItemFacts::kTop, "top", 1000), removed_at(0, "last", 999), removed_at(0, "first", 950),
          removed_at(0, "long ago", 500),           removed_at(0, "last", 600), removed_at(0, "by another", 998, 5)};
}

TEST(Choose, TakesTheLastRunOfOneUser) {
  EXPECT_EQ(choose(removed_tree(), std::nullopt).chosen, std::vector({true, true, true, false, false, false}));
}

TEST(Choose, TakesWhatWasThereAtATime) {
  EXPECT_EQ(choose(removed_tree(), 550 * kOneSecond).chosen, std::vector({true, false, true, false, true, true}));
}

/// The item was made at the second `born`, and `process` has removed it.
ItemFacts with_origin(ItemFacts item, std::int64_t born, std::uint64_t process, bool by_creator = false) {
  item.born = born * kOneSecond;
  item.process = process;
  item.by_creator = by_creator;
  return item;
}

TEST(Choose, TakesOnlyWhatTheProcessHasRemovedThatRemovedTheTree) {
  const std::deque items{with_origin(removed_at(ItemFacts::kTop, "app", 1000), 1, 7),
                         with_origin(removed_at(0, "db", 999), 2, 7), with_origin(removed_at(0, "lock", 998), 3, 6)};
  EXPECT_EQ(choose(items, std::nullopt).chosen, std::vector({true, true, false}));
  EXPECT_EQ(choose(items, std::nullopt).moment, 999 * kOneSecond);
}

TEST(Choose, LeavesAnEarlierTreeThatTheSameProcessHasRemoved) {
  const std::deque items{
      with_origin(removed_at(ItemFacts::kTop, "app", 1000), 991, 7), with_origin(removed_at(0, "new", 999), 992, 7),
      with_origin(removed_at(ItemFacts::kTop, "app", 990), 1, 7), with_origin(removed_at(2, "old", 989), 2, 7)};
  EXPECT_EQ(choose(items, std::nullopt).chosen, std::vector({true, true, false, false}));
}

TEST(Choose, LeavesTemporaryFilesUnlessTheyAreNamed) {
  const std::deque items{ItemFacts(), with_origin(removed_at(0, "notes", 900), 1, 5),
                         with_origin(removed_at(0, "journal", 910), 908, 6, true)};
  EXPECT_EQ(choose(items, std::nullopt).chosen, std::vector({true, true, false}));
  EXPECT_EQ(choose(items, std::nullopt).temporary, 1U);
  EXPECT_EQ(choose(items, 911 * kOneSecond).temporary, 0U);
  EXPECT_EQ(choose(items, 909 * kOneSecond).chosen, std::vector({false, false, false}));
  EXPECT_EQ(choose({with_origin(removed_at(ItemFacts::kTop, "journal", 910), 908, 6, true)}, std::nullopt).chosen,
            std::vector({true}));
}

TEST(Choose, TakesNothingThatWasGoneBeforeTheRestWasMade) {
  const std::deque items{ItemFacts(), with_origin(removed_at(0, "old", 900), 1, 5),
                         with_origin(removed_at(0, "new", 910), 905, 6)};
  EXPECT_EQ(choose(items, std::nullopt).chosen, std::vector({true, false, true}));
  EXPECT_EQ(choose(items, 899 * kOneSecond).chosen, std::vector({true, true, false}));
}

TEST(Times, SpansAreReadAsTheyAreWritten) {
  for (const auto* text : {"90 s", "30 min", "24 h", "7 d"})
    EXPECT_EQ(span_text(parse_span(text).value_or(std::chrono::seconds(0))), text);
  EXPECT_EQ(parse_span("off").value(), std::chrono::seconds(0));
  for (const auto* text : {"", "5", "-1h", "h", "4000d", "99999999999s"}) EXPECT_FALSE(parse_span(text)) << text;
}

TEST(Times, MomentsAreReadAsTheyAreWritten) {
  const auto now = parse_moment("2026-06-10 14:03:05", 0).value_or(0);
  EXPECT_EQ(moment_text(now), "2026-06-10 14:03:05");
  EXPECT_EQ(parse_moment("14:03", now).value(), now - (5 * kOneSecond));
  EXPECT_EQ(parse_moment("2min", now).value(), now - (120 * kOneSecond));
  for (const auto* text : {"", "soon", "2026-02-30", "25:00", "14:03 or so"})
    EXPECT_FALSE(parse_moment(text, now)) << text;
}

}  // namespace
}  // namespace chordfs::cli
