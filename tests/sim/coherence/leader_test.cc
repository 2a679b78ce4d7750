// What an arc's leader does around a request: flushes, recalls, refusals and the end of sessions.
#include <cstdint>
#include <string>
#include <utility>

#include "proto/wire/steps.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

Result<wire::QueryAnswer> query_arc_0(Visitor& host, const wire::Query& query) {
  return Bed::call(host, [&](FileSystem& files) { return files.client().query(0, query); });
}

using ArcLeader = LockBedTest;

TEST_F(ArcLeader, AnswersAQueryWithAFlushOnlyAfterTheWriteBackAlsoInANewTerm) {
  wire::Query query;
  query.mutable_list_sessions();
  for (const std::string event : {"nothing", "failover", "stall"}) {
    SCOPED_TRACE(event);
    write_dirty(file);
    int commits = 0;
    refuse(Errc::timed_out, [&](const wire::Step& step) {
      commits += step.has_commit() ? 1 : 0;
      return event == "stall";
    });
    if (event == "failover") {
      far.host().pause();
      ring.leader_of(0)->crash();
      ring.world().after(1500ms, [this] { far.host().resume(); });
    }
    query.set_flush(query.flush() + 1);
    EXPECT_EQ(query_arc_0(near, query).has_value(), event != "stall");
    EXPECT_GT(commits, 0);
    refuse_nothing();
    wait(2s);
  }
}

TEST(DeposedLeader, RenewsNoLease) {
  for (const bool asks : {false, true}) {
    LockBed bed;
    auto& client = Bed::files_of(bed.far).client();
    ASSERT_FALSE(Bed::lookup(bed.far, bed.dir, "absent"));
    const auto stamp = client.lease_stamp(0);
    ASSERT_NE(stamp, 0U);
    auto* leader = bed.ring.leader_of(0);
    for (auto* node : bed.ring.members())
      if (node != leader) bed.network().cut_both(*leader, *node);
    wire::Query query;
    query.mutable_get_inode()->set_ino(bed.file);
    for (int i = 0; i < 50; ++i) {
      if (asks) LockBed::start(bed.far, [query](FileSystem& files) { return files.client().look(0, query); });
      bed.wait(10ms);
    }
    EXPECT_FALSE(client.holds(0, stamp)) << asks;
  }
}

TEST(SilentSession, EndsAfter12SOnlyForACommandOrBeforeTheUpgrade) {
  for (const std::string kind : {"mount", "old ring", "command", "renewed command"}) {
    Bed bed({.arc_bits = 0, .level = kind == "old ring" ? feature::kCourtesy.first_level - 1 : kLevelCurrent});
    bed.wait(20s);
    wire::Operation operation;
    operation.mutable_open_session()->set_transient(kind.ends_with("command"));
    const auto session =
        Bed::call(bed.far, [&](FileSystem& files) { return ring_client_of(files).operate(0, operation); })
            .value()
            .session();
    Request renewal;
    renewal.header.mutable_assert_opens()->set_session(session);
    renewal.header.mutable_assert_opens()->set_transient(true);
    const auto renew = [&] {
      return Bed::call(bed.far, [&](FileSystem& files) { return ring_client_of(files).call_arc(0, renewal); }).code();
    };
    if (kind.starts_with("renewed")) EXPECT_EQ(renew(), Errc::ok);
    wire::Query query;
    query.mutable_list_sessions();
    bed.wait(11s);
    EXPECT_EQ(query_arc_0(bed.far, query).value().sessions_size(), 3) << kind;
    bed.wait(8s);
    EXPECT_EQ(renew(), kind == "mount" ? Errc::ok : Errc::session_closed) << kind;
  }
}

TEST_F(ArcLeader, CountsTheSessionsAndLeasesOfLiveMounts) {
  const auto work = [&] {
    return call(near,
                [&](FileSystem& files) {
                  return ring_client_of(files).status_of(ring.leader_of(0)->endpoint(), {}, 1s);
                })
        .value()
        .work();
  };
  ASSERT_TRUE(lookup(far, dir, "new"));
  const auto before = work();
  EXPECT_EQ(before.sessions(), 2U);
  far.die();
  wait(2s);
  EXPECT_LE(work().leases() + 2, before.leases());
  wait(11s);
  EXPECT_EQ(work().sessions(), 1U);
}

