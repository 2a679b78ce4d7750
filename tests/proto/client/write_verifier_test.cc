#include "proto/client/verifier/write_verifier.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

constexpr ArcNumber kArc = 3;
using Inos = std::set<std::uint64_t>;

struct LeaderState {
  std::uint64_t term = 0, commit = 0, stable = 0;
};

wire::Verified reply_of(LeaderState leader) {
  wire::Verified reply;
  reply.mutable_commit()->set_term(leader.term);
  reply.mutable_commit()->set_index(leader.commit);
  reply.set_stable(leader.stable);
  return reply;
}

/// This comes from the leader of term 7, in whose log term 5 ends at `end`.
wire::Verified reply_after_election(std::uint64_t end) {
  auto reply = reply_of({.term = 7, .commit = end + 1, .stable = end + 1});
  reply.add_term_ends()->set_term(5);
  reply.mutable_term_ends(0)->set_index(end);
  return reply;
}

class WriteVerifierTest : public testing::Test {
 protected:
  /// Commits the file `index` in the entry with that index.
  void write(std::uint64_t index, std::uint64_t stable = 10) {
    wire::Part part;
    part.add_steps()->mutable_commit()->set_ino(index);
    verifier.take(kArc, reply_of({.term = 5, .commit = index, .stable = stable}), &part);
  }

  WriteVerifier verifier;
};

TEST_F(WriteVerifierTest, ReportsExactlyTheWritesAfterTheEndOfTheirTermOnce) {
  for (const std::uint64_t index : {11, 13, 12}) write(index);
  wire::Request request;
  verifier.prepare(kArc, request);
  ASSERT_EQ(request.verify().seen_size(), 1);
  EXPECT_EQ(request.verify().seen(0).index(), 13U);

  const auto rollback = verifier.take(kArc, reply_after_election(11)).rollback;
  ASSERT_TRUE(rollback);
  EXPECT_EQ(rollback->changed, Inos({12, 13}));
  EXPECT_EQ(rollback->written, Inos({12, 13}));
  EXPECT_FALSE(verifier.take(kArc, reply_after_election(11)).rollback);
}

TEST_F(WriteVerifierTest, ANewLeaderWithAllEntriesIsNoRollback) {
  write(11);
  EXPECT_FALSE(verifier.take(kArc, reply_after_election(11)).rollback);
  EXPECT_TRUE(verifier.unstable_arcs().empty());
}

TEST_F(WriteVerifierTest, ForgetsWhatIsStable) {
  write(11);
  write(13, 12);
  EXPECT_TRUE(verifier.has_writes(kArc));
  verifier.take(kArc, reply_of({.term = 5, .commit = 14, .stable = 14}));
  EXPECT_TRUE(verifier.unstable_arcs().empty());
}

TEST_F(WriteVerifierTest, AReaderHearsOfTheRollbackAndHasLostNothing) {
  verifier.take(kArc, reply_of({.term = 5, .commit = 12, .stable = 10}));
  const auto rollback = verifier.take(kArc, reply_after_election(11)).rollback;
  ASSERT_TRUE(rollback);
  EXPECT_TRUE(rollback->changed.empty());
}

TEST_F(WriteVerifierTest, ARestartedProcessHearsOfTheLossesOfItsPredecessor) {
  write(12);
  WriteVerifier next;
  next.inherit(verifier.last_writes());
  const auto rollback = next.take(kArc, reply_after_election(11)).rollback;
  ASSERT_TRUE(rollback);
  EXPECT_EQ(rollback->changed, Inos{12});
  EXPECT_EQ(rollback->written, Inos{12});
}

}  // namespace
}  // namespace chordfs
