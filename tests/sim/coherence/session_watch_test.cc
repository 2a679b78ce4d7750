// What a leader takes from a session, where the session's home, the settings or its own log answer late or not at all.
#include "daemon/node/sessions/session_watch.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "daemon/node/sessions/lock_revoker.h"
#include "daemon/node/sessions/mount_reports.h"
#include "daemon/node/shared/chores.h"
#include "daemon/node/shared/settings_watch.h"
#include "tests/sim/coherence/lock_bed.h"
#include "tests/sim/coherence/scripted_nodes.h"

namespace chordfs {
namespace {

/// A second SessionWatch at the leader of an arc that `far` has used. It hears no mount, and its proposals go nowhere.
class ForeignSession : public testing::Test, public LockBed {
 protected:
  explicit ForeignSession(bool is_home = false)
      : LockBed(1), arc_(files_of(far).client().arc_of_ino(is_home ? session_ : file)) {
    client_.adopt(Uuid(1, 1), ArcMap(1));
    state_.set_session_open(true);
    nodes_.script = [this](ScriptedNodes::Rpc& rpc) {
      if (!rpc.request.has_query()) return;
      rpc.reply.mutable_query()->set_session_open(true);
      rpc.reply.mutable_query()->mutable_settings()->set_session_timeout_seconds(30);
      if (rpc.request.query().query().session_state().session() == session_) *rpc.reply.mutable_query() = state_;
    };
    chores_.start();
  }
  void TearDown() override {
    finish(chores_.stop());
    finish(revoker_.stop());
    finish(watch_.stop());
    finish(settings_.stop());
    finish(client_.stop());
  }
  template <class T>
  T finish(awaitable<T> task) {
    return ring.world().run(std::move(task));
  }
  awaitable<Result<wire::Answer>> note_proposal(wire::Operation operation) {
    proposed_.push_back(std::move(operation));
    co_await runtime_.sleep(10ms);
    if (log_error_ != Errc::ok) co_return Error{log_error_, "not committed"};
    co_return wire::Answer();
  }
  Propose proposer() {
    return [this](ArcNumber, wire::Operation operation) { return note_proposal(std::move(operation)); };
  }
  bool ends_within(Duration time) {
    proposed_.clear();
    wait(time);
    return std::ranges::any_of(proposed_,
                               [this](const auto& one) { return one.fence_session().session() == session_; });
  }
  void set_unavailable(bool is_down) {
    state_.set_error(static_cast<std::uint32_t>(is_down ? Errc::unavailable : Errc::ok));
  }
  bool loses_grant_to(Session asker) {
    wire::Part part;
    part.set_arc(arc_);
    part.add_steps();
    part.add_steps()->mutable_set_ceiling()->add_silent(session_);
    watch_.end_silent_grants(asker, part);
    return std::ranges::count(part.steps(1).set_ceiling().silent(), session_) > 0;
  }
  void start_rounds() {
    finish(watch_.look_for_sessions(arc_));
    watch_.start();
  }
  void announce() {
    wire::LeaderNews news;
    news.add_sessions(session_);
    news_.receive(news);
  }

