// The promises of packaging/manual/security.md. The simulated transport states who sends, in place of TLS.
#include <deque>
#include <fstream>

#include "proto/keys/key_file.h"
#include "proto/overview/recovery.h"
#include "proto/rpc/health/relay.h"
#include "tests/proto/keys/keys_of.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

Sender key_holder(Role role, std::uint64_t number) {
  return {.role = role, .key = Uuid(1, number), .name = "host" + std::to_string(number)};
}

struct KeyedRing : Cluster {
  using Cluster::Cluster;

  Errc change(const wire::KeyChange& keys, const Sender& by = {.role = Role::node}) {
    wire::Request request;
    *request.mutable_operation()->mutable_operation()->mutable_keys() = keys;
    const auto reply = call(leader(), request, by);
    return reply ? static_cast<Errc>(reply->header.answer().error()) : reply.code();
  }
  Sender add(Role role, std::uint64_t number) {
    auto member = key_holder(role, number);
    wire::KeyChange keys;
    keys.mutable_add()->set_key(member.key.bytes());
    keys.mutable_add()->set_name(member.name);
    keys.mutable_add()->set_role(std::to_underlying(role));
    EXPECT_EQ(change(keys), Errc::ok);
    return member;
  }
  Errc revoke(const Sender& member) {
    wire::KeyChange keys;
    keys.set_revoke(member.name);
    return change(keys);
  }
  /// The token's secret is the name of its role.
  Errc invite(Role role, const Sender& by) {
    wire::KeyChange keys;
    keys.set_by("somebody else");
    keys.mutable_invite()->set_hash(sha256(name_of(role)));
    keys.mutable_invite()->set_role(std::to_underlying(role));
    keys.mutable_invite()->set_uses(1);
    keys.mutable_invite()->set_seconds(3600);
    return change(keys, by);
  }
  Errc ping(Index node, const Sender& sender) {
    wire::Request request;
    request.mutable_ping();
    return call(node, request, sender).code();
  }
  std::string last_event() {
    wait(1s);
    wire::Query query;
    query.mutable_list_key_events();
    const auto events = world.run(client().query(0, query)).value().key_events();
    return events.empty() ? "" : events.rbegin()->by() + " " + events.rbegin()->what();
  }
};

TEST(Revocation, ReachesANodeThatWasDownAndOutlivesTheLeader) {
  KeyedRing bed(4);
  const auto first = bed.add(Role::rw, 1), second = bed.add(Role::rw, 2);
  bed.ring.host(bed.order[3]).crash();
  ASSERT_EQ(bed.revoke(first), Errc::ok);
  bed.reboot({bed.order[3]});
  EXPECT_EQ(bed.ping(bed.order[3], first), Errc::not_permitted);
  EXPECT_EQ(bed.ping(bed.order[3], second), Errc::ok);

  // The followers log the entry, and the leader never learns that.
  const auto leader = bed.leader();
  bed.world.network().cut(bed.ring.members(), {&bed.ring.host(leader)});
  ASSERT_NE(bed.revoke(second), Errc::ok);
  bed.ring.host(leader).crash();
  bed.wait(8s);
  for (const auto node : bed.ring.serving_nodes()) EXPECT_EQ(bed.ping(node, second), Errc::not_permitted);
}

TEST(Revocation, OfANodeLeavesEveryListedKeyItsListedRole) {
  KeyedRing bed(3);
  Sender last;
  for (std::uint64_t number = 1; number <= 510; ++number) last = bed.add(Role::rw, number);
  ASSERT_EQ(bed.revoke(bed.add(Role::node, 0)), Errc::ok);
  bed.wait(5s);
  EXPECT_EQ(bed.ping(0, key_holder(Role::rw, 999)), Errc::not_permitted);
  const auto later = bed.add(Role::rw, 999);
  bed.wait(6s);
  EXPECT_EQ(bed.ping(0, later), Errc::ok);
  for (const auto number : {1U, 999U})
    EXPECT_EQ(bed.invite(Role::ro, key_holder(Role::admin, number)), Errc::not_permitted);
  bed.power_off_all();
  bed.reboot({0});
  EXPECT_EQ(bed.ping(0, last), Errc::ok);
}

