#include "daemon/node/sessions/session_table.h"

#include <gtest/gtest.h>

#include <array>

#include "proto/client/recall.h"

namespace chordfs {
namespace {

const Time kLed{1000s};

TEST(SessionTable, SilenceCountsOnlyWhileTheNodeListens) {
  SessionEntry::Renewals renewals;
  EXPECT_EQ(renewals.silence(kLed, kLed + 12s), 12s);
  renewals.note(kLed + 5s);
  EXPECT_EQ(renewals.silence(kLed, kLed + 12s), 7s);
  EXPECT_EQ(renewals.silence(kLed + 6s, kLed + 12s), 6s);
}

TEST(SessionTable, ASessionStaysAbsentUntilItHasRenewedItsOpenFiles) {
  SessionEntry::Renewals renewals;
  EXPECT_TRUE(renewals.was_absent(kLed));
  renewals.note(kLed);
  EXPECT_FALSE(renewals.was_absent(kLed + kSessionRenewEvery));
  EXPECT_TRUE(renewals.was_absent(kLed + kAbsentAfter));
  const auto back = kLed + 1h;
  for (auto now = back; now <= back + kSessionTtl; now += kSessionRenewEvery) {
    renewals.note(now);
    EXPECT_EQ(renewals.was_absent(now), now < back + kSessionTtl);
  }
}

TEST(SessionTable, ADelayedRenewalHidesNoOpenFiles) {
  SessionEntry::Renewals renewals;
  renewals.note(kLed, std::array<ArcNumber, 1>{3});
  renewals.note(kLed + 1s);
  EXPECT_TRUE(renewals.open_arcs.contains(3));
  renewals.note(kLed + 2 * kSessionRenewEvery);
  EXPECT_FALSE(renewals.open_arcs.contains(3));
}

TEST(SessionTable, AFileIsClosedWhenTwoListsLackIt) {
  SessionEntry entry;
  const auto back = kLed + 1h;
  for (const auto now : {kLed, back, back + 1ms}) entry.arcs[3].note_list_of_opens(now);
  EXPECT_FALSE(entry.has_closed(3, kLed, back + 1s));
  entry.arcs[3].note_list_of_opens(back + 3s);
  EXPECT_TRUE(entry.has_closed(3, kLed, back + 3s));
  EXPECT_FALSE(entry.has_closed(4, kLed, back + 3s));
}

TEST(SessionTable, AFileIsClosedWhenTheHomeHearsOfNoneInItsArc) {
  const auto now = kLed + kSessionTtl;
  const auto has_closed = [&](const SessionEntry::Report& report) {
    SessionEntry entry;
    entry.report = report;
    return entry.has_closed(3, kLed, now);
  };
  EXPECT_TRUE(has_closed({.asked = now, .is_absent = false, .open_arcs = {4}}));
  EXPECT_TRUE(has_closed({.asked = now, .is_open = false}));
  EXPECT_FALSE(has_closed({.asked = now, .is_absent = false, .open_arcs = {3}}));
  EXPECT_FALSE(has_closed({.asked = now, .is_absent = true}));
  EXPECT_FALSE(has_closed({.asked = now - 1s, .is_absent = false}));
}

TEST(SessionTable, RenewalsAreKeptLongerThanTheRest) {
  SessionTable table;
  table.update(1).renewals.note(kLed);
  table.update(2).arcs[3].locks_renewed = kLed;
  table.update(3).arcs[3].is_verified = true;
  for (const Duration age : {0min, 1min, 60min}) {
    table.expire(kLed + age, {.renewed = 1h, .other = 1min});
    EXPECT_EQ(table.of(1).renewals.last == kLed, age < 1h);
    EXPECT_EQ(table.of(2).in(3).locks_renewed == kLed, age < 1h);
    EXPECT_EQ(table.of(3).in(3).is_verified, age < 1min);
  }
}

TEST(Recalls, AreNamedAsReleasedVersionsNameThem) {
  EXPECT_EQ(Recall::parse(0, true).kind, RecallKind::all_dirty);
  EXPECT_EQ(Recall::parse(0xffffffffffffffff, false).kind, RecallKind::quota_grants);
  EXPECT_EQ(Recall::parse(0xfffffffffffffffe, false).kind, RecallKind::releases);
  EXPECT_EQ(Recall::parse(7, false), (Recall{RecallKind::lease, 7}));
  const Recall locks{RecallKind::locks, 7};
  EXPECT_EQ(Recall::parse(locks.subject(), locks.flushes()), (Recall{RecallKind::writes, 7}));
}

}  // namespace
}  // namespace chordfs
