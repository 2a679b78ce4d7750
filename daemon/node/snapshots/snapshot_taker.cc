#include "daemon/node/snapshots/snapshot_taker.h"

#include <fmt/chrono.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>

#include "daemon/node/snapshots/cut_gate.h"
#include "proto/base/at_once.h"
#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/settings.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kSchedulesEvery = 1s;
/// For how long the first attempt waits for transactions to finish, and how often that is doubled.
constexpr Duration kQuietWithin = 40ms;
constexpr int kDoublingsMax = 5;
constexpr int kCutStepBitsMax = 16;
/// Between two attempts programs get on with their work.
constexpr Duration kCutAgainAfter = 100ms;

bool waits(const wire::Snapshot& snapshot) {
  return snapshot.cut() == 0;
}

bool has_snapshots(const wire::RingSettings& settings, std::uint64_t dir) {
  return std::ranges::count(settings.snapshots(), dir, &wire::Snapshot::dir) > 0;
}

/// Also if the time lies that far ahead: a clock was wrong then.
bool is_apart(std::int64_t time, std::int64_t now, Duration span) {
  return time <= now - span.count() || time >= now + span.count();
}

bool is_due(const wire::Schedule& schedule, std::int64_t now) {
  return is_apart(schedule.last(), now, std::chrono::seconds(schedule.every_seconds()));
}

wire::MarkDirectory mark_of(const wire::RingSettings& settings, std::uint64_t dir) {
  wire::MarkDirectory step;
  step.set_dir(dir);
  step.set_has_snapshots(has_snapshots(settings, dir));
  step.set_as_of(settings.number());
  return step;
}
}  // namespace

awaitable<void> SnapshotTaker::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

bool SnapshotTaker::has_work() const {
  const auto& settings = settings_.known();
  if (!arcs_.leads(0)) return false;
  std::set<std::uint64_t> dirs;
  for (const auto& snapshot : settings.snapshots()) dirs.insert(snapshot.dir());
  return settings.decided_cut() != settings.last_cut() || std::ranges::any_of(settings.snapshots(), waits) ||
         std::ranges::any_of(settings.schedules(), [this](const auto& one) { return is_due(one, clock_.now()); }) ||
         std::ranges::any_of(settings.marked(), [&](auto dir) { return !dirs.contains(dir); });
}

awaitable<void> SnapshotTaker::rounds() {
  for (;;) {
    if (!settings_.is_sure() || !has_work()) {
      co_await news_.wait_for(runtime_, kSchedulesEvery);
      continue;
    }
    const auto number = settings_.known().number();
    const auto done = co_await work();
    failures_ = done ? 0 : failures_ + 1;
    if (!done) last_failure_ = done.error().text();
    if (!done) spdlog::debug("cannot take a snapshot yet: {}", last_failure_);
    if (!done || (settings_.is_sure() && settings_.known().number() == number))
      co_await runtime_.sleep(runtime_.jitter(kCutAgainAfter * std::clamp(failures_, 1, 10)));
  }
}

