#include "tools/mirror/worker.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/text/printable.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/ring_time.h"
#include "proto/wire/mirrors.h"

namespace chordfs::mirror {

namespace {
constexpr Duration kPollEvery = 1s;
/// Each report is a change of the settings, which all nodes fetch.
constexpr int kPollsPerReport = 5;

Error paused() {
  return {Errc::interrupted, "the mirror is paused: see chordfs mirror resume"};
}
}  // namespace

// ---- One worker at a time ----

awaitable<Result<bool>> Worker::is_fenced(std::uint64_t session) {
  if (session == 0 || session == session_) co_return true;
  CO_TRY(const bool is_alive, co_await is_session_alive(client_, session));
  if (is_alive) co_return false;
  // A new leader does not know that a silent session is transient, and would keep it for a day.
  CO_TRY_VOID(co_await evict_session(client_, session));
  wire::Query query;
  query.mutable_list_sessions();
  CO_TRY(const auto arcs, co_await ask_all_arcs(client_, std::move(query)));
  co_return std::ranges::none_of(
      arcs, [&](const auto& arc) { return std::ranges::count(arc.closed_sessions().open(), session) > 0; });
}

awaitable<Result<void>> Worker::acquire() {
  for (const auto until = runtime_.now() + options_.patience;; co_await runtime_.sleep(kPollEvery)) {
    CO_TRY(record_, co_await read_mirror(client_, dir_));
    if (record_.paused() && !options_.ignores_pause) co_return paused();
    const auto before = record_.worker();
    CO_TRY(const bool is_free, co_await is_fenced(before));
    if (is_free) {
      CO_TRY(record_, co_await change_mirror(client_, dir_, [&](wire::Mirror& mirror) -> Result<void> {
               if (mirror.worker() != before) return {};
               mirror.set_worker(session_);
               mirror.set_worker_name(site_.worker_name);
               mirror.clear_progress();
               return {};
             }));
    }
    if (record_.worker() == session_) co_return Result<void>();
    options_.on_progress(record_);
    if (runtime_.now() >= until)
      co_return Error{Errc::would_block,
                      printable(record_.worker_name()) + " is still working on the mirror: stop it, or try again"};
  }
}

Result<void> Worker::check_own(const wire::Mirror& mirror) const {
  if (mirror.worker() == session_) return {};
  return {Errc::session_closed, "this process was silent for too long, and another has taken over the mirror"};
}

awaitable<Result<void>> Worker::update(std::function<void(wire::Mirror&)> change) {
  CO_TRY(record_, co_await change_mirror(client_, dir_, [&](wire::Mirror& mirror) -> Result<void> {
           TRY_VOID(check_own(mirror));
           change(mirror);
           return {};
         }));
  co_return Result<void>();
}

awaitable<Result<void>> Worker::refresh() {
  return update([](wire::Mirror&) {});
}

awaitable<Result<void>> Worker::report_progress(const bool& is_over, Signal& over) {
  for (int poll = 1; !is_over && !co_await over.wait_for(runtime_, kPollEvery); ++poll) {
    auto now = co_await change_mirror(client_, dir_, [&](wire::Mirror& mirror) {
      if (poll % kPollsPerReport == 0) *mirror.mutable_progress() = transfer_.progress();
      return check_own(mirror);
    });
    if (now.code() == Errc::session_closed || now.code() == Errc::not_found) transfer_.abort(now.error());
    if (!now) continue;
    if (now->paused() && !options_.ignores_pause) transfer_.abort(paused());
    if (now->has_next()) transfer_.set_rate(now->rate());
    *now->mutable_progress() = transfer_.progress();
    options_.on_progress(*now);
  }
  co_return Result<void>();
}

awaitable<Result<void>> Worker::run(std::function<awaitable<Result<void>>()> work) {
  CO_TRY_VOID(co_await acquire());
  bool is_over = false;
  Signal over;
  auto done = co_await at_once(runtime_, 2, 2, [&](std::size_t task) -> awaitable<Result<void>> {
    if (task == 0) co_return co_await report_progress(is_over, over);
    auto result = co_await work();
    is_over = true;
    over.notify_all();
    co_return result;
  });
  // After a failure, changes may still be on their way. The next worker then waits for the end of this session.
  std::ignore = co_await update([&](wire::Mirror& mirror) {
    *mirror.mutable_progress() = transfer_.progress();
    mirror.set_error(
        done || done.code() == Errc::interrupted ? "" : printable(done.error().context, 2 * kPrintableBytesMax));
    if (done) mirror.clear_worker();
  });
  co_return done;
}

// ---- Rounds ----

awaitable<Result<void>> Worker::sync(RingClient& source) {
  const auto has_base = co_await still_exists(source, record_.committed().snapshot());
  const auto has_next = has_base ? co_await still_exists(source, record_.next().snapshot()) : has_base;
  if (!has_next) co_return at_primary(record_, has_next.error());
  if (!*has_base && record_.committed().has_snapshot()) {
    spdlog::warn("{}: the common snapshot is gone at the primary, so everything is copied again",
                 printable(record_.path()));
    CO_TRY_VOID(co_await forget_source_snapshot());
  }
  // A shorter history may be what makes room for the round.
  const bool resumes = *has_next && record_.has_next();
  if (resumes) CO_TRY_VOID(co_await prune_history());
  CO_TRY_VOID(co_await (resumes ? finish_round(source) : roll_back()));
  const auto next = co_await take_source_snapshot(source);
  if (!next) co_return at_primary(record_, next.error());
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    *mirror.mutable_next() = *next;
    mirror.set_dirty(true);
  }));
  co_return co_await finish_round(source);
}

