#include "daemon/node/snapshots/snapshot_taker.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>

#include "daemon/node/snapshots/cut_gate.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/epochs.h"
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
constexpr std::size_t kMarkedAtOnce = 16;
}  // namespace

awaitable<void> SnapshotTaker::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

bool SnapshotTaker::has_work() const {
  const auto& totals = settings_.snapshots();
  return arcs_.leads(0) && (settings_.known().decided_cut() != settings_.known().last_cut() || totals.pending() > 0 ||
                            totals.to_unmark() > 0 || has_due_schedule(totals, clock_.now()));
}

awaitable<void> SnapshotTaker::rounds() {
  for (;;) {
    if (!settings_.is_sure() || !has_work()) {
      const auto until_due = Duration(settings_.snapshots().next_due() - clock_.now());
      const auto limit = until_due > 0s ? std::min(until_due, kSchedulesEvery) : kSchedulesEvery;
      co_await news_.wait_for(runtime_, limit);
      continue;
    }
    const auto number = settings_.known().number();
    const auto done = co_await work();
    failures_ = done ? 0 : failures_ + 1;
    if (!done) spdlog::debug("cannot take a snapshot yet: {}", done.error().text());
    if (failures_ == 1) failing_since_ = runtime_.now();
    if (!done && runtime_.now() >= failing_since_ + kSnapshotWithin / 2) {
      spdlog::warn("snapshots cannot be taken: {}", done.error().text());
      failing_since_ = runtime_.now() + kSnapshotWithin / 2;
    }
    if (!done || (settings_.is_sure() && settings_.known().number() == number))
      co_await runtime_.sleep(runtime_.jitter(kCutAgainAfter * std::clamp(failures_, 1, 10)));
  }
}

awaitable<Result<void>> SnapshotTaker::work() {
  wire::ChangeSnapshots change;
  // After `chordfs recover` other arcs may have made many cuts that arc 0 has lost, and refuse their numbers.
  change.mutable_begin()->set_cut_step(std::uint64_t{1} << std::min(2 * failures_, kCutStepBitsMax));
  change.mutable_begin()->set_first_id(runtime_.random());
  CO_TRY(const auto settings, co_await change_snapshots(client_, std::move(change), clock_.now()));
  wire::SnapshotQuery query;
  query.mutable_work();
  CO_TRY(const auto work, co_await query_snapshots(client_, std::move(query)));
  CO_TRY_VOID(co_await unmark(work));
  if (settings.decided_cut() == settings.last_cut()) co_return Result<void>();
  co_return co_await take(settings.last_cut(), work);
}

awaitable<Result<void>> SnapshotTaker::take(std::uint64_t number, const wire::SnapshotAnswer& work) {
  wire::ChangeSnapshots change;
  auto& finish = *change.mutable_finish();
  std::vector<std::uint64_t> dirs;
  for (const auto& snapshot : work.snapshots()) {
    finish.add_ids(snapshot.id());
    if (dirs.empty() || dirs.back() != snapshot.dir()) dirs.push_back(snapshot.dir());
  }
  const std::set<std::uint64_t> marked(work.marked().begin(), work.marked().end());
  CO_TRY_VOID(co_await at_once(runtime_, dirs.size(), kMarkedAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
    // `chordfs recover` may have taken a mark back.
    if (marked.contains(dirs[i]) && co_await is_marked(dirs[i])) co_return Result<void>();
    CO_TRY(const bool is_there, co_await mark(dirs[i], true, work.settings()));
    if (!is_there) finish.add_gone(dirs[i]);
    co_return Result<void>();
  }));
  CO_TRY(const auto at, co_await cut(number));
  finish.set_cut(number);
  finish.set_at(at);
  std::set<std::uint64_t> intervals;
  for (const auto& schedule : work.schedules()) intervals.insert(schedule.every_seconds());
  for (const auto seconds : intervals)
    if (!clock_.can_measure(std::chrono::seconds(seconds))) finish.add_unmeasured_seconds(seconds);
  CO_TRY_VOID(co_await change_snapshots(client_, std::move(change), clock_.now()));
  co_return Result<void>();
}

awaitable<Result<void>> SnapshotTaker::unmark(const wire::SnapshotAnswer& work) {
  wire::ChangeSnapshots change;
  const std::vector<std::uint64_t> dirs(work.to_unmark().begin(), work.to_unmark().end());
  CO_TRY_VOID(co_await at_once(runtime_, dirs.size(), kMarkedAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
    if (co_await mark(dirs[i], false, work.settings())) change.mutable_unmarked()->add_dirs(dirs[i]);
    co_return Result<void>();
  }));
  if (change.has_unmarked()) CO_TRY_VOID(co_await change_snapshots(client_, std::move(change), clock_.now()));
  co_return Result<void>();
}

awaitable<bool> SnapshotTaker::is_marked(std::uint64_t dir) {
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  query.mutable_get_inode()->set_parent_only(true);
  const auto answer = co_await client_.query(client_.arc_of_ino(dir), std::move(query));
  co_return answer && answer->inode().attr().has_snapshots();
}

awaitable<Result<bool>> SnapshotTaker::mark(std::uint64_t dir, bool has_snapshots, std::uint64_t as_of) {
  const auto arc = client_.arc_of_ino(dir);
  wire::Operation operation;
  operation.mutable_execute()->set_arc(arc);
  auto& step = *operation.mutable_execute()->add_steps()->mutable_mark_directory();
  step.set_dir(dir);
  step.set_has_snapshots(has_snapshots);
  step.set_as_of(as_of);
  const auto answer = accepted(co_await client_.operate(arc, std::move(operation)));
  const auto code = answer.code();
  if (removed_meanwhile(code) || code == Errc::not_directory) co_return false;
  if (!answer) co_return answer.error();
  co_return true;
}

// ---- The cut ----

awaitable<Result<std::int64_t>> SnapshotTaker::cut(std::uint64_t number) {
  wire::Query query;
  query.mutable_find_leader();
  CO_TRY(const auto answers, co_await ask_all_leaders(client_, std::move(query), feature::kSnapshots));
  if (const auto first = first_cut_of(sum_of_epochs(answers) + settings_.known().older_recoveries()); number < first) {
    REACHED("cuts enter a new recovery epoch");
    CO_TRY_VOID(co_await change_settings(client_, [first](wire::RingSettings& settings) {
      if (settings.last_cut() < first) settings.set_last_cut(first);
      if (settings.decided_cut() < first) settings.set_decided_cut(first);
      return Result<void>();
    }));
    co_return Error{Errc::stale, "the ring has been recovered since the last cut"};
  }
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
  const bool is_flush = step == wire::CutRequest::FLUSH;
  const auto timeout = (is_flush ? kFlushTimeMax : Duration()) + kGateClosedMax;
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
        cut.set_repeats(is_flush);
        const auto at = endpoint_of(leaders[i].leader());
        auto reply = answered(co_await client_.call(at, request, timeout));
        auto repeats = is_flush ? kSnapshotWithin / kFlushTimeMax : 0;
        while (reply.code() == Errc::busy && repeats-- > 0)
          reply = answered(co_await client_.call(at, request, timeout));
        if (!reply && all) all = Error{reply.code(), fmt::format("{}: {}", at.text(), reply.error().context)};
        co_return Result<void>();
      });
  co_return all;
}

}  // namespace chordfs
