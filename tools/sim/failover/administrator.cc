#include "tools/sim/failover/administrator.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/wire/mirrors.h"
#include "tools/mirror/verify.h"

namespace chordfs::failover {

namespace {
constexpr Duration kPatience = 40s;
}  // namespace

bool is_writable(State state) {
  return state == State::ordinary || state == State::primary;
}

swarm::Links links_of(const wire::Mirror& record) {
  return mirror::has_broken_source(record) ? swarm::Links::ignored : swarm::Links::compared;
}

awaitable<Result<void>> Administrator::dispatch(Side& side, mirror::Site& site, Call& call) {
  const auto dir = side.site.dir;
  const auto force = call.command == Command::demote_force || call.command == Command::promote_force
                         ? mirror::Force::yes
                         : call.rm_force;
  const bool is_last = call.command >= Command::promote;
  mirror::Worker worker(site, dir, {.patience = kPatience, .ignores_pause = is_last});
  const AtEnd note([&] { call.diverged = worker.diverged(); });
  switch (call.command) {
    case Command::add:
      co_return co_await site.primaries.connect({}, [&](RingClient& source) -> awaitable<Result<void>> {
        CO_TRY_VOID(co_await mirror::add(site, source, {dir, "/dir", other(side).site.dir, call.options}));
        co_return Result<void>();
      });
    case Command::set:
      CO_TRY_VOID(co_await mirror::change_mirror(site.client, dir, Command::set, [&](wire::Mirror& mirror) {
        call.options.apply_to(mirror);
        return Result<void>();
      }));
      co_return Result<void>();
    case Command::sync:
      co_return co_await worker.run([&] {
        return site.primaries.connect({}, [&](RingClient& source) { return worker.sync(source, call.sync); });
      });
    case Command::pause:
    case Command::resume:
      co_return co_await mirror::set_paused(site.client, dir, call.command == Command::pause);
    case Command::verify:
      CO_TRY_VOID(co_await mirror::read_mirror(site.client, dir, Command::verify));
      co_return co_await site.primaries.connect({}, [&](RingClient& source) -> awaitable<Result<void>> {
        mirror::Transfer transfer(site.client.runtime(), 0);
        CO_TRY_VOID(co_await mirror::verify(site.client, source, dir, transfer, [&](const auto& path, auto what) {
          spdlog::debug("verify: {}: {}", what, path);
          call.differences += what != mirror::kUnreadableAtPrimary;
        }));
        co_return Result<void>();
      });
    case Command::demote:
    case Command::demote_force: {
      CO_TRY(call.unflushed, co_await mirror::demote(site, dir, "/dir", force, [](const auto&) {}));
      co_return Result<void>();
    }
    case Command::promote:
    case Command::promote_force: {
      CO_TRY(call.ended, co_await mirror::promote(site, worker, dir, force));
      co_return Result<void>();
    }
    case Command::rm: {
      CO_TRY(call.ended, co_await mirror::remove(site, worker, dir, force));
      co_return Result<void>();
    }
    case Command::release:
      break;
  }
  CO_TRY(const auto settings, co_await read_settings(site.client));
  const auto held = std::ranges::find(settings.holds(), dir, [](const auto& hold) { return hold.snapshot().dir(); });
  std::string name = held != settings.holds().end() ? held->snapshot().name() : "none";
  co_return co_await mirror::release(site.client, dir, std::move(name));
}

awaitable<void> Administrator::execute(Side& side, Call& call) {
  call.result =
      co_await side.site.command([&](mirror::Site& site) { return dispatch(side, site, call); }, call.kill_after);
}

awaitable<Result<void>> Administrator::run_command(Side& side, Call& call) {
  const auto began = world().now();
  const auto dir = side.site.dir;
  CO_TRY(const auto before, co_await side.site.settings());
  const auto from = mirror::state_of(before, dir);
  const auto name = fmt::format("{} when {}", mirror::kCommandNames.at(std::to_underlying(call.command)),
                                mirror::kStateNames.at(std::to_underlying(from)));
  if (call.command == Command::add) {
    CO_TRY(side.site.key, co_await other(side).site.issue_key());
    call.options.every_seconds = every / 1s;
    if (!side.keep && !other(side).keep && !call.options.keep) call.options.keep = random_keep();
  }
  const auto key = side.site.key;
  // A promotion by force often cannot reach the former primary, and so cannot revoke its keys.
  if (call.command == Command::promote_force && from == State::secondary && rng_.chance(0.5)) side.site.key.reset();
  co_await execute(side, call);
  world().note(fmt::format("{}: {}: {}", side.site.name(), name, call.result ? "done" : call.result.error().text()));
  count(name);

  CO_TRY(const auto after, co_await side.site.settings());
  const auto to = mirror::state_of(after, dir);
  const auto wanted = mirror::transition(from, call.command);
  if (!wanted && (call.result || to != from)) ring().violation(fmt::format("M5: {} is not refused", name));
  if (wanted && call.result && to != *wanted && !(is_writable(to) && is_writable(*wanted)))
    ring().violation(fmt::format("M5: {} leads to {}", name, mirror::kStateNames.at(std::to_underlying(to))));
  if (call.command == Command::add && call.result && key) side.keys.push_back(key->key);
  if (call.command == Command::add && call.result) CO_TRY_VOID(co_await check_former_keys(side));
  if (call.command == Command::release) side.has_lost_snapshots = true;

  check_options(side, call, before, after);
  check_verdict(side, call, before, after);
  // An administrator who ends the mirror before its next round has decided about its state.
  if (call.command == Command::sync && call.result) side.history.confirm_pins();
  if (to != State::secondary) side.history.drop_unconfirmed_pins();
  for (auto& one : sides) CO_TRY_VOID(co_await check_history(one, began));
  CO_TRY_VOID(co_await check_commit(side, after));
  if (call.result) CO_TRY_VOID(co_await check_ending(side, call, before));
  if (to != State::secondary && to != State::promoting && !side.keys.empty())
    side.former_keys = std::exchange(side.keys, {});
  co_return Result<void>();
}

awaitable<Result<void>> Administrator::must(Side& side, Call call) {
  CO_TRY_VOID(co_await run_command(side, call));
  co_return call.result;
}

// ---- Checks ----

awaitable<Result<void>> Administrator::check_history(Side& side, Time began) {
  CO_TRY(const auto settings, co_await side.site.settings());
  std::vector<wire::Snapshot> snapshots;
  CO_TRY_VOID(co_await side.site.audit([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    CO_TRY(snapshots, co_await list_snapshots(client, side.site.dir));
    co_return Result<void>();
  }));
  std::string names;
  for (const auto& one : snapshots) names += fmt::format(" {}@{}", one.name(), one.at() / std::nano::den % 1000);
  spdlog::debug("{} has{}", side.site.name(), names);
  const auto wrong = side.history.look({settings, side.site.dir, snapshots, began, world().now(), side.keep.value_or(0),
                                        every, std::exchange(side.has_lost_snapshots, false)});
  if (!wrong.empty()) ring().violation(fmt::format("M1: at {}, {}", side.site.name(), wrong));
  co_return Result<void>();
}

void Administrator::check_options(Side& side, const Call& call, const wire::RingSettings& before,
                                  const wire::RingSettings& after) {
  const auto* record = find_mirror(after, side.site.dir);
  if (record == nullptr || record->state() != wire::Mirror::SECONDARY) return;
  const bool is_given =
      call.options.keep == record->keep() && (call.command == Command::add || call.command == Command::set);
  const bool is_new = mirror::state_of(before, side.site.dir) != State::secondary;
  if (!is_given && side.keep && record->keep() != *side.keep)
    ring().violation(fmt::format("M1: --keep has become {} instead of {}", record->keep(), *side.keep));
  if (!is_given && is_new && !side.keep && other(side).keep && recoveries() == 0 && record->keep() < *other(side).keep)
    ring().violation("M1: a new secondary keeps less than the former one");
  side.keep = record->keep();
}

void Administrator::check_verdict(Side& side, const Call& call, const wire::RingSettings& before,
                                  const wire::RingSettings& after) {
  const auto *was = find_mirror(before, side.site.dir), *record = find_mirror(after, side.site.dir);
  if (call.command == Command::sync && call.result) side.awaits_full_copy = false;
  side.differs = side.differs || (call.differences > 0 && side.awaits_full_copy);
  if (call.differences > 0 && !side.differs) ring().violation("M2: verify finds differences in a sound copy");
  if (side.differs && call.command == Command::promote && call.result &&
      call.ended.record.ending() == wire::Mirror::PROMOTED)
    ring().violation("M2: a copy that differs is promoted without force");
  if (was == nullptr || record == nullptr || record->state() != wire::Mirror::SECONDARY) side.differs = false;
  // The checks of the commit then show whether it was repaired.
  if (side.differs && record->verdict().differences() == 0) {
    side.differs = false;
    side.checked_base = 0;
  }
}

awaitable<Result<void>> Administrator::check_commit(Side& side, const wire::RingSettings& settings) {
  const auto* record = find_mirror(settings, side.site.dir);
  if (record == nullptr || record->state() != wire::Mirror::SECONDARY) {
    side.first_base.reset();
    co_return Result<void>();
  }
  if (!side.first_base) side.first_base = record->base().id();
  if (!record->committed().has_snapshot() || side.differs) co_return Result<void>();
  const auto before = std::exchange(side.checked_base, record->base().id());
  // A new secondary begins with an old snapshot, and a rollback makes a copy of one.
  const bool is_old = record->base().id() == side.first_base || record->superseded() == before;
  if (before == record->base().id() || (is_old && recoveries() > 0)) co_return Result<void>();
  const auto original = co_await other(side).site.image(record->committed().snapshot().name());
  if (original.code() == Errc::not_found) co_return Result<void>();
  CO_TRY_VOID(original);
  CO_TRY(const auto copy, co_await side.site.image(record->base().name()));
  if (const auto wrong = swarm::first_difference(*original, copy, links_of(*record)); !wrong.empty())
    ring().violation("M2: in a commit " + wrong);
  count("commits compared");
  co_return Result<void>();
}

/// The side has become a secondary, so the other one is none any more.
awaitable<Result<void>> Administrator::check_former_keys(Side& side) {
  for (const auto& key : std::exchange(other(side).former_keys, {})) {
    CO_TRY(const bool is_revoked, co_await side.site.is_revoked(key));
    if (!is_revoked) ring().violation("M4: a failback leaves a key of the former secondary valid");
  }
  co_return Result<void>();
}

awaitable<Result<void>> Administrator::check_ending(Side& side, const Call& call, const wire::RingSettings& before) {
  auto& former = other(side);
  if (call.ended.record.has_source() && side.site.key)
    ring().violation("M4: the machine keeps its key to the former primary");
  if (call.ended.record.has_source() && call.ended.keys)
    for (const auto& key : side.keys) {
      CO_TRY(const bool is_revoked, co_await former.site.is_revoked(key));
      if (!is_revoked) ring().violation("M4: a key of a mirror that has ended is still valid");
      count("keys retired");
    }
  if (call.command != Command::promote || mirror::state_of(before, side.site.dir) != State::secondary ||
      !call.ended.record.unflushed().empty())
    co_return Result<void>();
  // Whatever programs were told is written reaches the demoted directory now at the latest.
  world().network().limit_uplink(former.site.user().host(), 0);
  std::ignore = co_await former.site.user().call([](FileSystem& files, CallNumber) { return files.sync_all(); });
  CO_TRY(const auto original, co_await former.site.image());
  CO_TRY(const auto copy, co_await side.site.image());
  if (const auto wrong = swarm::first_difference(original, copy, links_of(call.ended.record)); !wrong.empty())
    ring().violation("M3: the state is not final: " + wrong);
  count("final states compared");
  co_return Result<void>();
}

}  // namespace chordfs::failover