TEST_F(ArcLeader, CallsABlockOfAnOpenSessionGarbageOnlyOnceItsMountHasGivenItUp) {
  auto& client = files_of(far).client();
  auto hold = client.hold_blocks();
  const auto garbage = [&](const std::string& block, bool is_proposed) {
    wait(4s);
    wire::Query query;
    query.mutable_find_garbage()->add_blocks(block);
    query.mutable_find_garbage()->set_proposed(is_proposed);
    return query_arc_0(near, query).value().garbage_size();
  };
  const auto first = client.new_block(file), second = client.new_block(file);
  EXPECT_EQ(garbage(second, true), 1);
  EXPECT_EQ(garbage(first, false), 0);
  hold = client.hold_blocks();
  const auto third = client.new_block(file);
  EXPECT_EQ(garbage(first, false), 1);
  EXPECT_EQ(garbage(third, false), 0);
}

TEST_F(ArcLeader, RefusesAMalformedChange) {
  for (const std::string flaw : {"no part", "arc twice", "no such arc", "no session", "bare step", "revocation"}) {
    wire::Transaction change;
    auto& step = *step_in(change, 0).mutable_set_attr();
    step.set_ino(file);
    step.set_mode(0600);
    if (flaw == "no part") change.clear_parts();
    if (flaw.contains("arc")) change.add_parts()->set_arc(flaw == "arc twice" ? 0 : 1);
    Request request;
    auto& header = request.header;
    *header.mutable_transaction()->mutable_transaction() = change;
    if (flaw != "no session")
      header.mutable_transaction()->mutable_identity()->set_session(files_of(far).client().last_session());
    if (flaw == "bare step") *header.mutable_operation()->mutable_operation()->mutable_execute() = change.parts(0);
    if (flaw == "revocation") header.mutable_operation()->mutable_operation()->mutable_revoke_locks();
    EXPECT_EQ(call(far, [&](FileSystem& files) { return ring_client_of(files).call_arc(0, request); }).code(),
              Errc::bad_message)
        << flaw;
  }
}

TEST_F(ArcLeader, RecallsFromEachReaderAndWaitsForTheLast) {
  Visitor third(ring);
  std::uint32_t uid = 0;
  for (auto* silent : {&far, &third}) {
    const auto owner = [&](Visitor& host) { return lookup(host, dir, "file").value().uid(); };
    for (auto* host : {&far, &third, &far, &third}) {
      wait(1s);
      owner(*host);
    }
    ASSERT_EQ(time_of([&] { EXPECT_EQ(owner(far), owner(third)); }), 0s);
    silent->cut_off();
    set(near, {.uid = ++uid});
    network().heal();
    for (auto* host : {&far, &third}) EXPECT_EQ(owner(*host), uid);
  }
}

TEST(DelegatedPages, GoOnlyToTheHolderAndRecallTheReadersOfTheirFiles) {
  Bed bed;
  for (int i = 0; i < 3; ++i) {
    bed.stat();
    bed.wait(100ms);
  }
  for (int i = 0; bed.time_of([&] { Bed::make(bed.far, bed.dir, std::to_string(i)); }) > 0s; ++i) {
    ASSERT_LT(i, 500) << "no delegation";
    bed.wait(50ms);
    bed.stat();
  }
  wire::Query query;
  query.mutable_read_delegated()->add_dirs(bed.dir);
  query.mutable_read_delegated()->set_entries_max(100);
  EXPECT_EQ(query_arc_0(bed.far, query).value().pages_size(), 1);
  EXPECT_EQ(query_arc_0(bed.near, query).value().pages_size(), 0);
  ASSERT_EQ(bed.time_of([&] { bed.stat(); }), 0s);
  bed.set(bed.far, {.mode = 0600});
  EXPECT_EQ(bed.stat().mode(), 0600U);
}

}  // namespace
}  // namespace chordfs