awaitable<Result<void>> Worker::abandon_round() {
  return update([](wire::Mirror& mirror) { mirror.clear_next(); });
}

awaitable<Result<void>> Worker::forget_source_snapshot() {
  return update([](wire::Mirror& mirror) {
    mirror.mutable_committed()->clear_snapshot();
    mirror.clear_next();
  });
}

awaitable<Result<wire::Mirror::Point>> Worker::take_source_snapshot(RingClient& source) {
  const auto dir = record_.source().dir();
  const auto check = [&]() -> awaitable<Result<void>> {
    CO_TRY(const auto settings, co_await read_settings(source));
    co_return co_await check_source(source, settings, dir);
  };
  CO_TRY_VOID(co_await release_source_snapshots(source));
  CO_TRY_VOID(co_await check());
  CO_TRY(const auto now, co_await ring_time(client_));
  wire::Mirror::Point point;
  point.set_at(now.latest);
  CO_TRY(*point.mutable_snapshot(),
         co_await take_snapshot(source, dir, snapshot_name(runtime_, kMirrored, point.at()), holder_of(record_)));
  // It may have become a secondary meanwhile.
  CO_TRY_VOID(co_await check());
  co_return point;
}

awaitable<Result<void>> Worker::finish_round(RingClient& source) {
  transfer_.set_rate(record_.rate());
  const auto done = co_await sync_and_commit(
      {source, record_.committed().snapshot(), record_.next().snapshot(), site_.files, record_.base()}, record_.next());
  if (done.code() == Errc::no_block || done.code() == Errc::corrupt || done.code() == Errc::disk_full)
    co_return Error{
        done.code(),
        done.error().context + ". If you replace or remove the file at the primary, run chordfs mirror sync --restart"};
  if (done.code() == Errc::elsewhere)
    co_return Error{done.code(), done.error().context + ". Then run chordfs mirror sync --restart"};
  CO_TRY_VOID(done);
  const auto released = co_await release_source_snapshots(source);
  co_return released ? released : at_primary(record_, released.error());
}

awaitable<Result<void>> Worker::roll_back() {
  CO_TRY_VOID(co_await prune_history());
  const bool has_diverged = !record_.dirty();
  if (has_diverged) {
    CO_TRY(const bool has_changed, co_await has_changed_since(client_, record_.base()));
    if (!has_changed) co_return Result<void>();
  }
  CO_TRY_VOID(co_await remove_uncommitted(0));
  CO_TRY(const auto present, co_await take_local_snapshot(has_diverged ? kDiverged : kUnfinished, runtime_.wall_now()));
  if (has_diverged) {
    diverged_ = present.name();
    spdlog::warn("{}: changes that the primary lacks are kept in the snapshot {}", printable(record_.path()),
                 diverged_);
  }
  CO_TRY_VOID(co_await update([](wire::Mirror& mirror) {
    mirror.clear_next();
    mirror.set_dirty(true);
  }));
  transfer_.set_rate(0);
  // Restored files are new inodes, so the old snapshot cannot be the next round's base.
  co_return co_await sync_and_commit({client_, present, record_.base(), site_.files, present}, record_.committed());
}