TEST(Revocation, APeerVouchesForANewKeyWhileArc0IsSilent) {
  KeyedRing bed(3);
  ASSERT_EQ(bed.revoke(bed.add(Role::node, 0)), Errc::ok);
  bed.wait(5s);
  const auto member = bed.add(Role::rw, 1);
  ASSERT_EQ(bed.ping(bed.order[1], member), Errc::ok);
  bed.refuse([](const wire::Request& request) { return request.query().query().has_find_key(); });
  EXPECT_EQ(bed.ping(bed.order[2], member), Errc::ok);
  EXPECT_EQ(bed.call(bed.order[2], with_fields("leave { step: CANCEL }"), key_holder(Role::admin, 1)).code(),
            Errc::not_permitted);
  EXPECT_THAT(bed.ping(bed.order[2], key_holder(Role::rw, 2)), testing::AnyOf(Errc::busy, Errc::timed_out));
  ASSERT_EQ(bed.revoke(member), Errc::ok);
  bed.wait(5s);
  EXPECT_EQ(bed.ping(bed.order[2], member), Errc::not_permitted);
  wire::Request request;
  request.mutable_vouch()->set_key(member.key.bytes());
  EXPECT_EQ(bed.call(bed.order[1], request).value().header.vouch().role(), 0U);
}

TEST(SessionOwner, IsCheckedForEveryRequestAfterAFailover) {
  KeyedRing bed(3);
  const auto owner = key_holder(Role::rw, 1), other = key_holder(Role::rw, 2);
  wire::Request open;
  open.mutable_operation()->mutable_operation()->mutable_open_session()->set_key(other.key.bytes());
  const auto session = bed.call(bed.leader(), open, owner).value().header.answer().session();
  ASSERT_NE(session, 0U);
  bed.ring.host(bed.leader()).crash();
  bed.wait(3s);
  std::vector<wire::Request> requests(5);
  requests[0].mutable_assert_opens()->set_session(session);
  requests[1] = wrap_for_relay(bed.ring.host(bed.leader()).endpoint(), {requests[0], {}}, 1s).header;
  requests[2].mutable_renew_leases()->set_session(session);
  requests[3].mutable_query()->mutable_query()->mutable_tell_wait()->mutable_wait()->mutable_lock()->set_session(
      session);
  requests[4].mutable_operation()->mutable_operation()->mutable_close_session()->set_session(session);
  for (const auto& request : requests)
    EXPECT_EQ(bed.call(bed.leader(), request, other).code(), Errc::session_closed) << request.kind_case();
  for (const auto node : bed.ring.serving_nodes())
    EXPECT_EQ(bed.call(node, requests[1], other).code(), Errc::session_closed);
  EXPECT_EQ(bed.call(bed.leader(), requests[0], owner).code(), Errc::ok);
  const auto admin = key_holder(Role::admin, 3);
  EXPECT_EQ(bed.call(bed.leader(), requests[0], admin).code(), Errc::session_closed);
  EXPECT_EQ(bed.call(bed.leader(), requests[4], admin).code(), Errc::ok) << "an administrator may evict it";
}

/// One node of a ring that was made without keys.
class Securing : public testing::Test {
 protected:
  using Step = wire::SecureRequest;