  const Session session_ = files_of(far).client().last_session();
  const ArcNumber arc_;
  wire::QueryAnswer state_;
  std::vector<wire::Operation> proposed_;
  Errc log_error_ = Errc::ok;
  Runtime& runtime_ = ring.leader_of(arc_)->runtime();
  Arcs& arcs_ = arcs_at(ring, ring.index_of(*ring.leader_of(arc_)));
  ScriptedNodes nodes_{runtime_};
  RingClient client_{runtime_, nodes_, {ScriptedNodes::address(0)}};
  Chores chores_{runtime_, [this] { watch_.tick(); }};
  SessionTable table_;
  OpenFiles opens_;
  LockService locks_{runtime_, arcs_};
  SettingsWatch settings_{client_, [] {}};
  LeaderNews news_{client_, arcs_, {.is_on = [] { return true; }, .post_to_others = {}, .announce_period = {}}};
  SessionWatch watch_{runtime_, arcs_, client_, chores_, table_, opens_, locks_, settings_, news_, proposer()};
  LockRevoker revoker_{runtime_, arcs_, watch_, table_, settings_, locks_, proposer()};
};

class HomeSession : public ForeignSession {
 protected:
  HomeSession() : ForeignSession(true) {}
};

TEST_F(ForeignSession, LosesNoLockOnUnknownSettingsOrAfterALastMomentRenewal) {
  const auto revoke = [&] { return finish(revoker_.revoke_if_silent(arc_, file, session_)); };
  wait(13s);
  EXPECT_FALSE(revoke());
  settings_.start();
  wait(1s);
  revoker_.revoke_later_if_silent(arc_, file, session_);
  EXPECT_TRUE(revoker_.renew(arc_, session_));
  wait(13s);
  EXPECT_TRUE(proposed_.empty());
  EXPECT_TRUE(revoker_.renew(1 - arc_, session_));
  log_error_ = Errc::disk_full;
  EXPECT_FALSE(revoke());
  log_error_ = Errc::ok;
  EXPECT_TRUE(revoke());
}

TEST_F(ForeignSession, GetsNoLockConfirmedWhileARevocationMayBeInTheLog) {
  settings_.start();
  wait(13s);
  log_error_ = Errc::timed_out;
  EXPECT_FALSE(finish(revoker_.revoke_if_silent(arc_, file, session_)));
  for (const auto code : {Errc::timed_out, Errc::busy, Errc::ok}) {
    log_error_ = code;
    wait(1s);
    EXPECT_EQ(revoker_.renew(arc_, session_).has_value(), code == Errc::ok);
    EXPECT_TRUE(revoker_.renew(arc_, session_ + 1));
  }
}

TEST_F(ForeignSession, IsNeitherTrustedNorFencedWhileItsHomeIsUnavailable) {
  start_rounds();
  set_unavailable(true);
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(finish(watch_.verify(arc_, session_)).code(), Errc::unavailable);
    EXPECT_FALSE(watch_.is_closed(session_));
    EXPECT_FALSE(ends_within(6s));
  }
  set_unavailable(false);
  EXPECT_TRUE(finish(watch_.verify(arc_, session_)));
  set_unavailable(true);
  EXPECT_TRUE(finish(watch_.verify(arc_, session_))) << "other arcs continue";
  state_.Clear();
  EXPECT_FALSE(watch_.is_closed(session_));
  wait(10ms);
  EXPECT_TRUE(watch_.is_closed(session_));
  EXPECT_TRUE(ends_within(6s));
  EXPECT_EQ(finish(watch_.verify(arc_, session_)).code(), Errc::session_closed);
}

TEST_F(ForeignSession, IsFencedWhenIdleAfterNewsAWaiterOrTenMinutes) {
  start_rounds();
  for (const std::string cause : {"news", "waiter", "waiter", "work", "time"}) {
    SCOPED_TRACE(cause);
    state_.set_session_open(true);
    wait(25s);
    state_.set_session_open(false);
    opens_.opened(arc_, file, session_, runtime_.now());
    ASSERT_FALSE(ends_within(6s));
    if (cause == "news") announce();
    if (cause == "waiter") watch_.doubt(arc_, session_);
    if (cause == "work") watch_.expect(arc_, session_);
    if (cause == "time") opens_.drop(arc_);
    EXPECT_TRUE(ends_within(cause == "time" ? 600s : 7s));
    EXPECT_FALSE(opens_.is_open(arc_, file, [](ArcNumber, Session, Time) { return false; }));
    EXPECT_TRUE(ends_within(6s)) << "the arc still lists it";
  }
}

TEST_F(ForeignSession, HoldsUpPurgesInEachTermUntilItsOpenFilesAreKnown) {
  for (const std::string state :
       {"no opens", "unavailable", "absent", "opens", "opens, two lists", "opens, one list"}) {
    watch_.began_to_lead(arc_);
    set_unavailable(state == "unavailable");
    state_.set_session_absent(state == "absent");
    state_.add_open_arcs(state.starts_with("opens") ? arc_ : 1 - arc_);
    for (int lists = state.contains("two") ? 2 : state.contains("one") ? 1 : 0; lists > 0; --lists) {
      table_.update(session_).arcs[arc_].note_list_of_opens(runtime_.now());
      wait(3s);
    }
    for (const auto pause : {0s, 1s, 6s}) {
      wait(pause);
      EXPECT_EQ(finish(watch_.may_lack_opens(arc_)), state != "no opens" && !state.contains("two")) << state;
    }
  }
}

TEST_F(ForeignSession, KeepsAtItsDeathOnlyFilesOfItsLast36S) {
  opens_.opened(arc_, 10, session_, runtime_.now());
  wait(30s);
  opens_.opened(arc_, 11, session_, runtime_.now());
  wait(8s);
  state_.set_session_absent(true);
  wait(60s);
  EXPECT_FALSE(watch_.may_be_open(arc_, 10));
  EXPECT_TRUE(watch_.may_be_open(arc_, 11));
}

TEST_F(ForeignSession, LosesNoQuotaGrantThatItHasGotAfterItsReturn) {
  start_rounds();
  for (const bool is_silent : {false, true, false, true}) {
    state_.set_session_silent(is_silent);
    announce();
    wait(7s);
    EXPECT_EQ(loses_grant_to(1), is_silent);
  }
  EXPECT_FALSE(loses_grant_to(session_));
  wait(1s);
  EXPECT_FALSE(finish(watch_.fence_if_closed(arc_, session_)));
  wait(20s);
  EXPECT_FALSE(loses_grant_to(1));
}

TEST_F(HomeSession, LosesItsQuotaGrantsOnlyWhileItIsSilent) {
  start_rounds();
  state_.set_session_silent(true);
  for (int round = 0; round < 2; ++round) {
    watch_.heard(session_, runtime_.now(), false);
    wait(11s);
    EXPECT_FALSE(loses_grant_to(1));
    wait(7s);
    EXPECT_TRUE(loses_grant_to(1));
  }
}

TEST_F(HomeSession, ExpiresOnlyOnCurrentSettingsAndAgainIfThatFails) {
  const auto expires = [&] {
    watch_.doubt(arc_, session_);
    return ends_within(100ms);
  };
  settings_.start();
  wait(31s);
  log_error_ = Errc::disk_full;
  EXPECT_FALSE(expires());
  log_error_ = Errc::ok;
  EXPECT_TRUE(expires());
  const auto script = std::exchange(nodes_.script, [](ScriptedNodes::Rpc& rpc) { rpc.fail(Errc::unavailable); });
  settings_.heard(2);
  EXPECT_FALSE(expires());
  nodes_.script = script;
  wait(5s);
  watch_.doubt(arc_, session_);
  watch_.heard(session_, runtime_.now(), false);
  EXPECT_FALSE(ends_within(1s));
}

TEST(WorkOfMounts, CountsFromTheSecondReportAlsoAfter100OthersHaveGone) {
  MountReports reports;
  for (Session session = 1; session <= 100; ++session) reports.take(session, {}, Time());
  const auto now = Time() + 12s;
  for (const auto total : {100U, 103U, 107U}) {
    wire::MountWork work;
    auto& calls = *work.add_calls();
    calls.set_what("copy_file_range");
    calls.set_count(total);
    calls.set_microseconds(2ULL * total);
    work.set_bytes_written(3ULL * total);
    reports.take(101, work, now);
  }
  wire::NodeWork shown;
  reports.add_to(shown, now);
  ASSERT_EQ(shown.history_size(), 1);
  EXPECT_EQ(shown.history(0).calls(), 7U);
  EXPECT_EQ(shown.history(0).microseconds(), 14U);
  EXPECT_EQ(shown.history(0).bytes_written(), 21U);
}

}  // namespace
}  // namespace chordfs
