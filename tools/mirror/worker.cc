#include "tools/mirror/worker.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/client/session/open_sessions.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/ring_time.h"
#include "proto/wire/epochs.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/mirror/broken_names.h"
#include "tools/mirror/sync/foreign_changes.h"

namespace chordfs::mirror {

namespace {
constexpr Duration kPollEvery = 1s;
/// Each report is a change of the settings, which all nodes fetch.
constexpr int kPollsPerReport = 5;

Error paused() {
  return {Errc::interrupted, "the mirror is paused: see chordfs mirror resume"};
}

Error recovered_meanwhile() {
  return {Errc::stale, "chordfs recover has run during the round. The next one copies everything"};
}

std::uint64_t epoch_of(const wire::Mirror::Point& point) {
  return std::max(point.epoch(), epoch_of_cut(point.snapshot().cut()));
}

/// The next round copies everything.
void forget_source_snapshot(wire::Mirror& mirror) {
  mirror.mutable_committed()->set_epoch(epoch_of(mirror.committed()));
  mirror.mutable_committed()->clear_snapshot();
  mirror.clear_next();
}

bool keeps_base(const wire::Mirror& mirror) {
  return std::ranges::count(mirror.kept(), mirror.base().id(), &wire::Snapshot::id) > 0;
}

void keep_base(wire::Mirror& mirror) {
  if (!keeps_base(mirror)) *mirror.add_kept() = mirror.base();
}
}  // namespace

// ---- One worker at a time ----

awaitable<Result<bool>> Worker::is_fenced(std::uint64_t session) {
  if (session == 0 || session == session_) co_return true;
  CO_TRY(const bool is_alive, co_await is_session_alive(client_, session));
  if (is_alive) co_return false;
  // A new leader does not know that a silent session is transient, and would keep it for a day.
  CO_TRY_VOID(co_await evict_session(client_, session));
  CO_TRY(const auto open, co_await open_sessions(client_));
  co_return !open.contains(session);
}

awaitable<Result<void>> Worker::acquire() {
  for (const auto until = runtime_.now() + options_.patience;; co_await runtime_.sleep(kPollEvery)) {
    CO_TRY(record_, co_await read_mirror(client_, dir_));
    if (record_.paused() && !options_.ignores_pause) co_return paused();
    const auto before = record_.worker();
    CO_TRY(const bool is_free, co_await is_fenced(before));
    if (is_free) {
      CO_TRY(record_, co_await change_mirror(client_, dir_, Command::sync, [&](wire::Mirror& mirror) -> Result<void> {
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
  CO_TRY(record_, co_await change_mirror(client_, dir_, Command::sync, [&](wire::Mirror& mirror) -> Result<void> {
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
  for (int poll = 1; !is_over; ++poll) {
    if (co_await over.wait_for(runtime_, kPollEvery)) break;
    auto now = co_await change_mirror(client_, dir_, Command::sync, [&](wire::Mirror& mirror) {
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

// ---- Trust in the base ----

awaitable<Result<void>> Worker::check_read_only(bool restores) {
  CO_TRY(const auto dir, co_await live_directory(client_, dir_));
  if (dir.ino() == 0 || dir.read_only()) co_return Result<void>();
  if (restores) co_return co_await set_read_only(site_, dir_, true);
  co_return Error{Errc::not_permitted,
                  "it is writable, so chordfs recover may have lost its promotion. If it is the primary, run chordfs "
                  "mirror rm --force; if not, chordfs mirror sync --full"};
}

void Worker::note_full_copy(std::string why) {
  spdlog::warn("{}: {}, so everything is copied again", printable(record_.path()), why);
  why_full_ = std::move(why);
}

/// Nothing is known of the directory, so it is kept as it is, and the full copy begins from there.
awaitable<Result<void>> Worker::check_own_base() {
  CO_TRY(const auto epoch, co_await recovery_epoch(client_));
  const bool is_stale = epoch_of_cut(record_.base().cut()) < epoch;
  if (!is_stale && record_.sound_epoch() >= epoch) co_return Result<void>();
  CO_TRY(const auto broken, co_await find_broken_names(client_, dir_));
  if (!is_stale && broken.empty())
    co_return co_await update([&](wire::Mirror& mirror) { mirror.set_sound_epoch(epoch); });
  REACHED("secondary is recovered");
  const bool is_commit = has_commit(record_) && !record_.dirty();
  auto present = record_.base();
  // An attempt that has failed to remove the broken names has kept the directory already.
  if (is_stale || !record_.is_recovered() || !keeps_base(record_)) {
    CO_TRY(present, co_await take_local_snapshot(name_stem(kRecovered, record_, runtime_.wall_now())));
  }
  const auto adopt = [&](wire::Mirror& mirror) {
    forget_source_snapshot(mirror);
    if (!is_commit) mirror.mutable_committed()->clear_at();
    *mirror.mutable_base() = present;
    mirror.clear_dirty();
    mirror.set_is_recovered(true);
  };
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    adopt(mirror);
    keep_base(mirror);
    if (broken.empty()) mirror.set_sound_epoch(epoch);
  }));
  if (!broken.empty()) {
    REACHED("secondary has broken names");
    CO_TRY_VOID(co_await remove_broken_names(client_, broken));
    CO_TRY(present, co_await take_local_snapshot(name_stem(kUnfinished, record_, runtime_.wall_now())));
    CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
      adopt(mirror);
      mirror.set_sound_epoch(epoch);
    }));
  }
  note_full_copy("this ring was recovered");
  co_return Result<void>();
}

awaitable<Result<void>> Worker::check_source_base(RingClient& source) {
  CO_TRY(const auto epoch, co_await recovery_epoch(source));
  CO_TRY(const bool has_base, co_await still_exists(source, record_.committed().snapshot()));
  CO_TRY(const bool has_next, co_await still_exists(source, record_.next().snapshot()));
  const bool was_recovered = has_commit(record_) && epoch_of(record_.committed()) < epoch;
  const bool has_gone_back = was_recovered || (record_.committed().has_snapshot() && !has_base);
  const bool drops_next = record_.has_next() && (!has_next || epoch_of(record_.next()) < epoch);
  if (!has_gone_back && !drops_next) co_return Result<void>();
  REACHED_IF(was_recovered, "primary is recovered");
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    mirror.clear_next();
    if (!has_gone_back) return;
    forget_source_snapshot(mirror);
    mirror.mutable_committed()->set_epoch(epoch);
    keep_base(mirror);
  }));
  if (has_gone_back)
    note_full_copy(was_recovered ? "the primary was recovered" : "the common snapshot is gone at the primary");
  co_return Result<void>();
}

// ---- Rounds ----

awaitable<Result<void>> Worker::sync(RingClient& source, SyncOptions options) {
  CO_TRY_VOID(co_await check_read_only(options.full));
  if (const auto checked = co_await check_source_base(source); !checked) co_return at_primary(record_, checked.error());
  CO_TRY_VOID(co_await check_own_base());
  if (options.restart || options.full)
    CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
      mirror.clear_next();
      if (options.full) forget_source_snapshot(mirror);
    }));
  // The primary trims a snapshot by what its inodes say of their places, so one with broken names is no base.
  if (!record_.has_next() && has_broken_source(record_)) CO_TRY_VOID(co_await update(forget_source_snapshot));
  // A shorter history may be what makes room for the round.
  if (record_.has_next()) CO_TRY_VOID(co_await prune_history());
  CO_TRY_VOID(record_.has_next() ? co_await finish_round(source) : co_await roll_back());
  const auto next = co_await take_source_snapshot(source);
  if (!next) co_return at_primary(record_, next.error());
  if (has_commit(record_) && epoch_of(*next) > epoch_of(record_.committed())) co_return recovered_meanwhile();
  const auto path = co_await known_path(source, record_.source().dir());
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    *mirror.mutable_next() = *next;
    mirror.set_dirty(true);
    if (path) mirror.mutable_source()->set_path(*path);
  }));
  co_return co_await finish_round(source);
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
         co_await take_named(source, dir, name_stem(kMirrored, record_, point.at(), point.at()), holder_of(record_)));
  // It may have become a secondary meanwhile.
  CO_TRY_VOID(co_await check());
  co_return point;
}

