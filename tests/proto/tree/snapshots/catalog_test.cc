#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "proto/tree/admin/catalog_records.h"
#include "proto/tree/admin/ring_settings.h"
#include "proto/tree/admin/snapshot_catalog.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "proto/wire/features.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {
namespace {

class Catalog : public testing::Test {
 protected:
  static constexpr std::int64_t kSecond = 1'000'000'000, kHour = 3600 * kSecond;

  wire::RingSettings settings() const { return get_settings(records, {}); }
  Errc edit(std::uint64_t dir, wire::ChangeSnapshots change) {
    wire::SnapshotQuery query;
    query.mutable_directory()->set_dir(dir);
    change.set_edits(query_catalog(records, query).edits());
    return apply(change);
  }
  Errc apply(const wire::ChangeSnapshots& change) {
    return static_cast<Errc>(change_catalog(records, change, now).error());
  }
  static wire::ChangeSnapshots addition(std::uint64_t id, std::uint64_t dir, const std::string& name) {
    wire::ChangeSnapshots change;
    change.mutable_add()->set_id(id);
    change.mutable_add()->set_dir(dir);
    change.mutable_add()->set_name(name);
    return change;
  }
  Errc add(std::uint64_t id, std::uint64_t dir, const std::string& name) { return edit(dir, addition(id, dir, name)); }
  Errc schedule_hourly(std::uint64_t dir, std::uint32_t keep) { return schedule_every(3600, dir, keep); }
  Errc schedule_every(std::uint64_t seconds, std::uint64_t dir, std::uint32_t keep) {
    wire::ChangeSnapshots change;
    change.mutable_schedule()->set_dir(dir);
    change.mutable_schedule()->set_every_seconds(seconds);
    change.mutable_schedule()->set_keep(keep);
    return edit(dir, change);
  }
  /// Does what the leader of arc 0 does around a cut.
  void take() { ASSERT_EQ(apply(begin_attempt()), Errc::ok); }
  /// Returns the change that finishes it.
  wire::ChangeSnapshots begin_attempt() {
    wire::ChangeSnapshots change;
    change.mutable_begin()->set_cut_step(1);
    change.mutable_begin()->set_first_id(static_cast<std::uint64_t>(now));
    EXPECT_EQ(apply(change), Errc::ok);
    wire::SnapshotQuery query;
    query.mutable_work();
    const auto work = query_catalog(records, query);
    for (const auto& snapshot : work.snapshots()) change.mutable_finish()->add_ids(snapshot.id());
    change.mutable_finish()->set_cut(settings().last_cut());
    change.mutable_finish()->set_at(now);
    return change;
  }
  std::vector<wire::Snapshot> list(std::uint64_t dir) const {
    std::vector<wire::Snapshot> all;
    wire::SnapshotQuery query;
    query.mutable_list()->set_dir(dir);
    do {
      const auto page = query_catalog(records, query);
      all.insert(all.end(), page.snapshots().begin(), page.snapshots().end());
      query.mutable_list()->set_from(page.next());
    } while (!query.list().from().empty());
    std::ranges::sort(all, {}, &wire::Snapshot::cut);
    return all;
  }

