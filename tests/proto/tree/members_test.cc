#include "proto/tree/admin/members.h"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "proto/tree/lifetime/sessions.h"
#include "proto/wire/rights.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

using ::testing::HasSubstr;

constexpr std::int64_t kSecond = 1'000'000'000, kHour = 3600, kDay = 24 * kHour;

class Members : public ::testing::Test {
 protected:
  static std::string key(char letter) { return std::string(Uuid::kBytes, letter); }
  static std::string hash(char letter) { return std::string(32, letter); }

  wire::Answer change(const wire::KeyChange& change, std::int64_t seconds = 0, std::uint32_t arc = 0) {
    wire::Operation operation;
    world.now = seconds * kSecond;
    *operation.mutable_keys() = change;
    return world.apply(arc, operation);
  }
  wire::Answer add(char letter, const std::string& name, Role role = Role::node) {
    wire::KeyChange asked;
    asked.mutable_add()->set_key(key(letter));
    asked.mutable_add()->set_name(name);
    asked.mutable_add()->set_role(static_cast<std::uint32_t>(role));
    return change(asked);
  }
  wire::Answer invite(char token, Role role, std::uint32_t uses = 1, std::uint32_t seconds = 3600) {
    wire::KeyChange asked;
    asked.set_by("founder");
    asked.mutable_invite()->set_hash(hash(token));
    asked.mutable_invite()->set_role(static_cast<std::uint32_t>(role));
    asked.mutable_invite()->set_uses(uses);
    asked.mutable_invite()->set_seconds(seconds);
    return change(asked);
  }
  wire::Answer enrol(char token, char letter, const std::string& name, std::int64_t seconds = 0) {
    wire::KeyChange asked;
    asked.mutable_enrol()->set_hash(hash(token));
    asked.mutable_enrol()->set_key(key(letter));
    asked.mutable_enrol()->set_name(name);
    return change(asked, seconds);
  }
  wire::Answer revoke(const std::string& name, std::int64_t seconds = 0) {
    wire::KeyChange asked;
    asked.set_by("founder");
    asked.set_revoke(name);
    return change(asked, seconds);
  }
  wire::QueryAnswer members() {
    wire::Query query;
    query.mutable_list_members();
    return world.query(0, query);
  }
  wire::QueryAnswer revoked(std::uint64_t after = 0) {
    wire::Query query;
    query.mutable_list_revoked()->set_after(after);
    return world.query(0, query);
  }

  World world{1};
};

TEST_F(Members, WhoWasInvitedJoinsOnce) {
  ASSERT_EQ(error_of(invite('t', Role::rw)), Errc::ok);
  EXPECT_EQ(members().invites_size(), 1);
  const auto joined = enrol('t', 'a', "db2");
  ASSERT_EQ(error_of(joined), Errc::ok);
  EXPECT_EQ(joined.member().name(), "db2");
  EXPECT_EQ(role_of(joined.member().role()), Role::rw);
  EXPECT_EQ(joined.member().invited_by(), "founder");
  EXPECT_EQ(enrol('t', 'a', "db2").member().name(), "db2") << "the answer was lost, and is given again";
  const auto second = enrol('t', 'b', "thief", 3 * kHour);
  EXPECT_EQ(error_of(second), Errc::not_permitted);
  EXPECT_EQ(second.context(),
            "this token was used by db2 3 h ago: ask for another; if you do not know db2, run \"chordfs revoke db2\"");
  EXPECT_EQ(members().members_size(), 1);
  EXPECT_EQ(members().invites_size(), 0);
}

TEST_F(Members, TokenEndsByTheLogsTime) {
  ASSERT_EQ(error_of(invite('t', Role::node, 2, 60)), Errc::ok);
  const auto late = enrol('t', 'a', "db2", 60 + 3 * kHour);
  EXPECT_EQ(error_of(late), Errc::not_permitted);
  EXPECT_EQ(late.context(), "this token expired 3 h ago: ask for another");
  EXPECT_EQ(error_of(enrol('t', 'a', "db2", 59)), Errc::ok);
  EXPECT_EQ(error_of(enrol('t', 'b', "db3", 60)), Errc::not_permitted);
}