  Securing() {
    has_guard_ = true;
    bed_.reboot({0});
  }
  Result<wire::SecureProgress> take(Step::Step step, const Sender& sender = {.role = Role::node}) {
    request_.mutable_secure()->set_step(step);
    TRY(const auto reply, bed_.call(0, request_, sender));
    return reply.header.secure();
  }
  Errc certify(const TestRing& issuer, Role role = Role::node) {
    const auto& key = issuer.founder();
    const auto certificate =
        certify_member(key.ring_key, key.ring, take(Step::LOOK).value().public_key(), role, "node");
    request_.mutable_secure()->set_certificate(to_der(certificate.value()));
    request_.mutable_secure()->set_ring_certificate(to_der(key.ring));
    request_.mutable_secure()->set_ring_key(to_der(key.ring_key));
    return take(Step::CERTIFY).code();
  }
  void secure() {
    ASSERT_EQ(certify(issuer_), Errc::ok);
    for (const auto step : {Step::BEGIN, Step::SIGN, Step::CLOSE}) ASSERT_TRUE(take(step));
    EXPECT_EQ(bed_.last_event(), "node was there when the ring got its keys");
  }

  const TestRing issuer_{kRing};
  const TestDirectory directory_;
  Keyring keyring_{directory_.path()};
  World guards_world_{1};  ///< The guards must outlive the ring's world.
  std::deque<Guard> guards_;
  bool has_guard_ = false;
  KeyedRing bed_{1, {.arc_bits = 0, .configure = [this](auto, NodeConfig& config) {
                       config.new_ring = kRing;
                       if (has_guard_) config.guard = &guards_.emplace_back(guards_world_.runtime(), keyring_);
                     }}};
  wire::Request request_;
};

TEST_F(Securing, EachStepIsCheckedAndSurvivesAPowerLoss) {
  const Sender plain{.role = Role::node, .plain = true};
  EXPECT_EQ(take(Step::CLOSE).code(), Errc::invalid);
  EXPECT_EQ(certify(TestRing(kOtherRing)), Errc::invalid);
  EXPECT_EQ(certify(issuer_, Role::admin), Errc::invalid);
  ASSERT_EQ(certify(issuer_), Errc::ok);
  bed_.reboot({0});
  EXPECT_TRUE(guards_.back().own_key());
  EXPECT_TRUE(guards_.back().calls_plain());
  ASSERT_TRUE(take(Step::BEGIN));
  EXPECT_FALSE(guards_.back().calls_plain());
  bed_.reboot({0});
  EXPECT_EQ(take(Step::LOOK, plain).value().admission(), wire::PLAIN_TOO);
  EXPECT_EQ(take(Step::SIGN, plain).code(), Errc::busy);
  EXPECT_TRUE(take(Step::SIGN).value().signs());
  ASSERT_TRUE(take(Step::CLOSE));
  ASSERT_TRUE(take(Step::BEGIN));
  EXPECT_EQ(bed_.ping(0, plain), Errc::not_permitted);
  bed_.reboot({0});
  EXPECT_EQ(bed_.ping(0, plain), Errc::not_permitted);
  EXPECT_TRUE(take(Step::LOOK).value().signs());
}

TEST_F(Securing, ANodeOfASecuredRingStartsOnlyWithANodeKey) {
  auto& guard = guards_.back();
  for (const auto admission : {wire::PLAIN_TOO, wire::KEYS_ONLY})
    EXPECT_EQ(use_key(guard, kRing, admission).code(), Errc::not_found);
  ASSERT_EQ(certify(issuer_), Errc::ok);
  EXPECT_TRUE(use_key(guard, kRing, wire::KEYS_ONLY)) << "it has missed the later steps";
  EXPECT_EQ(certify(TestRing(kRing)), Errc::not_permitted);
  ASSERT_TRUE(keyring_.keep(issuer_.member(Role::admin, "anna")));
  EXPECT_EQ(use_key(guard, kRing, wire::KEYS_ONLY).code(), Errc::not_permitted);
}