  MemoryRecords records;
  std::int64_t now = 500'000 * kHour;
};

TEST_F(Catalog, TakesARequestOnceAndANameOncePerDirectory) {
  EXPECT_EQ(add(1, 10, "a"), Errc::ok);
  EXPECT_EQ(add(1, 10, "a"), Errc::ok);
  EXPECT_EQ(add(2, 10, "a"), Errc::exists);
  EXPECT_EQ(add(3, 11, "a"), Errc::ok);
  EXPECT_EQ(settings().totals().count(), 2);
}

TEST_F(Catalog, IgnoresALateDuplicateOfARemovedSnapshot) {
  EXPECT_EQ(add(1, 10, "a"), Errc::ok);
  take();
  wire::ChangeSnapshots removal;
  *removal.mutable_remove() = list(10).at(0);
  EXPECT_EQ(edit(10, removal), Errc::ok);
  EXPECT_EQ(apply(addition(1, 10, "a")), Errc::stale);
  EXPECT_THAT(list(10), testing::IsEmpty());
}

class Holds : public Catalog {
 protected:
  void SetUp() override {
    wire::Member member;
    member.set_mirror_of(10);
    records.put(member_key(key), serialize(member));
  }
  wire::ChangeSnapshots by_mirror(wire::ChangeSnapshots change, const std::string& secret = "secret") const {
    change.mutable_holder()->set_key(key);
    change.mutable_holder()->set_secret(secret);
    change.mutable_holder()->set_late_after_seconds(600);
    return change;
  }
  wire::ChangeSnapshots removal_of_first() const {
    wire::ChangeSnapshots change;
    *change.mutable_remove() = list(10).at(0);
    return change;
  }
  const std::string key = std::string(16, 'k');
};

TEST_F(Holds, KeepASnapshotUntilItsOwnerReleasesIt) {
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  take();
  EXPECT_EQ(worst_lag(settings(), now + 600 * kSecond).hold_late_seconds(), 0);
  EXPECT_EQ(worst_lag(settings(), now + kHour).hold_late_seconds(), 3000);
  EXPECT_EQ(edit(10, removal_of_first()), Errc::not_permitted);
  EXPECT_EQ(edit(10, by_mirror(removal_of_first(), "other")), Errc::not_permitted);
  EXPECT_EQ(edit(10, by_mirror(removal_of_first())), Errc::ok);
  EXPECT_THAT(list(10), testing::IsEmpty());
  EXPECT_EQ(settings().holds_size(), 0);
}

TEST_F(Holds, GiveAMirrorKeyNoPowerOverOtherSnapshots) {
  EXPECT_EQ(add(1, 10, "a"), Errc::ok);
  take();
  EXPECT_EQ(edit(11, by_mirror(addition(2, 11, "b"))), Errc::not_permitted);
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::exists);
  EXPECT_EQ(edit(10, by_mirror(removal_of_first())), Errc::ok);
  EXPECT_EQ(list(10).size(), 1);
  for (int i = 0; i <= kHoldsPerDirectoryMax; ++i)
    EXPECT_EQ(edit(10, by_mirror(addition(100 + i, 10, std::to_string(i)))),
              i < kHoldsPerDirectoryMax ? Errc::ok : Errc::invalid);
}

TEST_F(Holds, EndWithASnapshotThatIsGivenUp) {
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  wire::ChangeSnapshots attempt;
  attempt.mutable_begin()->set_cut_step(1);
  for (int hour = 0; hour < 2; ++hour, now += kHour) EXPECT_EQ(apply(attempt), Errc::ok);
  EXPECT_EQ(settings().holds_size(), 0);
}

TEST_F(Catalog, DropsOnlyTheOldestOfASchedule) {
  EXPECT_EQ(add(1, 10, "by hand"), Errc::ok);
  take();
  EXPECT_EQ(schedule_hourly(10, 1), Errc::ok);
  for (int hour = 0; hour < 3; ++hour, now += kHour) take();
  const auto kept = list(10);
  ASSERT_EQ(kept.size(), 2);
  EXPECT_EQ(kept[0].name(), "by hand");
  EXPECT_EQ(kept[1].at(), now - kHour);
}

TEST_F(Catalog, KeepsASnapshotWhileItIsOutOfItsSchedule) {
  EXPECT_EQ(schedule_hourly(10, 1), Errc::ok);
  take();
  wire::ChangeSnapshots change;
  *change.mutable_add() = list(10).at(0);
  change.mutable_add()->set_scheduled(false);
  put_level(records, feature::kUnscheduling.first_level - 1);
  EXPECT_EQ(edit(10, change), Errc::ok);
  EXPECT_TRUE(list(10).at(0).scheduled());

  put_level(records, feature::kUnscheduling.first_level);
  for (int repeat = 0; repeat < 2; ++repeat) EXPECT_EQ(edit(10, change), Errc::ok);
  EXPECT_EQ(settings().totals().removals(), 0);
  EXPECT_EQ(settings().totals().to_unmark(), 0);
  EXPECT_EQ(settings().totals().reserved(), 2);
  for (int hour = 0; hour < 2; ++hour) {
    now += kHour;
    take();
  }
  ASSERT_EQ(list(10).size(), 2);
  EXPECT_EQ(list(10).at(0).id(), change.add().id());

  change.mutable_add()->set_scheduled(true);
  EXPECT_EQ(edit(10, change), Errc::ok);
  now += kHour;
  take();
  EXPECT_EQ(edit(10, change), Errc::not_found);
  EXPECT_EQ(list(10).size(), 1);
  EXPECT_EQ(settings().totals().count(), 1);
  EXPECT_EQ(settings().totals().reserved(), 1);
}