TEST_F(Members, WithdrawnTokenAdmitsNobodyWhateverTheClock) {
  ASSERT_EQ(error_of(invite('t', Role::rw)), Errc::ok);
  wire::KeyChange withdrawal;
  withdrawal.set_withdraw(hash('t'));
  ASSERT_EQ(error_of(change(withdrawal, 100)), Errc::ok);
  EXPECT_EQ(members().invites_size(), 0);
  EXPECT_THAT(enrol('t', 'a', "db2", 50).context(), HasSubstr("withdrawn"));
  withdrawal.set_withdraw(hash('u'));
  EXPECT_EQ(error_of(change(withdrawal)), Errc::not_found);
}

TEST_F(Members, ArcOfLevelSixRefusesAWithdrawalAsItsRelease) {
  World older(1, feature::kMemberKeys.first_level);
  wire::Operation operation;
  operation.mutable_keys()->set_withdraw(hash('t'));
  EXPECT_EQ(error_of(older.apply(0, operation)), Errc::bad_message);
}

TEST_F(Members, UnknownTokenIsRefused) {
  EXPECT_EQ(error_of(enrol('x', 'a', "db2")), Errc::not_permitted);
  EXPECT_EQ(members().members_size(), 0);
}

TEST_F(Members, EachHasANameOfItsOwn) {
  ASSERT_EQ(error_of(invite('t', Role::rw, 3)), Errc::ok);
  EXPECT_EQ(enrol('t', 'a', "db").member().name(), "db");
  EXPECT_EQ(enrol('t', 'b', "db").member().name(), "db-2");
  EXPECT_EQ(revoke("db").error(), 0U);
  EXPECT_EQ(enrol('t', 'c', "db").member().name(), "db") << "the name is free again";
  EXPECT_EQ(error_of(add('d', "two words")), Errc::invalid);
}

TEST_F(Members, RevokedKeysAreListedInTheirOrder) {
  add('a', "a");
  add('b', "b");
  add('c', "c");
  EXPECT_EQ(revoke("b", 10).member().key(), key('b'));
  EXPECT_EQ(error_of(revoke("b")), Errc::not_found) << "it is none any more";
  revoke("a", 20);
  EXPECT_THAT(revoked().revoked(), ::testing::ElementsAre(key('b'), key('a')));
  EXPECT_THAT(revoked(1).revoked(), ::testing::ElementsAre(key('a')));
  EXPECT_THAT(revoked(2).revoked(), ::testing::IsEmpty());
  const auto all = members();
  ASSERT_EQ(all.members_size(), 3);
  EXPECT_EQ(all.members(0).revoked(), 20 * kSecond);
  EXPECT_EQ(all.members(0).revoked_by(), "founder");
}

TEST_F(Members, EventsTellWhoDidWhat) {
  add('a', "a");
  invite('t', Role::rw, 2);
  enrol('t', 'b', "b", 5);
  revoke("b", 6);
  wire::KeyChange event;
  event.set_by("a");
  event.set_event("sent 10.0.0.1:6000 away");
  change(event, 7);
  wire::Query query;
  query.mutable_list_key_events();
  const auto all = world.query(0, query);
  ASSERT_EQ(all.key_events_size(), 5);
  EXPECT_EQ(all.key_events(1).by(), "founder");
  EXPECT_EQ(all.key_events(1).what(), "made a token for 2 of role rw, good for 60 min");
  EXPECT_EQ(all.key_events(3).what(), "revoked b");
  EXPECT_EQ(all.key_events(4).what(), "sent 10.0.0.1:6000 away");
  EXPECT_EQ(all.key_events(4).at(), 7 * kSecond);
}

TEST_F(Members, ManyArePagedAndInvitesTidiedUp) {
  ASSERT_EQ(error_of(invite('t', Role::rw, 1200)), Errc::ok);
  for (int i = 0; i < 1200; ++i) {
    wire::KeyChange asked;
    asked.mutable_enrol()->set_hash(hash('t'));
    asked.mutable_enrol()->set_key(fmt::format("{:016}", i));
    asked.mutable_enrol()->set_name(fmt::format("host{}", i));
    ASSERT_EQ(error_of(change(asked)), Errc::ok);
  }
  std::string after;
  int seen = 0;
  for (bool end = false; !end;) {
    wire::Query query;
    query.mutable_list_members()->set_after(after);
    const auto page = world.query(0, query);
    seen += page.members_size();
    after = page.members().rbegin()->key();
    end = page.end();
  }
  EXPECT_EQ(seen, 1200);
  // Two months later nobody needs to hear why the old token does not count.
  wire::KeyChange asked;
  asked.mutable_invite()->set_hash(hash('u'));
  asked.mutable_invite()->set_role(1);
  asked.mutable_invite()->set_uses(1);
  asked.mutable_invite()->set_seconds(60);
  ASSERT_EQ(error_of(change(asked, 60 * kDay)), Errc::ok);
  EXPECT_THAT(enrol('t', 'x', "late", 60 * kDay).context(), HasSubstr("unknown to the ring"));
}

