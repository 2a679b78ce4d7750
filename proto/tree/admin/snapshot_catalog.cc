#include "proto/tree/admin/snapshot_catalog.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <limits>
#include <map>
#include <set>
#include <tuple>

#include "proto/base/reached.h"
#include "proto/tree/admin/catalog_records.h"
#include "proto/tree/admin/holds.h"
#include "proto/tree/admin/ring_settings.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/features.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
constexpr std::int64_t kNanosecondsPerSecond = 1'000'000'000;

std::int64_t period_of(const wire::Schedule& schedule) {
  return static_cast<std::int64_t>(schedule.every_seconds()) * kNanosecondsPerSecond;
}

std::int64_t next_due(const wire::Schedule& schedule) {
  return schedule.last() <= 0 ? 0 : ((schedule.last() / period_of(schedule)) + 1) * period_of(schedule);
}

/// It is due too if its last turn lies far ahead: a clock was wrong then.
bool is_due(const wire::Schedule& schedule, std::int64_t now) {
  return now >= next_due(schedule) || now <= schedule.last() - period_of(schedule);
}

enum class Storage : std::uint8_t { catalog, settings };

/// Applies one change.
class Editor {
 public:
  Editor(MutableRecords& records, std::int64_t now, Storage storage)
      : records_(records), now_(now), storage_(storage), settings_(get_settings(records, {})) {}

  Result<void> apply(const wire::ChangeSnapshots& change) {
    if (change.has_begin()) begin(change.begin());
    if (change.has_finish()) finish(change.finish());
    for (const auto dir : change.unmarked().dirs()) catalog_.set_to_unmark(dir, false);
    if (!change.has_add() && !change.has_remove() && !change.has_schedule()) return {};

    const auto dir = change.add().dir() | change.remove().dir() | change.schedule().dir();
    if (dir == 0 || dir == kAnyDirectory) return {Errc::invalid, "malformed request: it names no directory"};
    if (change.edits() != catalog_.edits(dir)) return {Errc::stale, "the snapshots were changed concurrently"};
    const auto* hold = find_hold(settings_, change.remove().id());
    const bool is_only_released = change.has_holder() && (hold == nullptr || hold->owner() == 0);
    if (change.has_holder()) TRY_VOID(change_hold(records_, change, now_, settings_));
    const bool is_taken =
        change.add().cut() != 0 && !change.has_holder() && supports(level_of(records_), feature::kUnscheduling);
    if (change.has_add()) TRY_VOID(is_taken ? set_scheduled(change.add()) : add(change.add()));
    if (change.has_schedule()) TRY_VOID(set_schedule(change.schedule()));
    if (change.has_remove() && !is_only_released) TRY_VOID(remove(change.remove()));
    catalog_.count_edit(dir);
    return {};
  }

  /// Moves the lists of the settings into records.
  void import() {
    std::map<std::uint64_t, std::int64_t> newest;
    for (const auto dir : settings_.marked()) catalog_.set_to_unmark(dir, true);
    for (const auto& snapshot : settings_.snapshots()) {
      if (!catalog_.find(snapshot.dir(), snapshot.name())) catalog_.insert(snapshot);
      if (snapshot.scheduled()) newest[snapshot.dir()] = std::max(newest[snapshot.dir()], snapshot.at());
    }
    const bool is_full = settings_.snapshots_size() >= kListedSnapshotsMax;
    for (auto schedule : settings_.schedules()) {
      if (is_full && newest[schedule.dir()] < schedule.last())
        schedule.set_owed_since(newest[schedule.dir()] + period_of(schedule));
      put_schedule(schedule);
    }
    settings_.clear_snapshots();
    settings_.clear_schedules();
    settings_.clear_marked();
  }

  /// Stores the settings with the new totals.
  const wire::RingSettings& commit() {
    if (std::exchange(has_changed_schedules_, false)) sum_up_schedules();
    if (storage_ == Storage::catalog)
      settings_.set_number(
          std::max(settings_.number() + 1, static_cast<std::uint64_t>(std::max<std::int64_t>(now_, 0))));
    records_.put(ring_settings_key(), serialize(settings_));
    return settings_;
  }