TEST_F(Catalog, GivesSchedulesOfOneIntervalOneCut) {
  for (std::uint64_t dir = 10; dir < 20; ++dir, now += 60 * kSecond) {
    EXPECT_EQ(schedule_hourly(dir, 1), Errc::ok);
    take();
  }
  EXPECT_EQ(settings().totals().next_due(), (now / kHour + 1) * kHour);
  now = settings().totals().next_due();
  take();
  const auto all = list(0);
  ASSERT_EQ(all.size(), 10);
  EXPECT_EQ(all.front().cut(), all.back().cut());
  std::set<std::uint64_t> ids;
  for (const auto& snapshot : all) EXPECT_TRUE(ids.insert(snapshot.id()).second);
  EXPECT_EQ(all.front().name(), "2027-01-15T09.00.00Z");
  wire::SnapshotQuery query;
  query.mutable_schedules()->set_dir(15);
  EXPECT_EQ(query_catalog(records, query).schedules_size(), 1);
}

TEST_F(Catalog, RefusesAScheduleThatCannotBeKept) {
  std::uint64_t dir = 10;
  while (dir < 1000 && schedule_hourly(dir, 1000) == Errc::ok) ++dir;
  EXPECT_EQ(dir - 10, kSnapshotsMax / 1000);
  EXPECT_EQ(add(1, 5, "a"), Errc::invalid);
  take();
  EXPECT_EQ(list(0).size(), dir - 10);
}

TEST_F(Catalog, ReportsAScheduleThatIsOverdue) {
  EXPECT_EQ(schedule_hourly(10, 1), Errc::ok);
  take();
  EXPECT_EQ(overdue_by(settings().totals(), now + kHour).count(), 0);
  EXPECT_EQ(overdue_by(settings().totals(), now + 2 * kHour).count(), 3600);
  now += 2 * kHour;
  take();
  EXPECT_EQ(overdue_by(settings().totals(), now).count(), 0);
}

TEST_F(Catalog, GivesAnOlderLeaderAWholeInterval) {
  wire::RingSettings listed;
  auto& schedule = *listed.add_schedules();
  schedule.set_dir(10);
  schedule.set_every_seconds(3600);
  schedule.set_keep(1);
  schedule.set_last(now + (kHour / 2));
  const auto totals = ListedCatalog(listed).totals();
  EXPECT_EQ(overdue_by(totals, schedule.last() + kHour).count(), 0);
  EXPECT_EQ(overdue_by(totals, schedule.last() + 2 * kHour).count(), 3600);
}