// ---- Snapshots ----

awaitable<Result<wire::Snapshot>> Worker::take_local_snapshot(std::string_view kind, std::int64_t at) {
  CO_TRY_VOID(co_await client_.confirm_session());
  co_return co_await take_snapshot(client_, dir_, snapshot_name(runtime_, kind, at));
}

awaitable<Result<void>> Worker::sync_and_commit(SyncTask task, wire::Mirror::Point point) {
  CO_TRY(const auto synced, co_await sync_tree(task, transfer_));
  CO_TRY(const auto taken, co_await take_local_snapshot(kMirrored, point.at()));
  CO_TRY(const auto foreign, co_await find_foreign_change(client_, task.copy, taken, synced));
  CO_TRY_VOID(co_await remove_uncommitted(foreign.empty() ? taken.id() : 0));
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    mirror.clear_next();
    mirror.clear_dirty();
    if (!foreign.empty()) return;
    *mirror.mutable_base() = taken;
    *mirror.mutable_committed() = point;
  }));
  if (foreign.empty()) co_return co_await prune_history();
  co_return Error{Errc::overtaken,
                  printable(foreign) + " was changed here during the round. The next attempt keeps that in a snapshot"};
}

awaitable<Result<void>> Worker::remove_uncommitted(std::uint64_t except) {
  CO_TRY(const auto all, co_await list_snapshots(client_, dir_));
  // The list must be older than any snapshot of a later worker. Cuts are decided in order, so it has each snapshot of
  // an earlier worker that is not newer than `except`. The next commit removes the others.
  CO_TRY_VOID(co_await refresh());
  for (const auto& one : all) {
    if (!is_mirrored_name(one.name()) || one.cut() <= record_.base().cut() || one.id() == except) continue;
    // Another secondary of a former primary may still hold it.
    if (const auto done = co_await remove_snapshot(client_, one); done.code() != Errc::not_permitted) CO_TRY_VOID(done);
  }
  co_return Result<void>();
}

awaitable<Result<wire::Mirror::Verifier>> Worker::live_verifier() {
  CO_TRY_VOID(co_await refresh());
  CO_TRY(const bool is_alive, co_await is_session_alive(client_, record_.verifier().session()));
  co_return is_alive ? record_.verifier() : wire::Mirror::Verifier();
}

awaitable<Result<void>> Worker::prune_history() {
  CO_TRY(const auto all, co_await list_snapshots(client_, dir_));
  CO_TRY(const auto verifier, co_await live_verifier());
  std::uint32_t kept = 1;
  for (const auto& one : std::views::reverse(all)) {
    if (!is_mirrored_name(one.name()) || one.cut() >= record_.base().cut() || one.id() == verifier.local()) continue;
    // The empty snapshots from before the first commit have the time 0.
    if (!one.name().starts_with("mirror-1970-01-01T00.00.00Z") && ++kept <= record_.keep()) continue;
    if (const auto done = co_await remove_snapshot(client_, one); done.code() != Errc::not_permitted) CO_TRY_VOID(done);
  }
  co_return Result<void>();
}

awaitable<Result<void>> Worker::release_source_snapshots(RingClient& source) {
  CO_TRY(const auto settings, co_await read_settings(source));
  // The holds must be older than any of a later worker, which this checks.
  CO_TRY(const auto verifier, co_await live_verifier());
  for (const auto& hold : settings.holds()) {
    const auto id = hold.snapshot().id();
    if (is_held_for(record_, hold) && id != record_.committed().snapshot().id() && id != verifier.source())
      CO_TRY_VOID(co_await remove_snapshot(source, hold.snapshot(), holder_of(record_)));
  }
  co_return Result<void>();
}

}  // namespace chordfs::mirror
