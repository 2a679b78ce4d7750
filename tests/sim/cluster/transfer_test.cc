// A follower that has missed more than the leader's log holds is refilled by a Raft snapshot.
#include "daemon/arc/keys.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

class SnapshotTransfer : public testing::Test, public Cluster {
 protected:
  SnapshotTransfer() : Cluster(3, {.arc_bits = 0, .evict_after = 1h}) { fall_behind(); }
  wire::Answer operate(const wire::Operation& operation) {
    wire::Request request;
    *request.mutable_operation()->mutable_operation() = operation;
    return call(leader(), request).value().header.answer();
  }
  void append() {
    wire::Operation operation;
    operation.mutable_keys()->set_event(std::string(200, 'x'));
    EXPECT_EQ(operate(operation).error(), 0U);
    wait(50ms);
  }
  /// The follower misses new records, and the removal of one that it has.
  void fall_behind() {
    wire::Operation operation;
    operation.mutable_open_session();
    const auto session = operate(operation).session();
    wait(1s);
    ring.host(follower_).crash();
    const auto& log = raft(leader()).log();
    const auto last = log.last();
    operation.mutable_close_session()->set_session(session);
    operate(operation);
    for (int i = 0; i < 60; ++i) append();
    EXPECT_TRUE(world.run_until([&] { return log.base() > last; }, 120s));
  }
  bool is_staging() { return !records(follower_, 'g').empty(); }
  bool restart_until(const std::function<bool()>& moment) {
    ring.restart(follower_);
    return world.run_until(moment, 20s);
  }
  Result<Reply> first_page(Index node, const std::string& from = "") {
    wire::Request request;
    request.mutable_arc_page()->set_from_key(from);
    return call(node, request);
  }
  void expect_refilled() {
    wait(8s);
    EXPECT_TRUE(records(follower_) == records(order[0]));
    EXPECT_FALSE(is_staging());
    EXPECT_TRUE(records(follower_, 'h').empty());
    for (const auto node : order) EXPECT_EQ(records(node, 'l').size(), raft(node).log().size());
    EXPECT_TRUE(health().well());
    EXPECT_THAT(ring.violations(), testing::IsEmpty());
  }

  const LeastSizes sizes_{"kPageBytesMax", "kLogEntriesMax", "kKeptLogBytesMax"};
  const Index follower_ = order[2];
};

TEST_F(SnapshotTransfer, ReplacesAllRecordsAfterAPowerLossInEachPhase) {
  bool was_erased = false;
  const std::vector<std::function<bool()>> moments{
      [&] { return is_staging(); }, [&] { return !records(follower_, 'h').empty(); },
      [&] { return records(follower_).empty(); },
      [&] { return std::exchange(was_erased, records(follower_).empty()) && !was_erased; }};
  for (const auto& moment : moments) {
    if (ring.host(follower_).alive()) fall_behind();
    ASSERT_TRUE(restart_until(moment));
    reboot({follower_});
    expect_refilled();
  }
}

TEST_F(SnapshotTransfer, KeepsTheOldRecordsIfTheLeaderIsLost) {
  const auto before = records(follower_);
  ASSERT_TRUE(restart_until([&] { return is_staging(); }));
  isolate(follower_);
  wait(10s);
  EXPECT_TRUE(records(follower_) == before);
  EXPECT_FALSE(is_staging());
  world.network().heal();
  expect_refilled();
}

TEST_F(SnapshotTransfer, IsFinishedAloneOnceTheOldRecordsAreErased) {
  ASSERT_TRUE(restart_until([&] { return records(follower_).empty(); }));
  const auto staged = records(follower_, 'g');
  std::ranges::for_each(ring.members(), &SimHost::crash);
  reboot({follower_});
  EXPECT_TRUE(records(follower_) == staged);
  EXPECT_FALSE(is_staging());
  EXPECT_TRUE(first_page(follower_));
}

TEST_F(SnapshotTransfer, IsNotOutrunByTheLog) {
  const auto begun = std::make_shared<int>(0);
  refuse([begun](const wire::Request& request) {
    if (request.has_arc_page() && request.arc_page().snapshot() == 0) ++*begun;
    return false;
  });
  ASSERT_TRUE(restart_until([&] { return is_staging(); }));
  ring.host(follower_).pause();
  for (int i = 0; i < 80; ++i) append();
  ring.host(follower_).resume();
  expect_refilled();
  EXPECT_EQ(*begun, 1);
}

TEST_F(SnapshotTransfer, FreesItsPlaceWhenItIsFinishedOrAbandoned) {
  for (int i = 0; i < 70; ++i) ASSERT_TRUE(first_page(leader(), "\xff").value().header.arc_page().last());
  for (int i = 0; i < 64; ++i) ASSERT_FALSE(first_page(leader()).value().header.arc_page().last());
  EXPECT_EQ(first_page(leader()).code(), Errc::busy);
  wait(20s);
  ring.restart(follower_);
  expect_refilled();
}

TEST_F(SnapshotTransfer, OutlastsAPageThatSharesASlowLink) {
  const auto page = first_page(leader()).value().header.arc_page();
  wait(60s);
  for (int i = 0; i < 80; ++i) append();
  EXPECT_LE(raft(leader()).log().base(), page.index());
  ASSERT_TRUE(first_page(leader()));
  wire::Request next;
  next.mutable_arc_page()->set_snapshot(page.snapshot());
  EXPECT_TRUE(call(leader(), next));
}

TEST_F(SnapshotTransfer, TellsTheWriteVerifierWhereEarlierTermsEnded) {
  ring.restart(follower_);
  expect_refilled();
  reboot(order);
  for (const auto node : order) EXPECT_EQ(raft(node).log().end_of_term(1), 1U);
  const auto verify = [&](const std::string& seen) {
    return world.run(arcs(leader()).verify(0, with_fields<wire::Verify>(seen)));
  };
  auto verified = verify("seen { term: 1 index: 1 }").value();
  EXPECT_FALSE(verified.refused());
  EXPECT_TRUE(
      verify(fmt::format("seen: [{{ term: {} }}, {{ term: 1 index: 2 }}, {{ term: 2 }}]", verified.commit().term()))
          .value()
          .refused());
  EXPECT_EQ(verify("seen { term: 999 }").code(), Errc::not_owner);
  reboot(order);
  EXPECT_EQ(arcs(leader()).update_commit(0, verified).code(), Errc::timed_out);
}

}  // namespace
}  // namespace chordfs