TEST_F(Securing, OnlyNodesGetAndPassOnTheSigningKey) {
  secure();
  EXPECT_EQ(bed_.invite(Role::node, key_holder(Role::admin, 1)), Errc::not_permitted);
  std::set<std::string> names;
  for (const auto role : {Role::ro, Role::rw, Role::admin, Role::node}) {
    ASSERT_EQ(bed_.invite(role, key_holder(std::max(role, Role::admin), 1)), Errc::ok);
    wire::Request request;
    request.mutable_enrol()->set_secret(std::string(name_of(role)));
    request.mutable_enrol()->set_name("db2");
    EXPECT_EQ(bed_.call(0, request, {}).code(), Errc::invalid);
    request.mutable_enrol()->set_public_key(public_part(make_private_key()));
    const auto issued = bed_.call(0, request, {}).value().header.enrol();
    const auto says = read_certificate(certificate_from_der(issued.certificate()).value()).value();
    EXPECT_EQ(says.role, role);
    EXPECT_TRUE(names.insert(says.name).second);
    EXPECT_EQ(issued.ring_key().empty(), role != Role::node);
  }
}

TEST_F(Securing, TheAuditLogNamesTheSender) {
  secure();
  const auto admin = key_holder(Role::admin, 1);
  ASSERT_EQ(bed_.invite(Role::rw, admin), Errc::ok);
  EXPECT_THAT(bed_.last_event(), testing::StartsWith("host1 made a token"));
  wire::Request request;
  request.mutable_leave();
  std::ignore = bed_.call(0, request, admin);
  EXPECT_THAT(bed_.last_event(), testing::MatchesRegex("host1 told .* to leave the ring"));
  request.mutable_take_over();
  std::ignore = bed_.call(0, request, admin);
  EXPECT_THAT(bed_.last_event(), testing::MatchesRegex("host1 .* chordfs recover"));
}

TEST_F(Securing, AnUnknownTokenAddsNothingToTheLog) {
  secure();
  wire::Request request;
  request.mutable_enrol()->set_secret("mistyped");
  request.mutable_enrol()->set_name("db2");
  request.mutable_enrol()->set_public_key(public_part(make_private_key()));
  const auto& log = bed_.raft(0).log();
  const auto before = log.last();
  EXPECT_EQ(bed_.call(0, request, {}).code(), Errc::not_permitted);
  EXPECT_EQ(log.last(), before);
}

/// Arc 0 goes on from a replica that has missed a revocation, which the fourth node knows.
void lose_revocation(KeyedRing& bed, const Sender& first) {
  bed.ring.stop_watching_arcs();
  bed.world.network().options().latency = [](const SimHost&, const SimHost&) { return Duration(10ms); };
  const auto behind = bed.order[2];
  bed.wait(1s);
  bed.ring.host(behind).crash();
  ASSERT_EQ(bed.revoke(first), Errc::ok);
  bed.wait(5s);
  for (const auto node : {bed.order[0], bed.order[1]}) bed.ring.host(node).crash();
  bed.reboot({behind});
  ASSERT_EQ(bed.give_up({bed.at(bed.order[0]), bed.at(bed.order[1])}), Errc::ok);
  bed.wait(15s);
}

TEST(Revocation, ThatRecoverHasLostLeavesTheRingIdle) {
  KeyedRing bed(4, {.arc_bits = 0, .evict_after = 1h});
  lose_revocation(bed, bed.add(Role::rw, 1));
  const auto& frames = bed.world.network().counters().request_kinds.at(wire::Request::kRaft).messages;
  const auto before = frames;
  bed.wait(10s);
  EXPECT_LT(frames - before, 400U);
}

TEST(Revocation, AfterRecoverReachesANodeThatKnowsALostOne) {
  KeyedRing bed(4, {.arc_bits = 0, .evict_after = 1h});
  const auto first = bed.add(Role::rw, 1), second = bed.add(Role::rw, 2);
  lose_revocation(bed, first);
  ASSERT_EQ(bed.revoke(second), Errc::ok);
  bed.wait(61s);
  for (const auto& member : {first, second}) EXPECT_EQ(bed.ping(bed.order[3], member), Errc::not_permitted);
}