awaitable<Result<void>> Worker::finish_round(RingClient& source) {
  transfer_.set_rate(record_.rate());
  const auto point = record_.next();
  const bool is_full = !record_.committed().has_snapshot();
  const auto commit = [&](wire::Mirror& mirror, const Synced& synced) {
    *mirror.mutable_committed() = point;
    REACHED_IF(synced.has_broken_names, "primary has broken names");
    mirror.set_source_sound_epoch(synced.has_broken_names ? 0 : epoch_of(point));
    mirror.set_has_skipped(synced.has_skipped);
    if (!is_full) return;
    mirror.clear_is_recovered();
    mirror.mutable_verdict()->set_cut(mirror.base().cut());
    mirror.mutable_verdict()->clear_differences();
  };
  const bool must_walk = record_.has_skipped() || record_.source_sound_epoch() < epoch_of(point);
  const auto done = co_await sync_and_commit(
      {source, record_.committed().snapshot(), point.snapshot(), client_, site_.files, record_.base(), must_walk},
      name_stem(kMirrored, record_, point.at(), point.snapshot().at()), commit);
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
  CO_TRY(const auto epoch, co_await recovery_epoch(client_));
  // A rollback must not make such a base look trustworthy. And the record may have lost that it was promoted.
  const bool is_stale = epoch_of_cut(record_.base().cut()) < epoch;
  if (is_stale)
    CO_TRY_VOID(co_await update([](wire::Mirror& mirror) {
      forget_source_snapshot(mirror);
      mirror.set_is_recovered(true);
    }));
  // The directory is then as good as the snapshot, which may lack inodes.
  if (is_stale && !record_.dirty()) co_return Result<void>();
  const bool has_diverged = !record_.dirty() || is_stale;
  if (!record_.dirty()) {
    CO_TRY(const bool has_changed, co_await has_changed_since(client_, record_.base()));
    if (!has_changed) co_return Result<void>();
  }
  CO_TRY_VOID(co_await remove_uncommitted(0));
  CO_TRY(const auto present,
         co_await take_local_snapshot(name_stem(has_diverged ? kDiverged : kUnfinished, record_, runtime_.wall_now())));
  if (epoch_of_cut(present.cut()) != epoch) co_return recovered_meanwhile();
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
  const auto base = record_.base();
  // Nobody would remove a second snapshot with the name of a kept one.
  auto stem =
      base.name().starts_with(kRecovered) ? name_stem(kUnfinished, record_, runtime_.wall_now()) : stem_of(base);
  co_return co_await sync_and_commit(
      {client_, present, base, client_, site_.files, present, record_.sound_epoch() < epoch}, std::move(stem),
      [&](wire::Mirror& mirror, const Synced&) { mirror.set_superseded(base.id()); });
}