 private:
  Result<void> check_room(std::uint64_t more, std::uint64_t more_schedules) const {
    if (totals_.schedules() + more_schedules > kSchedulesMax)
      return {Errc::invalid, fmt::format("a ring can have at most {} snapshot schedules", kSchedulesMax)};
    // A list has no room beyond its limit for the snapshot that a schedule takes before it drops the oldest.
    const bool is_list = storage_ == Storage::settings;
    const auto most = is_list ? std::uint64_t{kListedSnapshotsMax} : kSnapshotsMax;
    const auto reserved = totals_.reserved() + (is_list ? totals_.schedules() : 0);
    if (more == 0 || reserved + more + (is_list ? more_schedules : 0) <= most) return {};
    REACHED("snapshot limit refuses a change");
    return {
        Errc::invalid,
        fmt::format("a ring can have at most {} snapshots{}, and {} exist or are reserved by schedules: remove some "
                    "with chordfs snapshot rm, or keep fewer",
                    most, is_list ? " until it is upgraded" : "", reserved)};
  }

  Result<void> add(const wire::Snapshot& asked) {
    TRY_VOID(check_snapshot(asked));
    if (asked.name() == kLatestName && find_mirror(settings_, asked.dir()) != nullptr)
      return {Errc::exists, "in a mirror, this name stands for the last commit: choose another"};
    if (const auto there = catalog_.find(asked.dir(), asked.name())) {
      if (there->id() == asked.id()) return {};
      return {Errc::exists, "the directory already has a snapshot of this name: choose another, or remove that one"};
    }
    TRY_VOID(check_room(1, 0));
    wire::Snapshot snapshot;
    snapshot.set_id(asked.id());
    snapshot.set_dir(asked.dir());
    snapshot.set_name(asked.name());
    catalog_.insert(snapshot);
    return {};
  }

  /// A snapshot that returns to its schedule stays at least until the next one is taken.
  Result<void> set_scheduled(const wire::Snapshot& asked) {
    const auto found = catalog_.find(asked.dir(), asked.name());
    if (!found || found->id() != asked.id() || found->cut() != asked.cut())
      return {Errc::not_found, "the snapshot was removed"};
    if (found->scheduled() == asked.scheduled()) return {};
    if (is_held(settings_, *found)) return {Errc::not_permitted, "a mirror needs this snapshot"};
    if (!asked.scheduled()) TRY_VOID(check_room(1, 0));
    catalog_.set_scheduled(*found, asked.scheduled());
    return {};
  }

  Result<void> remove(const wire::Snapshot& asked) {
    const auto found = catalog_.find(asked.dir(), asked.name());
    if (!found || found->id() != asked.id()) return {};
    if (is_held(settings_, *found))
      return {Errc::not_permitted, "a mirror needs this snapshot for its next round: see chordfs mirror status"};
    catalog_.erase(*found);
    return {};
  }

  /// A pending snapshot that is given up takes its hold along.
  void drop_hold(const wire::Snapshot& snapshot) {
    erase_where(*settings_.mutable_holds(), [&](const auto& hold) { return hold.snapshot().id() == snapshot.id(); });
  }

  void put_schedule(const wire::Schedule& schedule) {
    catalog_.put_schedule(schedule);
    has_changed_schedules_ = true;
  }

  Result<void> set_schedule(const wire::Schedule& asked) {
    const auto before = catalog_.schedule(asked.dir());
    auto schedule = before.value_or(wire::Schedule());
    schedule.set_dir(asked.dir());
    schedule.set_every_seconds(asked.every_seconds());
    schedule.set_keep(asked.keep());
    if (asked.every_seconds() > 0) {
      TRY_VOID(check_schedule(schedule));
      const std::uint64_t had = before ? before->keep() : catalog_.counts(asked.dir()).scheduled;
      TRY_VOID(check_room(asked.keep() - std::min<std::uint64_t>(had, asked.keep()), before ? 0 : 1));
      if (schedule.owed_since() == 0 && is_due(schedule, now_)) schedule.set_owed_since(now_);
      drop_surplus(asked.dir(), asked.keep());
    }
    put_schedule(schedule);
    return {};
  }

  void drop_surplus(std::uint64_t dir, std::uint64_t keep) {
    for (const auto& name : catalog_.surplus(dir, keep))
      if (const auto snapshot = catalog_.find(dir, name)) catalog_.erase(*snapshot);
  }

  void give_up_late_ones() {
    constexpr auto kWithin = std::chrono::nanoseconds(kSnapshotWithin).count();
    for (auto snapshot : catalog_.pending()) {
      const bool is_new = snapshot.at() == 0;
      if (!is_new && snapshot.at() > now_ - kWithin && snapshot.at() < now_ + kWithin) continue;
      catalog_.erase(snapshot);
      snapshot.set_at(now_);
      if (is_new)
        catalog_.insert(snapshot);
      else
        drop_hold(snapshot);
      // A schedule tries again at once.
      if (auto schedule = catalog_.schedule(snapshot.dir()); schedule && !is_new && snapshot.scheduled()) {
        schedule->clear_last();
        put_schedule(*schedule);
      }
    }
  }