TEST(Revocation, OfANodeLetsALaterKeyInAlsoAfterAPowerLossWithoutArc0) {
  KeyedRing bed(3);
  ASSERT_EQ(bed.revoke(bed.add(Role::node, 0)), Errc::ok);
  bed.wait(5s);
  const auto member = bed.add(Role::rw, 1);
  ASSERT_EQ(bed.ping(0, member), Errc::ok);
  bed.power_off_all();
  bed.reboot({0});
  EXPECT_EQ(bed.ping(0, member), Errc::ok);
}

TEST(Invitation, IsNotRenewedByARetryNorUsedUpByARefusal) {
  KeyedRing bed(1);
  const auto admin = key_holder(Role::admin, 9);
  const auto join = [&](const char* secret, std::uint64_t key, const std::string& name) {
    wire::KeyChange keys;
    keys.mutable_enrol()->set_hash(sha256(secret));
    keys.mutable_enrol()->set_key(Uuid(1, key).bytes());
    keys.mutable_enrol()->set_name(name);
    return bed.change(keys);
  };
  for (const auto role : {Role::rw, Role::ro}) ASSERT_EQ(bed.invite(role, admin), Errc::ok);
  const std::string longest(64, 'n');
  EXPECT_EQ(join("rw", 1, "two words"), Errc::invalid);
  EXPECT_EQ(join("rw", 1, longest), Errc::ok);
  EXPECT_EQ(bed.last_event(), longest + " joined with role rw, invited by host9");
  ASSERT_EQ(bed.invite(Role::rw, admin), Errc::ok);
  EXPECT_EQ(join("rw", 2, longest), Errc::not_permitted);
  EXPECT_EQ(join("ro", 2, longest), Errc::ok);
  EXPECT_THAT(bed.last_event(), testing::MatchesRegex("n{1,62}-2 joined.*"));
}

TEST(AuditLog, HasEveryEventOnceOverSeveralPages) {
  KeyedRing bed(1);
  ASSERT_EQ(bed.invite(Role::rw, key_holder(Role::admin, 1)), Errc::ok);
  wire::KeyChange keys;
  keys.set_withdraw(sha256("rw"));
  for (int i = 0; i < 2; ++i) ASSERT_EQ(bed.change(keys, key_holder(Role::admin, 2)), Errc::ok);
  EXPECT_EQ(bed.last_event(), "host2 withdrew a token of host1");
  keys.set_event("anything");
  for (int i = 0; i < 500; ++i) ASSERT_EQ(bed.change(keys), Errc::ok);
  std::uint64_t seen = 0;
  for (const bool is_last : {false, true}) {
    wire::Query query;
    query.mutable_list_key_events()->set_after(seen);
    const auto page = bed.world.run(bed.client().query(0, query)).value();
    for (const auto& event : page.key_events()) ASSERT_EQ(event.number(), ++seen);
    EXPECT_EQ(page.end(), is_last);
  }
  EXPECT_EQ(seen, 502U);
}

TEST(Roles, DependOnTheFieldsOfARequest) {
  wire::Request request;
  auto& change = *request.mutable_operation()->mutable_operation()->mutable_change_snapshots();
  for (const bool has_holder : {false, true}) {
    if (has_holder) change.mutable_holder();
    change.mutable_add();
    EXPECT_EQ(needed(request), has_holder ? Role::ro : Role::admin);
    change.mutable_remove();
    EXPECT_EQ(needed(request), has_holder ? Role::ro : Role::admin);
    change.mutable_begin();
    EXPECT_EQ(needed(request), Role::node);
    change.mutable_finish();
    EXPECT_EQ(needed(request), Role::node);
  }
  request.mutable_transaction()->mutable_transaction()->set_moved(1);
  EXPECT_EQ(needed(request), Role::rw);
  auto* part = request.mutable_transaction()->mutable_transaction()->add_parts();
  part->add_steps()->mutable_set_quota();
  part->add_steps()->mutable_set_lock();
  EXPECT_EQ(needed(request), Role::admin);
}