// ---- Snapshots ----

awaitable<Result<wire::Snapshot>> Worker::take_local_snapshot(std::string stem) {
  CO_TRY_VOID(co_await client_.confirm_session());
  co_return co_await take_named(client_, dir_, std::move(stem));
}

awaitable<Result<void>> Worker::sync_and_commit(SyncTask task, std::string stem, Commit commit) {
  CO_TRY(auto synced, co_await sync_tree(task, transfer_));
  // What was read before and after a recovery does not fit together.
  CO_TRY(const auto epoch, co_await recovery_epoch(task.source));
  if (epoch_of_cut(std::max(task.older.cut(), task.newer.cut())) < epoch) co_return recovered_meanwhile();
  CO_TRY(const auto taken, co_await take_local_snapshot(std::move(stem)));
  if (epoch_of_cut(taken.cut()) != epoch_of_cut(task.copy.cut())) co_return recovered_meanwhile();
  // Broken names would pass for foreign changes, and stop a forced promotion.
  if (record_.sound_epoch() < epoch_of_cut(taken.cut())) synced.names.reset();
  CO_TRY(const auto foreign, co_await find_foreign_change(client_, task.copy, taken, synced.names));
  const auto unchanged = foreign.empty() ? taken.id() : 0;
  CO_TRY_VOID(co_await remove_uncommitted(unchanged));
  CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) {
    mirror.clear_next();
    mirror.clear_dirty();
    if (!foreign.empty()) return;
    *mirror.mutable_base() = taken;
    commit(mirror, synced);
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
    if (!is_removable(record_, one) || one.cut() <= record_.base().cut() || one.id() == except) continue;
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
  for (const auto& one : expired_snapshots(record_, all)) {
    if (one.id() == verifier.local()) continue;
    if (const auto done = co_await remove_snapshot(client_, one); done.code() != Errc::not_permitted) CO_TRY_VOID(done);
  }
  const auto is_gone = [&](const wire::Snapshot& kept) {
    return std::ranges::count(all, kept.id(), &wire::Snapshot::id) == 0;
  };
  if (std::ranges::any_of(record_.kept(), is_gone))
    CO_TRY_VOID(co_await update([&](wire::Mirror& mirror) { erase_where(*mirror.mutable_kept(), is_gone); }));
  co_return Result<void>();
}

awaitable<Result<void>> Worker::release_source_snapshots(RingClient& source) {
  CO_TRY(const auto settings, co_await read_settings(source));
  // The holds must be older than any of a later worker, which this checks.
  CO_TRY(const auto verifier, co_await live_verifier());
  std::set keep{record_.committed().snapshot().id(), verifier.source()};
  co_return co_await release_holds(source, settings, record_, std::move(keep));
}

}  // namespace chordfs::mirror