  void ask_for_due_ones(std::uint64_t id) {
    const auto name =
        fmt::format("{:%Y-%m-%dT%H.%M.%SZ}", fmt::gmtime(static_cast<std::time_t>(now_ / kNanosecondsPerSecond)));
    std::set<std::uint64_t> waiting;
    for (const auto& snapshot : catalog_.pending())
      if (snapshot.scheduled()) waiting.insert(snapshot.dir());
    for (auto& schedule : catalog_.schedules()) {
      if (!is_due(schedule, now_)) continue;
      schedule.set_last(now_);
      const auto there = catalog_.find(schedule.dir(), name);
      if (schedule.owed_since() == 0 && !there) schedule.set_owed_since(now_);
      put_schedule(schedule);
      const bool is_full = storage_ == Storage::settings && totals_.count() >= kListedSnapshotsMax;
      if (there || is_full || waiting.contains(schedule.dir())) continue;
      wire::Snapshot snapshot;
      snapshot.set_id((id += 2) | 1U);
      snapshot.set_dir(schedule.dir());
      snapshot.set_name(name);
      snapshot.set_at(now_);
      snapshot.set_scheduled(true);
      catalog_.insert(snapshot);
    }
  }

  void begin(const wire::ChangeSnapshots::Begin& step) {
    // No earlier attempt can succeed any more: the taker has ended it, or has taken over from the one that made it.
    settings_.set_decided_cut(settings_.last_cut());
    give_up_late_ones();
    if (has_changed_schedules_ || has_due_schedule(totals_, now_)) ask_for_due_ones(step.first_id());
    if (totals_.pending() > 0) settings_.set_last_cut(settings_.last_cut() + step.cut_step());
  }

  void finish(const wire::ChangeSnapshots::Finish& step) {
    // Old values of a cut that counts as decided may have been trimmed.
    if (settings_.last_cut() != step.cut() || settings_.decided_cut() >= step.cut()) return;
    settings_.set_decided_cut(step.cut());
    const std::set<std::uint64_t> ids(step.ids().begin(), step.ids().end()),
        gone(step.gone().begin(), step.gone().end());
    for (auto snapshot : catalog_.pending()) {
      const bool is_gone = gone.contains(snapshot.dir());
      if (!is_gone && !ids.contains(snapshot.id())) continue;
      catalog_.erase(snapshot);
      snapshot.set_cut(step.cut());
      snapshot.set_at(step.at());
      if (!is_gone)
        catalog_.insert(snapshot);
      else
        drop_hold(snapshot);
      auto schedule = catalog_.schedule(snapshot.dir());
      if (!schedule || (!is_gone && !snapshot.scheduled())) continue;
      schedule->clear_owed_since();
      // A clock that jumps makes snapshots due too early, and these must not push out the older ones.
      const bool is_unmeasured = std::ranges::count(step.unmeasured_seconds(), schedule->every_seconds()) > 0;
      drop_surplus(snapshot.dir(), std::uint64_t{schedule->keep()} * (is_unmeasured ? 2 : 1));
      if (is_gone) schedule->clear_every_seconds();
      put_schedule(*schedule);
    }
  }

  void sum_up_schedules() {
    constexpr auto kNever = std::numeric_limits<std::int64_t>::max();
    std::int64_t next = kNever, before = 0, owed = kNever;
    for (const auto& schedule : catalog_.schedules()) {
      next = std::min(next, next_due(schedule));
      before = std::max(before, schedule.last() - period_of(schedule));
      // A leader of version 0.3 waits a whole interval, and does not align it.
      const bool may_be_unaligned = storage_ == Storage::settings && schedule.last() > 0;
      const auto expected = may_be_unaligned ? schedule.last() + period_of(schedule) : next_due(schedule);
      if (const auto since = schedule.owed_since() != 0 ? schedule.owed_since() : expected; since > 0)
        owed = std::min(owed, since);
    }
    totals_.set_next_due(next == kNever ? 0 : next);
    totals_.set_due_before(before);
    totals_.set_owed_since(owed == kNever ? 0 : owed);
  }

  MutableRecords& records_;
  const std::int64_t now_;
  const Storage storage_;
  wire::RingSettings settings_;
  wire::SnapshotTotals& totals_ = *settings_.mutable_totals();
  CatalogRecords catalog_{records_, totals_};
  bool has_changed_schedules_ = false;
};

