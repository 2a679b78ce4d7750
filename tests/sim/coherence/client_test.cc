// What a client concludes from replies that are late, lost or refusals: of its session, its changes and the nodes.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/wire/steps.h"
#include "tests/sim/coherence/scripted_nodes.h"
#include "tools/sim/world/world.h"

namespace chordfs {
namespace {

/// The ring has four arcs. Arc 0 is the home of each session, and odd inodes have locks.
class ScriptedClient : public testing::Test, public LeaseHolder {
 protected:
  using Rpc = ScriptedNodes::Rpc;
  using Numbers = std::set<std::uint64_t>;

  void SetUp() override {
    spdlog::set_level(spdlog::level::off);
    world_.run_for(1h);
    client_.lease(*this);
    client_.keep_facts([this](const SessionFacts& facts) { facts_ = facts; });
    connect(false);
    ASSERT_TRUE(world_.run(client_.open_session("host:/mnt")));
    nodes_.log.clear();
  }
  void TearDown() override {
    nodes_.script = nullptr;
    tasks_.stop();
    world_.run(tasks_.join());
    world_.run(client_.stop());
  }
  bool recalled(Recall) override { return true; }
  awaitable<void> give_back(Recall) override { co_return; }
  void rolled_back(const Rollback& rollback) override { rollbacks_.push_back(rollback); }
  bool has_locks(std::uint64_t ino) override { return ino % 2 == 1; }
  void locks_revoked(const wire::Revocations& revoked) override { revoked_.insert(revoked.ino()); }

  void connect(bool is_relaxed) {
    nodes_.script = [&](Rpc& rpc) {
      auto& info = *rpc.reply.mutable_ring_info();
      info.set_ring(Uuid(1, 1).bytes());
      info.set_arc_bits(2);
      info.set_relaxed(is_relaxed);
      *info.add_peers() = ScriptedNodes::peer(1);
    };
    EXPECT_TRUE(world_.run(client_.connect()));
    EXPECT_EQ(std::ranges::count(client_.peers(), ScriptedNodes::address(1)), 1);
    nodes_.script = nullptr;
  }
  static std::uint64_t ino_in(std::uint64_t arc, std::uint64_t number) { return arc << 62U | number; }
  static wire::Transaction write_to(ArcNumber arc, std::uint64_t ino = 2) {
    wire::Transaction transaction;
    step_in(transaction, arc).mutable_commit()->set_ino(ino);
    return transaction;
  }
  Errc send(ArcNumber arc, Sending how = {}) { return world_.run(client_.send(write_to(arc), std::move(how))).code(); }
  Errc look(ArcNumber arc) { return world_.run(client_.look(arc, {})).code(); }
  template <class T>
  void begin(awaitable<T> call) {
    tasks_.spawn("call", [](awaitable<T> inner) -> awaitable<void> {
      std::ignore = co_await std::move(inner);
    }(std::move(call)));
  }
  wire::TransactionRequest last_transaction() {
    const auto sent = nodes_.take(wire::Request::kTransaction);
    return sent.at(sent.size() - 1).transaction();
  }
  Numbers synced_arcs() {
    nodes_.log.clear();
    EXPECT_TRUE(world_.run(client_.sync_changes()));
    Numbers arcs;
    for (const auto& request : nodes_.take(wire::Request::kSyncArc))
      if (!request.sync_arc().verify_only()) arcs.insert(request.sync_arc().arc());
    return arcs;
  }
  /// Returns the seconds since the last call.
  std::int64_t lap() { return (world_.now() - std::exchange(lap_, world_.now())) / 1s; }