TEST_F(Members, OnlyArcZeroKeepsKeysAndOnlyOnceTheRingIsUpgraded) {
  wire::KeyChange asked;
  asked.set_event("x");
  EXPECT_EQ(error_of(change(asked, 0, 1)), Errc::invalid);
  World old(1, kLevelFirst);
  wire::Operation operation;
  *operation.mutable_keys() = asked;
  const auto before = old.records(0).map();
  EXPECT_EQ(error_of(old.apply(0, operation)), Errc::not_supported);
  EXPECT_EQ(old.records(0).map(), before) << "as in an older program, which does not know the operation";
}

TEST_F(Members, SessionBelongsToWhoOpenedIt) {
  wire::Operation open;
  open.mutable_open_session()->set_name("mount");
  open.mutable_open_session()->set_key(key('a'));
  const auto session = world.apply(0, open).session();
  wire::Query query;
  query.mutable_session_state()->set_session(session);
  EXPECT_EQ(world.query(0, query).session_key(), key('a'));
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  world.apply(0, close);
  EXPECT_EQ(world.query(0, query).session_key(), "");
}

TEST_F(Members, OneKeyOpensOnlySoManySessions) {
  wire::Operation open;
  open.mutable_open_session()->set_key(key('a'));
  for (std::size_t i = 0; i < tree::kSessionsPerKeyMax; ++i) ASSERT_EQ(error_of(world.apply(0, open)), Errc::ok);
  EXPECT_EQ(error_of(world.apply(0, open)), Errc::busy);
  open.mutable_open_session()->set_key(key('b'));
  const auto others = world.apply(0, open);
  EXPECT_EQ(error_of(others), Errc::ok);
  EXPECT_EQ(error_of(world.apply(1, open)), Errc::ok);
}

TEST_F(Members, ARevocationEndsTheMembersTokensInTheSameEntry) {
  add('f', "founder");
  add('o', "other");
  invite('t', Role::admin);
  invite('u', Role::admin);
  revoke("other");
  EXPECT_EQ(error_of(enrol('t', 'a', "a")), Errc::ok);
  revoke("founder");
  EXPECT_NE(error_of(enrol('u', 'b', "b")), Errc::ok);
}

TEST_F(Members, OnceANodeWasRevokedOnlyListedKeysCount) {
  add('a', "a", Role::node);
  add('b', "b", Role::rw);
  revoke("b");
  EXPECT_FALSE(revoked().listed_only());
  revoke("a");
  EXPECT_TRUE(revoked().listed_only());
}

TEST_F(Members, ATokenIsNeitherSpentByARefusalNorRenewedByADuplicate) {
  ASSERT_EQ(error_of(invite('t', Role::rw)), Errc::ok);
  EXPECT_EQ(error_of(enrol('t', 'a', "two words")), Errc::invalid);
  EXPECT_EQ(error_of(enrol('t', 'b', "b")), Errc::ok);
  EXPECT_EQ(error_of(invite('t', Role::rw)), Errc::ok);
  EXPECT_EQ(error_of(enrol('t', 'c', "c")), Errc::not_permitted);
}

TEST_F(Members, ATokenHasLimits) {
  for (const auto uses : {0U, 10'001U}) EXPECT_EQ(error_of(invite('t', Role::rw, uses)), Errc::invalid);
  for (const auto days : {0U, 367U}) EXPECT_EQ(error_of(invite('t', Role::rw, 1, days * 86400)), Errc::invalid);
  EXPECT_EQ(error_of(invite('t', Role::none)), Errc::invalid);
  EXPECT_EQ(error_of(invite('t', Role::rw, 10'000, 366 * 86400)), Errc::ok);
}

TEST_F(Members, NamesakesOfTheLongestNameGetValidNamesOfTheirOwn) {
  std::set<std::string> names;
  for (const char letter : {'a', 'b', 'c', 'a'})
    names.insert(add(letter, std::string(kMemberNameBytesMax, 'x')).member().name());
  EXPECT_EQ(names.size(), 3U);
  for (const auto& name : names) EXPECT_TRUE(is_member_name(name)) << name;
}

}  // namespace chordfs::tree_test