TEST_F(Catalog, HoldsAHundredThousandSnapshotsOutsideTheSettings) {
  for (std::uint64_t dir = 10; dir < 1010; ++dir) ASSERT_EQ(schedule_hourly(dir, 100), Errc::ok);
  for (int hour = 0; hour <= 100; ++hour, now += kHour) take();
  EXPECT_EQ(settings().totals().count(), 100'000);
  EXPECT_EQ(list(0).size(), 100'000);
  EXPECT_EQ(list(500).size(), 100);
  EXPECT_LT(settings().ByteSizeLong(), 200);
}

TEST_F(Catalog, TakesOverTheListsOfOlderSettings) {
  wire::RingSettings listed;
  listed.set_last_cut(2);
  listed.set_decided_cut(2);
  for (const std::uint64_t cut : {1, 2}) {
    auto& snapshot = *listed.add_snapshots() = addition(cut, 10, std::to_string(cut)).add();
    snapshot.set_cut(cut);
    snapshot.set_scheduled(true);
  }
  auto& schedule = *listed.add_schedules();
  schedule.set_dir(10);
  schedule.set_every_seconds(3600);
  schedule.set_keep(2);
  schedule.set_last(now - kHour);
  for (const std::uint64_t dir : {10, 11}) listed.add_marked(dir);
  records.put(ring_settings_key(), listed.SerializeAsString());
  EXPECT_EQ(list(10).size(), 2);

  move_snapshots_to_catalog(records);
  EXPECT_FALSE(lists_snapshots(settings()));
  EXPECT_EQ(list(10).size(), 2);
  EXPECT_THAT(CatalogReader(records).to_unmark(), testing::ElementsAre(11));
  take();
  const auto kept = list(10);
  ASSERT_EQ(kept.size(), 2);
  EXPECT_EQ(kept[0].name(), "2");
}

TEST_F(Catalog, GivesACutOnlyToRequestsFromBeforeItsAttempt) {
  EXPECT_EQ(add(1, 10, "early"), Errc::ok);
  const auto superseded = begin_attempt(), current = begin_attempt();
  EXPECT_EQ(add(2, 11, "late"), Errc::ok);
  EXPECT_EQ(apply(superseded), Errc::ok);
  EXPECT_EQ(list(10).at(0).cut(), 0);
  EXPECT_EQ(apply(current), Errc::ok);
  EXPECT_EQ(list(10).at(0).cut(), 2);
  EXPECT_EQ(list(11).at(0).cut(), 0);
}

TEST_F(Catalog, DoesNotRemoveANamesake) {
  EXPECT_EQ(add(2, 10, "a"), Errc::ok);
  take();
  wire::ChangeSnapshots removal;
  *removal.mutable_remove() = addition(1, 10, "a").add();
  EXPECT_EQ(edit(10, removal), Errc::ok);
  EXPECT_EQ(list(10).size(), 1);
}

TEST_F(Catalog, RetriesAScheduleAtOnceAndReportsItAfterTwoMinutes) {
  EXPECT_EQ(schedule_hourly(10, 1), Errc::ok);
  take();
  const auto due = now + kHour;
  for (const int late : {0, 61, 119, 122}) {
    now = due + late * kSecond;
    begin_attempt();
    EXPECT_EQ(settings().totals().pending(), 1) << late;
    EXPECT_EQ(list(10).back().cut(), 1) << "the old one stays";
    EXPECT_EQ(overdue_by(settings().totals(), now).count(), late > 120 ? late : 0);
  }
}

TEST_F(Catalog, ResumesAScheduleAfterTheClockWasSetBack) {
  EXPECT_EQ(schedule_hourly(10, 2), Errc::ok);
  take();
  now -= 1000 * kHour;
  for (int hour = 0; hour < 2; ++hour, now += kHour) {
    take();
    EXPECT_EQ(list(10).back().at(), now);
  }
}

TEST_F(Catalog, AChangedScheduleDropsOnlyItsSurplusAndAnEndedOneNothing) {
  EXPECT_EQ(schedule_hourly(10, 3), Errc::ok);
  for (int hour = 0; hour < 3; ++hour) {
    now += kHour;
    take();
  }
  EXPECT_EQ(add(1, 10, "by hand"), Errc::ok);
  take();
  EXPECT_EQ(schedule_hourly(10, 0), Errc::invalid);
  EXPECT_EQ(schedule_hourly(10, 2), Errc::ok);
  now += kSecond;
  take();
  EXPECT_EQ(schedule_every(0, 10, 0), Errc::ok);
  now += kHour - kSecond;
  take();
  ASSERT_EQ(list(10).size(), 3);
  EXPECT_EQ(list(10).front().at(), now - 2 * kHour);
  EXPECT_EQ(settings().totals().reserved(), 3);
  EXPECT_EQ(settings().totals().schedules(), 0);
}

TEST_F(Catalog, LetsSchedulesChangeAtTheLimits) {
  auto nearly_full = settings();
  nearly_full.mutable_totals()->set_schedules(9'999);
  records.put(ring_settings_key(), serialize(nearly_full));
  EXPECT_EQ(schedule_hourly(10, 200'000), Errc::ok);
  EXPECT_EQ(schedule_hourly(10, 200'001), Errc::invalid);
  EXPECT_EQ(schedule_hourly(10, 199'999), Errc::ok);
  EXPECT_EQ(schedule_hourly(11, 1), Errc::invalid);
  EXPECT_EQ(add(1, 11, "a"), Errc::ok);
}

TEST_F(Holds, EndWithTheirDirectoryAndAreRefusedToARevokedKey) {
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  auto finish = begin_attempt();
  finish.mutable_finish()->add_gone(10);
  EXPECT_EQ(apply(finish), Errc::ok);
  EXPECT_THAT(list(10), testing::IsEmpty());
  EXPECT_EQ(settings().holds_size(), 0);
  wire::Member member;
  member.set_mirror_of(10);
  member.set_revoked(now);
  records.put(member_key(key), serialize(member));
  EXPECT_EQ(edit(10, by_mirror(addition(2, 10, "b"))), Errc::not_permitted);
}

TEST_F(Holds, OneForTheFailbackIsReleasedByTheFormerPrimaryWithoutItsSnapshot) {
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  take();
  auto promoted = settings();
  promoted.mutable_holds(0)->clear_owner();
  promoted.mutable_holds(0)->set_former_owner(77);
  put_level(records, kLevelCurrent);
  records.put(ring_settings_key(), serialize(promoted));
  EXPECT_EQ(edit(10, by_mirror(removal_of_first(), "")), Errc::not_permitted);
  auto release = by_mirror(removal_of_first(), "other");
  EXPECT_EQ(edit(10, release), Errc::ok) << "a worker of version 0.4 must go on";
  release.mutable_holder()->set_former_owner(76);
  EXPECT_EQ(edit(10, release), Errc::not_permitted);
  EXPECT_EQ(settings().holds_size(), 1);
  release.mutable_holder()->set_former_owner(77);
  EXPECT_EQ(edit(10, release), Errc::ok);
  EXPECT_EQ(settings().holds_size(), 0);
  EXPECT_EQ(list(10).size(), 1);
}

TEST_F(Holds, ANewOneExcusesOnlyTheOlderOnesOfItsOwner) {
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  now += kHour;
  EXPECT_EQ(edit(10, by_mirror(addition(2, 10, "b"), "other")), Errc::ok);
  EXPECT_EQ(worst_lag(settings(), now).hold_late_seconds(), 3000);
  EXPECT_EQ(edit(10, by_mirror(addition(3, 10, "c"))), Errc::ok);
  EXPECT_EQ(worst_lag(settings(), now).hold_late_seconds(), 0);
}

TEST_F(Holds, AreForOneSnapshotAndAnAdministratorMayReleaseThem) {
  for (int again = 0; again < 2; ++again) EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  EXPECT_EQ(settings().holds_size(), 1);
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "b"))), Errc::not_permitted);
  take();
  auto release = removal_of_first();
  release.mutable_holder();
  EXPECT_EQ(edit(10, release), Errc::ok);
  EXPECT_THAT(list(10), testing::IsEmpty());
}

TEST_F(Holds, AreLimitedInTheRing) {
  auto nearly_full = settings();
  for (int i = 1; i < kHoldsMax; ++i)
    *nearly_full.add_holds()->mutable_snapshot() = addition(100 + i, 100 + i, "a").add();
  records.put(ring_settings_key(), serialize(nearly_full));
  EXPECT_EQ(edit(10, by_mirror(addition(1, 10, "a"))), Errc::ok);
  EXPECT_EQ(edit(10, by_mirror(addition(2, 10, "b"))), Errc::invalid);
}

TEST_F(Catalog, ReservesTheNameLatestForTheLastCommitOfAMirror) {
  wire::RingSettings mirrored;
  auto& mirror = *mirrored.add_mirrors();
  mirror.set_dir(10);
  *mirror.mutable_base() = addition(1, 10, "base").add();
  wire::SnapshotQuery query;
  query.mutable_list()->set_dir(10);
  query.mutable_list()->set_name("latest");
  for (const int commits : {0, 1}) {
    mirror.mutable_committed()->set_at(commits * now);
    records.put(ring_settings_key(), serialize(mirrored));
    EXPECT_EQ(query_catalog(records, query).snapshots_size(), commits);
  }
  EXPECT_EQ(add(2, 10, "latest"), Errc::exists);
  EXPECT_EQ(add(3, 11, "latest"), Errc::ok);
}

TEST_F(Catalog, RunsAndWatchesEachScheduleAtItsOwnInterval) {
  EXPECT_EQ(schedule_hourly(10, 5), Errc::ok);
  for (const std::uint64_t dir : {9, 11}) EXPECT_EQ(schedule_every(36'000, dir, 5), Errc::ok);
  EXPECT_EQ(overdue_by(settings().totals(), now + kHour).count(), 3600) << "the first snapshot is owed too";
  take();
  now += 2 * kHour;
  EXPECT_EQ(overdue_by(settings().totals(), now).count(), 3600);
  take();
  EXPECT_EQ(list(10).size(), 2);
  EXPECT_EQ(list(0).size(), 4);
}

TEST_F(Catalog, GivesUpAPendingSnapshotAfterTheClockWasSetBack) {
  EXPECT_EQ(add(1, 10, "a"), Errc::ok);
  begin_attempt();
  now -= kHour;
  begin_attempt();
  EXPECT_THAT(list(10), testing::IsEmpty());
}

TEST_F(Catalog, ReplacesNoSnapshotWhenATimeRecurs) {
  EXPECT_EQ(schedule_hourly(10, 5), Errc::ok);
  for (int hour = 0; hour < 2; ++hour, now += kHour) take();
  now -= 2 * kHour;
  take();
  EXPECT_EQ(list(10).at(0).cut(), 1);
  EXPECT_EQ(overdue_by(settings().totals(), now + kHour).count(), 0);
}

TEST_F(Catalog, KeepsTwiceAsManyOfAScheduleWhileTheClockIsInDoubt) {
  EXPECT_EQ(schedule_hourly(10, 2), Errc::ok);
  for (int hour = 0; hour < 5; ++hour) {
    now += kHour;
    auto finish = begin_attempt();
    finish.mutable_finish()->add_unmeasured_seconds(3600);
    EXPECT_EQ(apply(finish), Errc::ok);
  }
  EXPECT_EQ(add(1, 10, "by hand"), Errc::ok);
  take();
  EXPECT_EQ(list(10).size(), 5);
  now += kHour;
  take();
  EXPECT_EQ(list(10).size(), 3);
}

TEST_F(Catalog, LeavesAScheduleOfAnOlderRingRoomForItsNextSnapshot) {
  wire::ChangeSnapshots change;
  change.mutable_schedule()->set_dir(10);
  change.mutable_schedule()->set_every_seconds(3600);
  change.mutable_schedule()->set_keep(4096);
  EXPECT_EQ(ListedCatalog(settings()).change(change, now).code(), Errc::invalid);
  change.mutable_schedule()->set_keep(4095);
  const auto full = ListedCatalog(settings()).change(change, now).value();
  EXPECT_EQ(ListedCatalog(full).change(addition(1, 11, "a"), now).code(), Errc::invalid);
}

TEST_F(Catalog, HasOnlyRecordsThatAnotherReplicaAccepts) {
  EXPECT_EQ(schedule_hourly(10, 1), Errc::ok);
  EXPECT_EQ(add(1, 11, "removed"), Errc::ok);
  take();
  wire::ChangeSnapshots removal;
  *removal.mutable_remove() = list(11).at(0);
  EXPECT_EQ(edit(11, removal), Errc::ok);
  EXPECT_EQ(add(2, 12, "pending"), Errc::ok);
  records.erase(ring_settings_key());
  std::set<char> tables;
  for (const auto& [key, value] : records.map()) {
    tables.insert(key[1]);
    EXPECT_TRUE(is_catalog_record(key, value)) << key[1];
    EXPECT_FALSE(is_catalog_record(key + "x", value)) << key[1];
    EXPECT_FALSE(is_catalog_record(key, "/")) << key[1];
  }
  EXPECT_EQ(tables.size(), 8U);
}

TEST_F(Catalog, ALateScheduleQueuesOneSnapshotAndStaysOverdueWhenItIsSetAgain) {
  EXPECT_EQ(schedule_every(10, 10, 5), Errc::ok);
  for (int turn = 0; turn < 15; ++turn, now += 10 * kSecond) {
    begin_attempt();
    EXPECT_EQ(settings().totals().pending(), 1) << turn;
  }
  EXPECT_EQ(schedule_every(10, 10, 6), Errc::ok);
  EXPECT_EQ(overdue_by(settings().totals(), now).count(), 150);
}

TEST_F(Catalog, AScheduleFollowsANewIntervalAndIsNotOverdueBeforeItsTurn) {
  EXPECT_EQ(schedule_hourly(10, 5), Errc::ok);
  take();
  EXPECT_EQ(schedule_every(7200, 10, 5), Errc::ok);
  for (const std::size_t count : {1, 2}) {
    now += kHour;
    EXPECT_EQ(overdue_by(settings().totals(), now).count(), 0);
    take();
    EXPECT_EQ(list(10).size(), count);
  }
  EXPECT_EQ(schedule_every(0, 10, 0), Errc::ok);
  EXPECT_EQ(overdue_by(settings().totals(), now + 9 * kHour).count(), 0);
}

TEST_F(Catalog, ASnapshotByHandNeitherCausesNorReplacesAScheduledOne) {
  EXPECT_EQ(schedule_hourly(10, 5), Errc::ok);
  take();
  EXPECT_EQ(add(3, 10, "given up"), Errc::ok);
  begin_attempt();
  now += 61 * kSecond;
  take();
  EXPECT_EQ(list(10).size(), 1);
  now += kHour;
  EXPECT_EQ(add(5, 10, "pending"), Errc::ok);
  take();
  EXPECT_EQ(list(10).size(), 3);
}

TEST_F(Catalog, CountsEachSnapshotOnceAgainstTheLimit) {
  EXPECT_EQ(add(3, 10, "by hand"), Errc::ok);
  EXPECT_EQ(schedule_hourly(10, 199'999), Errc::ok);
  take();
  EXPECT_EQ(add(5, 11, "a"), Errc::invalid);
  EXPECT_EQ(schedule_every(0, 10, 0), Errc::ok);
  EXPECT_EQ(schedule_hourly(10, 199'999), Errc::ok);
  wire::ChangeSnapshots removal;
  *removal.mutable_remove() = addition(3, 10, "by hand").add();
  EXPECT_EQ(edit(10, removal), Errc::ok);
  EXPECT_EQ(add(5, 11, "a"), Errc::ok);
}

TEST_F(Catalog, AFullListOfAnOlderRingReportsItsSchedulesAndDoesNotOverflow) {
  wire::RingSettings full;
  for (int i = 1; i <= 4096; ++i) {
    auto& snapshot = *full.add_snapshots() = addition(i, 10, std::to_string(i)).add();
    snapshot.set_cut(i);
    snapshot.set_scheduled(i == 1);
    snapshot.set_at(now - 2 * kHour);
  }
  auto& schedule = *full.add_schedules();
  schedule.set_dir(10);
  schedule.set_every_seconds(3600);
  schedule.set_keep(2);
  wire::ChangeSnapshots attempt;
  attempt.mutable_begin()->set_cut_step(1);
  full = ListedCatalog(full).change(attempt, now).value();
  EXPECT_EQ(full.snapshots_size(), 4096);
  EXPECT_EQ(overdue_by(ListedCatalog(full).totals(), now).count(), 3600);
}

TEST_F(Holds, EndOneByOne) {
  for (const std::uint64_t id : {1, 2, 3}) {
    EXPECT_EQ(edit(10, by_mirror(addition(id, 10, std::to_string(id)))), Errc::ok);
    if (id < 3) take();
  }
  for (int hour = 0; hour < 2; ++hour, now += kHour) begin_attempt();
  EXPECT_EQ(edit(10, by_mirror(removal_of_first())), Errc::ok);
  ASSERT_EQ(list(10).size(), 1);
  EXPECT_EQ(edit(10, removal_of_first()), Errc::not_permitted);
}

}  // namespace
}  // namespace chordfs::tree
