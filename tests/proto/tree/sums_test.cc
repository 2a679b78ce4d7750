// Sums, and the quotas that are granted by them.
#include "proto/tree/lifetime/quotas.h"
#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {

class SumRecords : public NamedWorld {
 protected:
  void SetUp() override {
    top_ = make(1, kRootIno, "top", wire::FILE_DIRECTORY);
    inner_ = make(2, top_, "inner", wire::FILE_DIRECTORY);
    other_ = make(3, kRootIno, "other", wire::FILE_DIRECTORY);
    file_ = make(3, inner_, "file");
    grow(file_, 0, 1);
  }
  static std::pair<std::uint64_t, std::uint64_t> of(std::uint64_t megabytes, std::uint64_t files) {
    return {megabytes * kMegabyte, files};
  }
  void limit_top(std::uint64_t megabytes) {
    wire::Step step;
    step.mutable_set_quota()->set_dir(top_);
    *step.mutable_set_quota()->mutable_limit() = wire::amount_of(megabytes * kMegabyte, 0);
    ASSERT_EQ(error_of(world_.execute(1, {step})), Errc::ok);
    settle();
  }
  wire::Grant ask(std::uint64_t session, std::uint64_t holds, std::uint64_t needs) {
    wire::Step step;
    step.mutable_set_ceiling()->set_dir(top_);
    *step.mutable_set_ceiling()->mutable_holds() = wire::amount_of(holds * kMegabyte, 0);
    *step.mutable_set_ceiling()->mutable_needs() = wire::amount_of(needs * kMegabyte, 0);
    const auto answer = world_.execute(1, {step}, identity(session, ++requests_));
    EXPECT_EQ(error_of(answer), Errc::ok);
    return answer.grant();
  }

  std::uint64_t top_ = 0, inner_ = 0, other_ = 0, file_ = 0, requests_ = 0;
};

TEST_F(SumRecords, GoUpThroughAllArcs) {
  EXPECT_EQ(sum(inner_), of(1, 1));
  EXPECT_EQ(sum(top_), of(1, 2));
  EXPECT_EQ(sum(kRootIno), of(1, 4));
  remove_name(inner_, "file");
  EXPECT_EQ(sum(kRootIno), of(0, 3));
}

TEST_F(SumRecords, ALateNoteChangesNothing) {
  const auto early = settle();
  grow(file_, kMegabyte, 2);
  settle();
  for (const auto& note : early) {
    wire::Operation operation;
    *operation.mutable_note_sums()->add_notes() = note;
    world_.apply(world_.arc_of(note.dir()), operation);
  }
  wire::Query query;
  query.mutable_get_sum()->set_dir(kRootIno);
  EXPECT_EQ(bytes_of(world_.query(0, query).sum()), 2 * kMegabyte);
}

TEST_F(SumRecords, ARecountReplacesANoteThatIsAheadOfItsSender) {
  grow(file_, kMegabyte, 2);
  const auto right = sum(kRootIno);
  wire::Operation ahead;
  auto& note = *ahead.mutable_note_sums()->add_notes();
  note.set_dir(kRootIno);
  note.set_from(1);
  note.set_version(1000);
  *note.mutable_amount() = wire::amount_of(8 * kMegabyte, 16);
  world_.apply(0, ahead);
  ASSERT_NE(sum(kRootIno), right);
  for (const bool forgets : {true, false})
    for (std::uint32_t arc = 0; arc < 4; ++arc)
      for (std::optional<std::uint64_t> after = 0; after;) {
        wire::Operation operation;
        operation.mutable_recount_sums()->set_forgets(forgets);
        operation.mutable_recount_sums()->set_after(*after);
        const auto answer = world_.apply(arc, operation);
        after = answer.has_carried_to() ? std::optional(answer.carried_to()) : std::nullopt;
      }
  EXPECT_EQ(sum(kRootIno), right);
}