TEST(KeyFile, IsCheckedAgainAfterAChangeInPlace) {
  const TestDirectory top;
  Keyring keyring(top.path());
  const TestRing issuer(kRing);
  ASSERT_TRUE(keyring.keep_first(issuer.member(Role::rw, "anna")));
  const auto file = keyring.file_of(kRing);
  EXPECT_EQ(std::filesystem::hard_link_count(file), 1U) << "no temporary name stays";
  std::filesystem::permissions(file, std::filesystem::perms(0604));
  EXPECT_EQ(keyring.find(kRing).code(), Errc::not_permitted);
  std::filesystem::permissions(file, std::filesystem::perms(0600));
  const auto find_as = [&](const MemberKey& key) {
    const auto before = std::filesystem::last_write_time(file);
    std::ofstream(file) << to_pem(key);
    std::filesystem::last_write_time(file, before + 1s);
    return keyring.find(kRing);
  };
  auto key = issuer.member(Role::rw, "bert");
  EXPECT_EQ(find_as(key).value()->says.name, "bert");
  EXPECT_EQ(find_as(TestRing(kOtherRing).founder()).code(), Errc::corrupt);
  key.ring = TestRing(kRing).founder().ring;
  EXPECT_EQ(find_as(key).code(), Errc::corrupt) << "it was issued before --new-ring-key";
  std::filesystem::rename(file, top.path() / (kRing.hex() + ".bak"));
  EXPECT_TRUE(keyring.empty());
}

TEST(SessionOwner, IsAnyKeyIfItHadNoneButIsNeverGuessed) {
  KeyedRing bed(3);
  const auto open = with_fields("operation { operation { open_session {} } }");
  wire::Request renew;
  renew.mutable_renew_leases()->set_session(bed.call(bed.leader(), open).value().header.answer().session());
  EXPECT_TRUE(bed.call(bed.leader(), renew, key_holder(Role::rw, 1)));
  bed.refuse([](const wire::Request& request) { return request.query().query().has_session_state(); });
  EXPECT_FALSE(bed.call(bed.order[1], renew, key_holder(Role::rw, 1)));
}

TEST(Roles, OnlyAnAdministratorHoldsSnapshotsWithoutAMirrorsKey) {
  KeyedRing bed(1);
  auto request =
      with_fields("operation { operation { change_snapshots { add { id: 7 name: 'a' } holder { secret: 's' } } } }");
  request.mutable_operation()->mutable_operation()->mutable_change_snapshots()->mutable_add()->set_dir(kRootIno);
  for (const auto role : {Role::ro, Role::rw, Role::admin}) {
    const auto reply = bed.call(0, request, bed.add(role, std::to_underlying(role))).value();
    EXPECT_EQ(static_cast<Errc>(reply.header.answer().error()), role == Role::admin ? Errc::ok : Errc::not_permitted);
  }
}

TEST_F(Securing, ANodeConnectsOnlyToListedNodesOnceOneIsRevoked) {
  secure();
  const auto revoked = bed_.add(Role::node, 1), writer = bed_.add(Role::rw, 2), later = key_holder(Role::node, 3);
  const auto& guard = guards_.back();
  EXPECT_TRUE(guard.counts(revoked));
  ASSERT_EQ(bed_.revoke(revoked), Errc::ok);
  bed_.wait(2s);
  for (const auto& one : {revoked, writer, later}) EXPECT_FALSE(guard.counts(one)) << one.name;
  bed_.wait(6s);
  bed_.add(Role::node, 3);
  std::ignore = guard.counts(later);  // This begins a second lookup.
  bed_.wait(1s);
  EXPECT_TRUE(guard.counts(later));
}

}  // namespace
}  // namespace chordfs
