#include "daemon/store/records/empty_ranges.h"

#include <gtest/gtest.h>

namespace chordfs {

namespace {

constexpr std::uint64_t kMany = 1000;

}  // namespace

class EmptyRangesTest : public testing::Test {
 protected:
  void put(const std::string& key) {
    Batch batch;
    batch.put(key, "value");
    const Batch* all[] = {&batch};
    ranges.end_write(ranges.begin_write(all));
  }
  /// That of a view which is made now.
  EmptyRanges::Moment moment(std::uint64_t sequence) const { return {ranges.puts_written(), sequence}; }
  std::string next(const std::string& from, std::uint64_t sequence = 100) const {
    const auto range = ranges.next(from, "z", moment(sequence));
    return range ? range->from + "-" + range->to : "none";
  }

  EmptyRanges ranges;
};

TEST_F(EmptyRangesTest, IsKnownFromItsMomentOn) {
  ranges.note({"b", "d", kMany}, moment(10));
  EXPECT_EQ(next("a", 10), "b-d");
  EXPECT_EQ(next("c", 11), "b-d");
  EXPECT_EQ(next("d", 11), "none");
  EXPECT_EQ(next("a", 9), "none") << "at that moment there may have been records";
}

TEST_F(EmptyRangesTest, RecordThatIsPutDividesIt) {
  ranges.note({"b", "f", kMany}, moment(10));
  put("d");
  EXPECT_EQ(next("a"), "b-d");
  EXPECT_EQ(next("d"), std::string("d\0-f", 4));
}

TEST_F(EmptyRangesTest, PartWithFewStepsIsForgotten) {
  ranges.note({"b", "z", 2 * EmptyRanges::kStepsMin}, moment(10));
  put("c");
  EXPECT_EQ(next("a"), std::string("c\0-z", 4));
}

TEST_F(EmptyRangesTest, PutThatTheViewMayNotShowDividesIt) {
  const auto before = moment(10);
  put("d");
  ranges.note({"b", "f", kMany}, before);
  EXPECT_EQ(next("a"), "b-d");
  EXPECT_EQ(next("d"), std::string("d\0-f", 4));
}

TEST_F(EmptyRangesTest, PutUnderWayDividesItToo) {
  Batch batch;
  batch.put("d", "value");
  const Batch* all[] = {&batch};
  const auto first = ranges.begin_write(all);
  put("x");
  const auto during = moment(10);
  ranges.end_write(first);
  ranges.note({"b", "f", kMany}, during);
  EXPECT_EQ(next("a"), "b-d");
  EXPECT_EQ(next("d"), std::string("d\0-f", 4));
}

TEST_F(EmptyRangesTest, AfterTooManyPutsAnOldViewNotesNothing) {
  const auto before = moment(10);
  put("d");
  for (std::size_t i = 1; i < EmptyRanges::kPutsMax; ++i) put("x");
  ranges.note({"b", "f", kMany}, before);
  EXPECT_EQ(next("a"), "b-d");
  put("x");
  ranges.note({"g", "h", kMany}, before);
  EXPECT_EQ(next("g"), "none");
}

TEST_F(EmptyRangesTest, NeighboursBecomeOneAsOfTheLater) {
  ranges.note({"b", "c", kMany}, moment(10));
  ranges.note({"d", "e", kMany}, moment(12));
  ranges.note({"c", "d", kMany}, moment(11));
  EXPECT_EQ(ranges.size(), 1U);
  EXPECT_EQ(next("a", 12), "b-e");
  EXPECT_EQ(next("a", 11), "none");
}

TEST_F(EmptyRangesTest, HasALimit) {
  for (std::size_t i = 0; i < EmptyRanges::kRangesMax + 10; ++i) {
    std::string from, to;
    append_u32(from, static_cast<std::uint32_t>(2 * i));
    append_u32(to, static_cast<std::uint32_t>(2 * i + 1));
    ranges.note({from, to, kMany}, moment(10));
  }
  EXPECT_EQ(ranges.size(), 10U);
}

}  // namespace chordfs