  World world_{1};
  ScriptedNodes nodes_{world_.runtime()};
  RingClient client_{world_.runtime(), nodes_, {ScriptedNodes::address(0)}};
  TaskGroup tasks_{world_.runtime()};
  SessionFacts facts_;
  std::vector<Rollback> rollbacks_;
  Numbers revoked_;
  Time lap_{};
};

TEST_F(ScriptedClient, RenewsEachArcWithOpenFilesAndItsLocksIfAnyFileHasOne) {
  client_.make_transient();
  client_.report_low_water_mark([] { return 7U; });
  for (const auto ino : {ino_in(1, 2), ino_in(1, 3), ino_in(1, 4), ino_in(2, 2), ino_in(3, 3)}) client_.opened(ino);
  client_.released(ino_in(3, 3));
  world_.run_for(3400ms);
  std::map<ArcNumber, wire::AssertOpens> sent;
  for (const auto& request : nodes_.take(wire::Request::kAssertOpens))
    sent[request.assert_opens().arc()] = request.assert_opens();
  ASSERT_EQ(sent.size(), 3U);
  EXPECT_EQ(Numbers(sent[0].open_arcs().begin(), sent[0].open_arcs().end()), Numbers({1, 2}));
  EXPECT_TRUE(sent[0].transient());
  EXPECT_EQ(sent[0].low_water_mark(), 7U);
  EXPECT_EQ(sent[1].inos_size(), 3);
  EXPECT_TRUE(sent[1].has_locks());
  EXPECT_FALSE(sent[2].has_locks());
}

TEST_F(ScriptedClient, TrustsTheLocksOfOneArcFor9SFromItsRequest) {
  client_.opened(ino_in(1, 2));
  nodes_.script = [](Rpc& rpc) {
    if (!rpc.request.assert_opens().has_locks()) return;
    rpc.delay = 900ms;
    for (const auto ino : {3U, 5U}) rpc.reply.mutable_query()->add_revocations()->set_ino(ino);
  };
  const auto confirm = [&](ArcNumber arc) {
    EXPECT_TRUE(world_.run(client_.confirm_locks(arc)));
    return std::exchange(revoked_, {}).size();
  };
  for (int round = 0; round < 3; ++round) {
    EXPECT_EQ(confirm(1), 2U);
    EXPECT_EQ(confirm(2), 2U);
    world_.run_for(7s);
    EXPECT_EQ(confirm(1), 0U);
    world_.run_for(300ms);
  }
}

TEST_F(ScriptedClient, WaitsForAConfirmationUntilTheTimeoutUnlessItsKeyIsRefused) {
  int refusals = 0;
  client_.when_shut_out([&](const Error&) { ++refusals; });
  client_.set_timeout(20s);
  for (const auto code : {Errc::not_permitted, Errc::unavailable, Errc::not_permitted}) {
    nodes_.script = [code](Rpc& rpc) {
      if (rpc.request.has_assert_opens()) rpc.fail(code);
    };
    world_.run_for(10s);
    lap();
    EXPECT_FALSE(world_.run(client_.confirm_session()));
    EXPECT_FALSE(world_.run(client_.confirm_locks(1)));
    EXPECT_EQ(lap(), code == Errc::unavailable ? 40 : 0);
    nodes_.script = nullptr;
    EXPECT_TRUE(world_.run(client_.confirm_session()));
  }
  EXPECT_EQ(refusals, 2);
}

TEST_F(ScriptedClient, CountsEachLapseThoughOtherArcsAnswer) {
  client_.opened(ino_in(1, 3));
  world_.run_for(10s);
  for (unsigned lapses = 1; lapses <= 3; ++lapses) {
    nodes_.script = [](Rpc& rpc) {
      if (rpc.request.has_assert_opens() && rpc.request.assert_opens().arc() == 0) rpc.fail(Errc::unavailable);
    };
    world_.run_for(lapses == 1 ? 9s : 8200ms);
    EXPECT_FALSE(client_.is_session_sure());
    nodes_.script = [is_first = true](Rpc& rpc) mutable {
      if (!rpc.request.has_assert_opens()) return;
      rpc.delay = 900ms;
      if (!std::exchange(is_first, false)) rpc.fail(Errc::unavailable);
    };
    EXPECT_TRUE(world_.run(client_.confirm_session()));
    EXPECT_EQ(client_.session_lapses(), lapses);
  }
}

TEST_F(ScriptedClient, EndsOnlyTheSessionThatAReplyCallsClosed) {
  for (const std::string how : {"renewal", "error", "answer"})
    for (const bool is_replaced : {false, true}) {
      ASSERT_TRUE(world_.run(client_.open_session("host:/mnt")));
      EXPECT_EQ(facts_.session, client_.session());
      nodes_.script = [how](Rpc& rpc) {
        if (!rpc.request.has_transaction() && !rpc.request.assert_opens().has_locks()) return;
        rpc.delay = 500ms;
        if (how != "answer") return rpc.fail(Errc::session_closed);
        rpc.reply.mutable_answer()->set_error(static_cast<std::uint32_t>(Errc::session_closed));
      };
      if (how == "renewal")
        begin(client_.confirm_locks(0));
      else
        begin(client_.transact(write_to(0)));
      if (is_replaced) {
        world_.run(client_.close_session());
        ASSERT_TRUE(world_.run(client_.open_session("host:/mnt")));
      }
      world_.run_for(1s);
      EXPECT_EQ(client_.session() != 0, is_replaced) << how;
      EXPECT_EQ(client_.is_session_sure(), is_replaced) << how;
    }
}

TEST_F(ScriptedClient, OpensItsSessionInTheArcOfItsNameUnlessThatIsUnavailable) {
  Numbers preferred, others;
  for (int mounts = 0; mounts < 8; ++mounts) {
    world_.run(client_.close_session());
    nodes_.script = [&, is_first = true](Rpc& rpc) mutable {
      if (!rpc.request.operation().operation().has_open_session()) return;
      (is_first ? preferred : others).insert(rpc.request.operation().arc());
      if (std::exchange(is_first, false)) rpc.fail(Errc::unavailable);
    };
    EXPECT_TRUE(world_.run(client_.open_session("host:/mnt")));
  }
  EXPECT_EQ(preferred.size(), 1U);
  EXPECT_GT(others.size(), 1U);
  world_.run(client_.close_session());
  client_.make_transient();
  nodes_.log.clear();
  EXPECT_TRUE(world_.run(client_.open_session("command")));
  EXPECT_TRUE(nodes_.take(wire::Request::kOperation).at(0).operation().operation().open_session().transient());
}

TEST_F(ScriptedClient, RelaysARenewalPastANodeThatIsFrozenOrOld) {
  for (int round = 0; round < 8; ++round) {
    nodes_.script = [round, is_first = true](Rpc& rpc) mutable {
      if (rpc.node == 0) return rpc.lose();
      if (rpc.request.has_relay()) {
        if (!std::exchange(is_first, false)) return rpc.reply.set_is_relayed(true);
        return round % 2 == 0 ? rpc.lose() : rpc.fail(Errc::bad_message);
      }
      if (!rpc.request.assert_opens().has_locks()) return;
      rpc.fail(Errc::not_owner);
      rpc.reply.set_majority_heard(0);
      *rpc.reply.mutable_hint() = ScriptedNodes::peer(0);
    };
    lap();
    EXPECT_TRUE(world_.run(client_.confirm_locks(1))) << round;
    EXPECT_LT(lap(), (round % 2 == 0 ? kAbsentAfter - kSessionRenewEvery : kRelayFoundWithin) / 1s);
    nodes_.script = nullptr;
    world_.run_for(15s);
  }
}

TEST_F(ScriptedClient, NamesWhatItStillAwaitsAndWhatItHasGivenUpAlsoAfterARestart) {
  facts_.unused_seq = 10;
  client_.resume(SessionFacts(facts_), 3);
  EXPECT_FALSE(client_.is_session_sure());
  client_.expect_again(5);
  nodes_.script = [this](Rpc& rpc) {
    const auto seq = rpc.request.transaction().identity().seq();
    EXPECT_LT(seq, facts_.unused_seq);
    if (seq == 11 || seq == 13) rpc.fail(Errc::unavailable);
  };
  for (int i = 0; i < 300; ++i) send(1);
  const auto identity = last_transaction().identity();
  EXPECT_EQ(identity.first_unacked(), 5U);
  EXPECT_EQ(identity.generation(), 3U);
  EXPECT_EQ(Numbers(identity.given_up().begin(), identity.given_up().end()), Numbers({11, 13}));
  for (const auto seq : {5U, 0U}) EXPECT_EQ(send(1, {.seq = seq}), Errc::ok);
  EXPECT_EQ(last_transaction().identity().first_unacked(), 310U);
}

TEST_F(ScriptedClient, ReportsAFailureOnlyWhenNoAttemptCanBeLogged) {
  client_.set_timeout(60s);
  for (const std::string first : {"refused", "reset", "slow"})
    for (const bool is_killed : {false, true}) {
      SCOPED_TRACE(testing::Message() << first << ", killed: " << is_killed);
      for (unsigned node = 0; node < 3; ++node)
        EXPECT_TRUE(world_.run(client_.call(ScriptedNodes::address(node), {}, 1s)));
      int sent = 0;
      nodes_.script = [&](Rpc& rpc) {
        if (!rpc.request.has_transaction()) return;
        rpc.is_reset = ++sent == 1 && first == "reset";
        rpc.fail(sent == 1 && first == "slow" ? Errc::timed_out : Errc::disk_full);
      };
      Attempts attempts{.before_each = [&](wire::Transaction&) -> Result<void> {
        if (sent > 0) return Error{Errc::interrupted, "killed"};
        return {};
      }};
      EXPECT_NE(send(1, {.attempts = is_killed ? &attempts : nullptr}), Errc::ok);
      EXPECT_EQ(sent, is_killed || first == "refused" ? 1 : 2);
      EXPECT_EQ(world_.now() >= Time(Duration(last_transaction().expires())), first != "refused");
      nodes_.script = nullptr;
    }
  EXPECT_EQ(send(1, {.is_write_back = true}), Errc::ok);
  EXPECT_FALSE(last_transaction().has_expires());
}

TEST_F(ScriptedClient, ServesOtherArcsWhileManyChangesWaitForOne) {
  client_.set_timeout(60s);
  nodes_.script = [](Rpc& rpc) {
    if (!rpc.request.has_transaction() || rpc.request.transaction().transaction().parts(0).arc() != 1) return;
    rpc.delay = 900ms;
    rpc.fail(Errc::unavailable);
  };
  for (int i = 0; i < 70; ++i) begin(client_.transact(write_to(1)));
  lap();
  EXPECT_EQ(send(2), Errc::ok);
  EXPECT_LT(lap(), 3);
  world_.run(client_.close_session());
  world_.run_for(3s);
  EXPECT_EQ(tasks_.size(), 0U) << "they end with their session";
}

TEST_F(ScriptedClient, SyncsEachChangeThatNoReplyHasVerifiedUntilASyncCoversIt) {
  connect(true);
  EXPECT_EQ(send(1), Errc::ok);  // The reply is that of a node before version 0.4.
  nodes_.script = [](Rpc& rpc) {
    if (rpc.request.has_transaction() || rpc.request.has_sync_arc()) rpc.fail(Errc::unavailable);
  };
  EXPECT_NE(send(2), Errc::ok);
  EXPECT_FALSE(world_.run(client_.sync_changes()));
  nodes_.script = [](Rpc& rpc) {
    if (rpc.request.has_sync_arc()) rpc.delay = 100ms;
  };
  world_.after(50ms, [this] { begin(client_.transact(write_to(1))); });
  EXPECT_EQ(synced_arcs(), Numbers({1, 2}));
  EXPECT_EQ(synced_arcs(), Numbers{1}) << "it was changed during its sync";
  EXPECT_EQ(synced_arcs(), Numbers());
  client_.resume(SessionFacts(facts_), 1);
  EXPECT_EQ(synced_arcs(), Numbers({0, 1, 2, 3}));
}

TEST_F(ScriptedClient, RepeatsTheCallThatFindsARollbackAndReportsOnlyWhatWasApplied) {
  connect(true);
  std::uint64_t term = 1, index = 10;
  int served = 0;
  nodes_.script = [&](Rpc& rpc) {
    if (!rpc.request.has_verify()) return;
    auto& verified = *rpc.reply.mutable_verified();
    verified.mutable_commit()->set_term(term);
    verified.mutable_commit()->set_index(++index);
    for (const auto& seen : rpc.request.verify().seen())
      if (seen.term() < term) verified.add_term_ends()->set_term(seen.term());
    verified.set_refused(!verified.term_ends().empty());
    if (verified.refused()) return rpc.reply.clear_answer();
    if (++served == 1) rpc.reply.mutable_answer()->set_error(static_cast<std::uint32_t>(Errc::exists));
  };
  for (const std::string how : {"query", "sync", "change"}) {
    SCOPED_TRACE(how);
    served = 0;
    auto link = write_to(1, 5);
    auto& insert = *step_in(link, 1).mutable_insert();
    insert.set_dir(6);
    insert.set_ino(7);
    for (const auto& change : {write_to(1, 3), write_to(1, 4), link})
      std::ignore = world_.run(client_.transact(change));
    ASSERT_EQ(facts_.unstable.size(), 1U);
    EXPECT_EQ(facts_.unstable[0].written, Numbers({4, 5}));
    EXPECT_EQ(facts_.unstable[0].index, index);
    ++term;
    EXPECT_EQ(how == "query" ? look(1) : how == "sync" ? world_.run(client_.sync(1)).code() : send(1), Errc::ok);
    EXPECT_EQ(served, 4);
    EXPECT_EQ(facts_.unstable.empty(), how != "change") << "the next worker would report the loss again";
    ASSERT_EQ(rollbacks_.size(), 1U);
    EXPECT_EQ(rollbacks_[0].changed, Numbers({4, 5, 6, 7}));
    EXPECT_EQ(rollbacks_[0].written, Numbers({4, 5}));
    rollbacks_.clear();
  }
}

TEST(RepliesOutOfOrder, HideNoLossOfAnyTerm) {
  WriteVerifier verifier;
  for (const auto& [term, index] : {std::pair(3U, 31U), {1U, 10U}, {2U, 22U}, {2U, 20U}}) {
    wire::Verified reply;
    reply.mutable_commit()->set_term(term);
    reply.mutable_commit()->set_index(index);
    wire::Part change;
    change.add_steps()->mutable_commit()->set_ino(index);
    for (const ArcNumber arc : {0U, 1U}) verifier.take(arc, reply, &change);
  }
  EXPECT_EQ(verifier.last_writes().size(), 6U);
  wire::Request request;
  verifier.prepare(1, request);
  wire::Verified reply;
  *reply.mutable_term_ends() = request.verify().seen();
  for (auto& end : *reply.mutable_term_ends()) end.set_index(10 * end.term());
  EXPECT_EQ(verifier.take(1, reply).rollback.value().written, (std::set<std::uint64_t>{22, 31}));
}

TEST_F(ScriptedClient, TellsEachRecoveryFromAnElectionOnce) {
  for (const ArcNumber arc : {1U, 2U})
    for (const auto& [term, recoveries] :
         {std::pair(0U, 0U), {5000U, 0U}, {5100U, 0U}, {9100U, 1U}, {5100U, 0U}, {9100U, 0U}, {13'196U, 1U}}) {
      nodes_.script = [term](Rpc& rpc) {
        if (rpc.request.has_query()) rpc.reply.mutable_query()->set_lease_term(term);
        if (rpc.request.has_transaction()) rpc.reply.mutable_answer()->set_lease_term(term);
      };
      EXPECT_EQ(arc == 1 ? look(arc) : send(arc), Errc::ok);
      EXPECT_EQ(rollbacks_.size(), recoveries) << term;
      for (const auto& one : std::exchange(rollbacks_, {})) EXPECT_TRUE(one.is_recovery && one.arc == arc);
    }
}

TEST_F(ScriptedClient, WaivesTheRecallOnlyOfGrantsOfThePresentIncarnation) {
  for (const auto incarnation : {5U, 6U}) {
    nodes_.script = [incarnation](Rpc& rpc) {
      if (rpc.request.has_query()) {
        rpc.reply.mutable_query()->set_lease(incarnation);
        rpc.reply.mutable_query()->set_lease_number(10 - incarnation);
      } else if (rpc.request.has_renew_leases()) {
        rpc.delay = 100ms;
        rpc.reply.mutable_leases()->set_incarnation(incarnation);
      }
    };
    for (const auto granted : {0U, 10 - incarnation}) {
      world_.run_for(300ms);
      EXPECT_EQ(send(1), Errc::ok);
      EXPECT_EQ(last_transaction().lease_number(), granted);
      EXPECT_EQ(look(1), Errc::ok);
    }
  }
}

TEST_F(ScriptedClient, GivesACallOneTimeoutForEachOutage) {
  client_.set_timeout(40s);
  const auto is_down = [](Rpc& rpc) {
    if (!rpc.request.has_query() && !rpc.request.has_transaction()) return;
    rpc.delay = 100ms;
    rpc.fail(Errc::not_owner);
  };
  const auto call = [&]() -> awaitable<void> {
    for (int outage = 0; outage < 2; ++outage) {
      nodes_.script = is_down;
      lap();
      EXPECT_FALSE(co_await client_.look(1, {}));
      EXPECT_GE(lap(), 40);
      EXPECT_FALSE(co_await client_.transact(write_to(1)));
      EXPECT_LT(lap(), 5);
      EXPECT_TRUE(client_.has_outage());
      if (outage == 1) break;
      nodes_.script = nullptr;
      EXPECT_TRUE(co_await client_.look(1, {}));
      EXPECT_FALSE(client_.has_outage());
    }
  };
  world_.run(call());
  EXPECT_NE(look(1), Errc::ok);
  EXPECT_GE(lap(), 40) << "another call has its own";
}

TEST_F(ScriptedClient, WaitsForAFrozenNodeOnceAndNotForEachArc) {
  for (const ArcNumber arc : {1U, 2U, 3U}) EXPECT_TRUE(world_.run(client_.operate(arc, {})));
  nodes_.script = [](Rpc& rpc) {
    if (rpc.node == 0) rpc.lose();
  };
  lap();
  for (const ArcNumber arc : {1U, 2U, 3U}) EXPECT_TRUE(world_.run(client_.operate(arc, {})));
  EXPECT_EQ(lap(), 1);
}

TEST_F(ScriptedClient, OnASoftMountWaitsOnlyWhileAMajorityLives) {
  for (const auto witness : {wire::Request::kOperation, wire::Request::kArcView, wire::Request::kPing}) {
    nodes_.script = [this, witness, until = world_.now() + 8s](Rpc& rpc) {
      if (rpc.request.kind_case() == witness) rpc.reply.set_majority_heard(0);
      if (rpc.request.has_operation() && world_.now() < until) rpc.fail(Errc::not_owner);
    };
    lap();
    const bool lives = witness != wire::Request::kPing;
    EXPECT_EQ(world_.run(client_.operate(1, {})).has_value(), lives);
    EXPECT_EQ(lap(), lives ? 8 : 2);
  }
}

TEST_F(ScriptedClient, KeepsTheNamedNodeAndTheNewestOnesForItsNextWorker) {
  nodes_.script = [](Rpc& rpc) {
    for (unsigned node = 3; rpc.request.has_ring_info() && node <= 100; ++node)
      *rpc.reply.mutable_ring_info()->add_peers() = ScriptedNodes::peer(node);
  };
  world_.run_for(7s);
  for (const auto node : {0U, 2U, 99U, 100U})
    EXPECT_EQ(std::ranges::count(facts_.peers, ScriptedNodes::address(node)), 1) << node;
  facts_.peers = {ScriptedNodes::address(200)};
  client_.resume(SessionFacts(facts_), 1);
  EXPECT_EQ(client_.peers().at(0), ScriptedNodes::address(200));
}

TEST_F(ScriptedClient, JoinsTheStatusPagesOfOneNode) {
  for (const bool is_replaced : {false, true}) {
    nodes_.script = [is_replaced](Rpc& rpc) {
      const auto arc = rpc.request.status().from_arc();
      auto& page = *rpc.reply.mutable_status();
      *page.mutable_peer() = ScriptedNodes::peer(is_replaced ? arc : 0);
      page.add_arcs();
      page.mutable_blocks()->add_surveys();
      page.mutable_blocks()->add_tables();
      page.set_files_total(1);
      page.set_next_arc((arc + 1) % 3);
    };
    const auto status = world_.run(client_.status_of(ScriptedNodes::address(0), {}, 1s));
    ASSERT_EQ(status.has_value(), !is_replaced);
    if (!status) continue;
    for (const auto size : {status->arcs_size(), status->blocks().surveys_size(), status->blocks().tables_size()})
      EXPECT_EQ(size, 3);
    EXPECT_EQ(status->files_total(), 3U);
  }
}

TEST_F(ScriptedClient, ListsANodeOfTheNewestRosterUnlessItIsOutOfTheRing) {
  for (const std::string state : {"in", "slow", "leaving", "forgotten", "out", "out, linked", "out, stalled"}) {
    nodes_.script = [state](Rpc& rpc) {
      if (!rpc.request.has_status()) return;
      rpc.delay = state == "slow" && rpc.node == 3 ? 2000ms : (rpc.node + 1) * 1ms;
      auto& status = *rpc.reply.mutable_status();
      *status.mutable_peer() = ScriptedNodes::peer(rpc.node);
      if (state.ends_with("stalled")) status.set_stalled_milliseconds(1);
      if (state.ends_with("linked") || rpc.node == 3)
        *status.add_positions()->mutable_predecessor()->mutable_peer() = ScriptedNodes::peer(3);
      status.mutable_roster()->set_number(rpc.node == 1 ? 2 : 1);
      auto& node = *status.mutable_roster()->add_nodes();
      *node.mutable_peer() = ScriptedNodes::peer(3);
      if (rpc.node != 1 || state.starts_with("out")) node.set_state(wire::Roster::OUT);
      if (state == "leaving") node.set_state(wire::Roster::LEAVING);
      if (state == "forgotten") node.set_state(wire::Roster::FORGOTTEN);
    };
    EXPECT_EQ(world_.run(client_.walk_with_placement()).value().size(),
              state == "out" || state == "forgotten" ? 3U : 4U)
        << state;
  }
}

}  // namespace
}  // namespace chordfs
