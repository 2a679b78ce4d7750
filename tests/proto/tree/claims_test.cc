// Which answers a majority must confirm before something is destroyed, and what confirms them.
#include "proto/tree/lifetime/claims.h"

#include <gtest/gtest.h>

#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

TEST(Claims, ABlockThatAClientWouldDeleteIsUnnamedOnTheOtherReplicasToo) {
  for (const bool is_proposed : {false, true}) {
    wire::Query query;
    auto& find = *query.mutable_find_garbage();
    find.set_proposed(is_proposed);
    find.set_only_named(!is_proposed);
    for (const auto number : {1U, 2U}) find.add_blocks(block(number, 10));
    wire::QueryAnswer answer, other;
    answer.add_named(block(1, 10));
    const auto claim = tree::claim_of(query, answer);
    ASSERT_TRUE(claim) << is_proposed;
    ASSERT_EQ(claim->question.find_garbage().blocks_size(), 1);
    EXPECT_EQ(claim->question.find_garbage().blocks(0), block(2, 10));
    EXPECT_TRUE(claim->is_confirmed_by(other));
    other.add_named(block(2, 10));
    EXPECT_FALSE(claim->is_confirmed_by(other));
  }
}

TEST(Claims, AWatermarkIsConfirmedOnlyByOneThatClosesAsMuch) {
  const auto state = [](std::uint64_t below, std::uint64_t open, bool is_open = false) {
    wire::QueryAnswer answer;
    answer.set_session_open(is_open);
    answer.mutable_closed_sessions()->set_below(below);
    answer.mutable_closed_sessions()->add_open(open);
    return answer;
  };
  wire::Query query;
  query.mutable_session_state()->set_session(20);
  const auto claim = tree::claim_of(query, state(10, 5)).value();
  for (const auto& other : {state(10, 5), state(11, 10)}) EXPECT_TRUE(claim.is_confirmed_by(other));
  for (const auto& other : {state(9, 5), state(10, 6), state(10, 5, true)}) EXPECT_FALSE(claim.is_confirmed_by(other));
}

TEST(Claims, AMissingPartitionOfADirectoryIsOne) {
  wire::Query query;
  query.mutable_read_dir()->set_entries_max(1);
  wire::QueryAnswer answer;
  EXPECT_FALSE(tree::claim_of(query, answer));
  answer.set_error(static_cast<std::uint32_t>(Errc::elsewhere));
  EXPECT_TRUE(tree::claim_of(query, answer));
}

}  // namespace chordfs::tree_test