void describe_work(const CatalogReader& catalog, wire::SnapshotAnswer& answer) {
  std::set<std::uint64_t> dirs;
  for (auto& snapshot : catalog.pending()) {
    dirs.insert(snapshot.dir());
    snapshot.clear_name();
    *answer.add_snapshots() = std::move(snapshot);
  }
  for (const auto dir : dirs) {
    if (auto schedule = catalog.schedule(dir)) *answer.add_schedules() = *std::move(schedule);
    wire::DirectoryCut any;
    any.set_dir(dir);
    any.set_cut(std::numeric_limits<std::uint64_t>::max());
    if (catalog.last_cut(any) != 0) answer.add_marked(dir);
  }
  for (const auto dir : catalog.to_unmark()) answer.add_to_unmark(dir);
}
}  // namespace

wire::Answer change_catalog(MutableRecords& records, const wire::ChangeSnapshots& change, std::int64_t now) {
  if (lists_snapshots(get_settings(records, {}))) move_snapshots_to_catalog(records);
  Editor editor(records, now, Storage::catalog);
  if (const auto done = editor.apply(change); !done) return refusal(done.code(), done.error().context);
  wire::Answer answer;
  *answer.mutable_settings() = editor.commit();
  return answer;
}

wire::SnapshotAnswer query_catalog(const Records& records, const wire::SnapshotQuery& query) {
  const CatalogReader catalog(records);
  const auto settings = get_settings(records, {});
  if (lists_snapshots(settings)) return ListedCatalog(settings).query(query);
  wire::SnapshotAnswer answer;
  answer.set_settings(settings.number());
  answer.set_removals(settings.totals().removals());
  const auto* mirror = query.list().name() == kLatestName ? find_mirror(settings, query.list().dir()) : nullptr;
  if (mirror != nullptr && has_commit(*mirror))
    *answer.add_snapshots() = mirror->base();
  else if (query.has_list())
    catalog.list(query.list(), answer);
  if (query.has_schedules())
    for (auto& schedule : catalog.schedules(query.schedules().dir())) *answer.add_schedules() = std::move(schedule);
  if (const auto dir = query.directory().dir(); dir != 0) {
    answer.set_edits(catalog.edits(dir));
    if (!catalog.to_unmark(dir).empty()) answer.add_to_unmark(dir);
  }
  if (query.has_work()) describe_work(catalog, answer);
  for (const auto& up_to : query.find_cuts().up_to()) answer.add_cuts(catalog.last_cut(up_to));
  if (query.has_removals()) catalog.list_removals(query.removals().after(), answer);
  return answer;
}

void move_snapshots_to_catalog(MutableRecords& records) {
  if (!records.get(ring_settings_key())) return;
  Editor editor(records, 0, Storage::catalog);
  editor.import();
  editor.commit();
}

// ---- Before feature::kSnapshotCatalog ----

ListedCatalog::ListedCatalog(const wire::RingSettings& settings) {
  records_.put(ring_settings_key(), serialize(settings));
  Editor editor(records_, 0, Storage::settings);
  editor.import();
  editor.commit();
}

wire::SnapshotTotals ListedCatalog::totals() const {
  return get_settings(records_, {}).totals();
}

Result<wire::RingSettings> ListedCatalog::change(const wire::ChangeSnapshots& change, std::int64_t now) {
  Editor editor(records_, now, Storage::settings);
  TRY_VOID(editor.apply(change));
  auto settings = editor.commit();
  settings.clear_totals();

  const CatalogReader catalog(records_);
  wire::SnapshotQuery::List list;
  std::set<std::uint64_t> marked;
  do {
    wire::SnapshotAnswer page;
    catalog.list(list, page);
    settings.mutable_snapshots()->MergeFrom(page.snapshots());
    list.set_from(page.next());
  } while (!list.from().empty());
  // The cut 0 of a pending snapshot wraps round, so that it comes last.
  std::ranges::sort(*settings.mutable_snapshots(), {},
                    [](const wire::Snapshot& one) { return std::tuple(one.cut() - 1, one.at(), one.id()); });
  for (const auto& snapshot : settings.snapshots()) marked.insert(snapshot.dir());
  for (const auto dir : catalog.to_unmark()) marked.insert(dir);
  settings.mutable_marked()->Add(marked.begin(), marked.end());
  for (auto& schedule : catalog.schedules()) {
    schedule.clear_owed_since();
    *settings.add_schedules() = std::move(schedule);
  }
  return settings;
}

}  // namespace chordfs::tree