TEST_F(SumRecords, AMovedTreeLeavesOneSumAndEntersAnother) {
  settle();
  move(top_, "inner", other_);
  EXPECT_EQ(sum(top_), of(0, 0));
  EXPECT_EQ(sum(other_), of(1, 2));
  EXPECT_EQ(sum(kRootIno), of(1, 4));
}

TEST_F(SumRecords, AFileWithSeveralNamesCountsAtOneOfThem) {
  add_link(file_, other_, "linked");
  EXPECT_EQ(sum(other_), of(0, 0));
  remove_name(inner_, "file");
  EXPECT_EQ(sum(other_), of(1, 1));
  EXPECT_EQ(sum(inner_), of(0, 0));
}

TEST_F(SumRecords, SessionsShareTheRoomOfAQuota) {
  limit_top(10);
  const auto one = world_.open_session(), two = world_.open_session();
  EXPECT_EQ(bytes_of(ask(one, 0, 6).more()), 6 * kMegabyte);
  const auto before = ask(two, 0, 0).demands();
  const auto refused = ask(two, 0, 4);
  EXPECT_TRUE(refused.is_short());
  EXPECT_FALSE(refused.is_full());
  EXPECT_GT(refused.demands(), before) << "the other session is to give back what it does not use";
  ask(one, 5, 0);
  EXPECT_EQ(bytes_of(ask(two, 0, 4).more()), 4 * kMegabyte);
  EXPECT_TRUE(ask(two, 0, 10).is_full());
}

TEST_F(SumRecords, AChangeWhileANoteIsUnderWayIsCarriedToo) {
  wire::Operation acknowledgement;
  for (const auto& note : settle())
    if (note.from() == 3) *acknowledgement.mutable_carry()->add_told() = note;
  for (const std::uint64_t megabytes : {2, 3}) {
    grow(file_, megabytes * kMegabyte, megabytes);
    wire::Operation lost;
    lost.mutable_carry()->set_after(0);
    if (megabytes == 3) world_.apply(3, lost);
    world_.apply(3, acknowledgement);
    EXPECT_EQ(sum(top_), of(megabytes, 2));
  }
}

TEST_F(SumRecords, TheGrantsOfAllOpenSessionsCountOnce) {
  limit_top(10);
  const auto one = world_.open_session(1), two = world_.open_session(1), three = world_.open_session(1);
  for (const auto session : {one, two, three}) ASSERT_FALSE(ask(session, 0, 2).is_short());
  EXPECT_TRUE(ask(three, 2, 4).is_short());
  EXPECT_FALSE(ask(three, 2, 3).is_short());
  EXPECT_TRUE(ask(two, 2, 1).is_short());
  wire::Operation close;
  close.mutable_close_session()->set_session(one);
  world_.apply(1, close);
  EXPECT_FALSE(ask(two, 2, 2).is_short());
  ask(two, 0, 0);
  EXPECT_FALSE(ask(three, 5, 4).is_short());
}

TEST_F(SumRecords, QuotasAreListedInPagesWithTheirUsage) {
  limit_top(10);
  for (int i = 0; i < tree::kQuotasPerPage; ++i) {
    wire::Step step;
    step.mutable_set_quota()->set_dir(make(1, other_, std::to_string(i), wire::FILE_DIRECTORY));
    *step.mutable_set_quota()->mutable_limit() = wire::amount_of(0, 1);
    ASSERT_EQ(error_of(world_.execute(1, {step})), Errc::ok);
  }
  wire::ListQuotas query;
  const auto first = tree::list_quotas(world_.records(1), query);
  ASSERT_FALSE(first.end());
  EXPECT_EQ(bytes_of(first.quota_usage(0).sum()), kMegabyte);
  query.set_after(*first.quotas().rbegin());
  const auto second = tree::list_quotas(world_.records(1), query);
  EXPECT_TRUE(second.end());
  EXPECT_EQ(second.quotas_size(), 1);
}

}  // namespace chordfs::tree_test