void SnapshotTaker::look_at_clock(wire::RingSettings& settings) {
  const auto now = clock_.now();
  // No earlier attempt can succeed any more: this node has ended it, or has taken over from the one that made it.
  settings.set_decided_cut(settings.last_cut());
  for (auto& snapshot : *settings.mutable_snapshots())
    if (snapshot.at() == 0) snapshot.set_at(now);
  erase_where(*settings.mutable_snapshots(), [&](const auto& one) {
    const bool overdue = waits(one) && is_apart(one.at(), now, kSnapshotWithin);
    if (overdue) spdlog::warn("the snapshot {} failed: {}", one.name(), last_failure_);
    return overdue;
  });
  for (auto& schedule : *settings.mutable_schedules()) {
    if (!is_due(schedule, now)) continue;
    schedule.set_last(now);
    wire::Snapshot snapshot;
    snapshot.set_id(runtime_.random() | 1);
    snapshot.set_dir(schedule.dir());
    snapshot.set_name(fmt::format("{:%Y-%m-%dT%H.%M.%SZ}", fmt::gmtime(static_cast<std::time_t>(now / 1'000'000'000))));
    snapshot.set_at(now);
    snapshot.set_scheduled(true);
    if (settings.snapshots_size() >= kSnapshotsMax || !want_snapshot(settings, snapshot))
      spdlog::warn("cannot take the snapshot {}: the name is in use, or the ring has reached its limit of {} snapshots",
                   snapshot.name(), kSnapshotsMax);
  }
  // After `chordfs recover` other arcs may have made many cuts that arc 0 has lost, and refuse their numbers.
  const auto step = std::uint64_t{1} << std::min(2 * failures_, kCutStepBitsMax);
  if (std::ranges::any_of(settings.snapshots(), waits)) settings.set_last_cut(settings.last_cut() + step);
}

awaitable<Result<void>> SnapshotTaker::work() {
  CO_TRY(auto settings, co_await change_settings(client_, [this](wire::RingSettings& wanted) {
           look_at_clock(wanted);
           return Result<void>();
         }));
  CO_TRY_VOID(co_await unmark(settings));
  if (settings.decided_cut() == settings.last_cut()) co_return Result<void>();
  co_return co_await take(std::move(settings));
}

awaitable<Result<void>> SnapshotTaker::take(wire::RingSettings settings) {
  std::set<std::uint64_t> ids, gone;
  for (const auto& snapshot : settings.snapshots()) {
    if (!waits(snapshot)) continue;
    ids.insert(snapshot.id());
    CO_TRY(const bool there, co_await mark(mark_of(settings, snapshot.dir())));
    if (!there) gone.insert(snapshot.dir());
  }
  const auto number = settings.last_cut();
  CO_TRY(const auto at, co_await cut(number));
  CO_TRY_VOID(co_await change_settings(client_, [&](wire::RingSettings& wanted) {
    // Old values of a cut that counts as decided may have been trimmed.
    if (wanted.last_cut() != number || wanted.decided_cut() >= number) return Result<void>();
    wanted.set_decided_cut(number);
    erase_where(*wanted.mutable_schedules(), [&](const auto& one) { return gone.contains(one.dir()); });
    erase_where(*wanted.mutable_snapshots(), [&](const auto& one) { return waits(one) && gone.contains(one.dir()); });
    for (auto& snapshot : *wanted.mutable_snapshots()) {
      if (!waits(snapshot) || !ids.contains(snapshot.id())) continue;
      snapshot.set_cut(number);
      snapshot.set_at(at);
    }
    drop_surplus(wanted, [this](const wire::Schedule& schedule) {
      // A clock that jumps makes snapshots due too early, and these must not push out the older ones.
      return clock_.can_measure(std::chrono::seconds(schedule.every_seconds())) ? schedule.keep() : 2 * schedule.keep();
    });
    return Result<void>();
  }));
  co_return Result<void>();
}

awaitable<Result<void>> SnapshotTaker::unmark(wire::RingSettings settings) {
  std::set<std::uint64_t> done;
  for (const auto dir : settings.marked())
    if (!has_snapshots(settings, dir) && co_await mark(mark_of(settings, dir))) done.insert(dir);
  if (done.empty()) co_return Result<void>();
  CO_TRY_VOID(co_await change_settings(client_, [&](wire::RingSettings& wanted) {
    erase_where(*wanted.mutable_marked(), [&](auto dir) { return done.contains(dir) && !has_snapshots(wanted, dir); });
    return Result<void>();
  }));
  co_return Result<void>();
}

awaitable<Result<bool>> SnapshotTaker::mark(wire::MarkDirectory step) {
  const auto arc = client_.arc_of_ino(step.dir());
  wire::Operation operation;
  operation.mutable_execute()->set_arc(arc);
  *operation.mutable_execute()->add_steps()->mutable_mark_directory() = std::move(step);
  const auto answer = accepted(co_await client_.operate(arc, std::move(operation)));
  const auto code = answer.code();
  if (code == Errc::not_found || code == Errc::bad_handle || code == Errc::not_directory) co_return false;
  if (!answer) co_return answer.error();
  co_return true;
}

// ---- The cut ----

awaitable<Result<std::int64_t>> SnapshotTaker::cut(std::uint64_t number) {
  wire::Query query;
  query.mutable_find_leader();
  CO_TRY(const auto answers, co_await ask_all_leaders(client_, std::move(query)));
  // A node has one gate, for all its arcs.
  Leaders leaders;
  for (const auto& answer : answers) {
    const auto same = std::ranges::find(leaders, answer.leader().node(), [](auto& one) { return one.leader().node(); });
    if (same == leaders.end())
      leaders.push_back(answer);
    else
      same->mutable_led()->MergeFrom(answer.led());
  }
  CO_TRY_VOID(co_await tell_all(leaders, wire::CutRequest::FLUSH, number));
  auto done = co_await tell_all(leaders, wire::CutRequest::QUIET, number);
  const auto at = clock_.now();
  if (done) done = co_await tell_all(leaders, wire::CutRequest::CUT, number);
  const auto released = co_await tell_all(leaders, wire::CutRequest::RELEASE, number);
  CO_TRY_VOID(std::move(done));
  CO_TRY_VOID(released);
  co_return at;
}

awaitable<Result<void>> SnapshotTaker::tell_all(const Leaders& leaders, wire::CutRequest::Step step,
                                                std::uint64_t number) {
  const auto patience = kQuietWithin * (1 << std::min(failures_, kDoublingsMax));
  const auto timeout = (step == wire::CutRequest::FLUSH ? kFlushTimeMax : Duration()) + kGateClosedMax;
  // Each node hears of the step, also if another has failed: its gate may have to be opened.
  Result<void> all;
  std::ignore =
      co_await at_once(runtime_, leaders.size(), leaders.size(), [&](std::size_t i) -> awaitable<Result<void>> {
        Request request;
        auto& cut = *request.header.mutable_cut();
        cut.set_step(step);
        cut.set_number(number);
        *cut.mutable_arcs() = leaders[i].led();
        cut.set_milliseconds(wire::milliseconds_of(patience));
        const auto at = endpoint_of(leaders[i].leader());
        const auto reply = answered(co_await client_.call(at, std::move(request), timeout));
        if (!reply && all) all = Error{reply.code(), fmt::format("{}: {}", at.text(), reply.error().context)};
        co_return Result<void>();
      });
  co_return all;
}

}  // namespace chordfs
