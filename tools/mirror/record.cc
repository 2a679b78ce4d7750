#include "tools/mirror/record.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/wire/epochs.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"

namespace chordfs::mirror {

awaitable<Result<wire::Attr>> live_directory(Client& client, Ino dir) {
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  query.mutable_get_inode()->set_parent_only(true);
  const auto answer = co_await client.query(client.arc_of_ino(dir), std::move(query));
  if (answer.code() != Errc::bad_handle && answer.code() != Errc::not_found) CO_TRY_VOID(answer);
  co_return answer && answer->inode().attr().nlink() > 0 ? answer->inode().attr() : wire::Attr();
}

wire::Mirror* mutable_mirror(wire::RingSettings& settings, Ino dir) {
  for (auto& mirror : *settings.mutable_mirrors())
    if (mirror.dir() == dir) return &mirror;
  return nullptr;
}

awaitable<Result<wire::Mirror>> read_mirror(Client& client, Ino dir, Command command) {
  CO_TRY(const auto settings, co_await read_settings(client));
  CO_TRY_VOID(check_allowed(settings, dir, command));
  co_return *find_mirror(settings, dir);
}

awaitable<Result<wire::Mirror>> change_mirror(RingClient& client, Ino dir, Command command, ChangeMirror change) {
  CO_TRY(const auto changed, co_await change_settings(client, [&](wire::RingSettings& settings) -> Result<void> {
           TRY_VOID(check_allowed(settings, dir, command));
           return change(*mutable_mirror(settings, dir));
         }));
  CO_TRY_VOID(co_await client.sync(0));
  co_return *find_mirror(changed, dir);
}

awaitable<Result<void>> edit_settings(RingClient& client, std::function<Result<void>(wire::RingSettings&)> change) {
  CO_TRY_VOID(co_await change_settings(client, std::move(change)));
  co_return co_await client.sync(0);
}

Error changed_meanwhile() {
  return {Errc::busy, "another command has changed its role meanwhile: see chordfs mirror status"};
}

const wire::Mirror* find_former(const wire::RingSettings& settings, Ino dir) {
  const auto found = std::ranges::find(settings.former_mirrors(), dir, &wire::Mirror::dir);
  return found != settings.former_mirrors().end() ? &*found : nullptr;
}

void remember_former(wire::RingSettings& settings, wire::Mirror mirror) {
  auto& all = *settings.mutable_former_mirrors();
  erase_where(all, [&](const wire::Mirror& one) { return one.dir() == mirror.dir(); });
  if (all.size() >= kMirrorsMax) all.erase(all.begin());
  mirror.clear_error();
  *all.Add() = std::move(mirror);
}

bool has_broken_source(const wire::Mirror& mirror) {
  return mirror.source_sound_epoch() < epoch_of_cut(mirror.committed().snapshot().cut());
}

bool is_same_source(const wire::Mirror::Source& a, const wire::Mirror::Source& b) {
  return a.ring() == b.ring() && a.dir() == b.dir();
}

wire::ChangeSnapshots::Holder holder_of(const wire::Mirror& mirror) {
  wire::ChangeSnapshots::Holder holder;
  holder.set_secret(mirror.secret());
  holder.set_former_owner(mirror.failback_owner());
  holder.set_late_after_seconds(static_cast<std::uint64_t>(lag_allowed(mirror).count()));
  return holder;
}

bool is_held_for(const wire::Mirror& mirror, const wire::Hold& hold) {
  return hold.owner() == 0 ? hold.snapshot().id() == mirror.failback()
                           : hold.owner() == owner_of_holds(mirror.secret());
}

awaitable<Result<void>> release_holds(RingClient& source, const wire::RingSettings& settings,
                                      const wire::Mirror& mirror, std::set<std::uint64_t> keep) {
  for (const auto& hold : settings.holds())
    if (is_held_for(mirror, hold) && !keep.contains(hold.snapshot().id()))
      CO_TRY_VOID(co_await remove_snapshot(source, hold.snapshot(), holder_of(mirror)));
  co_return Result<void>();
}

awaitable<Result<wire::Snapshot>> take_named(RingClient& client, Ino dir, std::string stem, SnapshotHolder holder) {
  constexpr int kNamesTried = 8;
  for (int tried = 1;; ++tried) {
    auto taken = co_await take_snapshot(client, dir, complete_name(stem, client.runtime().random()), holder);
    if (taken.code() != Errc::exists || tried == kNamesTried) co_return taken;
  }
}

awaitable<Result<bool>> still_exists(Client& client, wire::Snapshot snapshot) {
  CO_TRY(const auto found, co_await find_snapshot(client, snapshot.dir(), snapshot.name()));
  co_return found && found->id() == snapshot.id() && found->cut() == snapshot.cut();
}

awaitable<Result<bool>> is_usable_base(Client& client, wire::Snapshot snapshot) {
  CO_TRY(const auto epoch, co_await recovery_epoch(client));
  if (epoch_of_cut(snapshot.cut()) < epoch) co_return false;
  co_return co_await still_exists(client, std::move(snapshot));
}

awaitable<Result<void>> set_read_only(Site& site, Ino dir, bool is_read_only) {
  wire::SetQuota limit;
  limit.set_dir(dir);
  limit.set_read_only(is_read_only);
  CO_TRY_VOID(co_await site.files.set_limit(std::move(limit)));
  co_return co_await site.files.sync_directory(dir);
}

awaitable<Result<bool>> is_session_alive(Client& client, std::uint64_t session) {
  if (session == 0) co_return false;
  wire::Query query;
  query.mutable_session_state()->set_session(session);
  CO_TRY(const auto state, co_await client.query(client.arc_of_ino(session), std::move(query)));
  co_return state.session_open() && !state.session_silent();
}

awaitable<Result<void>> evict_session(RingClient& client, std::uint64_t session) {
  wire::Operation operation;
  operation.mutable_close_session()->set_session(session);
  CO_TRY_VOID(co_await client.operate(client.arc_of_ino(session), std::move(operation)));
  co_return Result<void>();
}

namespace {
awaitable<Result<bool>> lies_within(Client& client, Ino dir, Ino top) {
  for (int level = 0; dir != top && dir != 0 && dir != kRootIno && level < kLevelsMax; ++level) {
    CO_TRY(const auto attr, co_await live_directory(client, dir));
    dir = attr.parent();
  }
  co_return dir == top;
}

/// Returns true if one directory is the other, or lies below it.
awaitable<Result<bool>> overlap(Client& client, Ino one, Ino other) {
  CO_TRY(const bool is_below, co_await lies_within(client, one, other));
  if (is_below) co_return true;
  co_return co_await lies_within(client, other, one);
}
}  // namespace

awaitable<Result<void>> check_not_nested(Client& client, const wire::RingSettings& settings, Ino dir, bool is_parent) {
  std::set<Ino> others;
  for (const auto& mirror : settings.mirrors()) others.insert(mirror.dir());
  for (const auto& hold : settings.holds()) others.insert(hold.snapshot().dir());
  if (!is_parent) others.erase(dir);
  for (const auto other : others) {
    CO_TRY(const bool is_nested, co_await (is_parent ? lies_within : overlap)(client, dir, other));
    if (!is_nested) continue;
    const auto path = co_await known_path(client, other);
    co_return Error{Errc::invalid,
                    fmt::format("mirrors cannot be nested, and {} is part of one: choose a directory outside of it",
                                printable(path.value_or("another directory")))};
  }
  co_return Result<void>();
}

awaitable<Result<void>> check_source(Client& client, const wire::RingSettings& settings, Ino dir) {
  CO_TRY(const auto attr, co_await live_directory(client, dir));
  if (attr.ino() == 0)
    co_return Error{Errc::not_found, "the directory was removed. The copy is kept: see chordfs mirror promote --force"};
  for (const auto& other : settings.mirrors()) {
    if (other.state() != wire::Mirror::SECONDARY) continue;
    CO_TRY(const bool is_nested, co_await overlap(client, dir, other.dir()));
    if (is_nested)
      co_return Error{Errc::invalid,
                      fmt::format("mirrors cannot be nested, and {} is itself a mirror of {}: mirror that instead",
                                  printable(other.path()), printable(other.source().via()))};
  }
  co_return Result<void>();
}

Error at_primary(const wire::Mirror& mirror, const Error& error) {
  return {error.code, fmt::format("at the primary ({}): {}", printable(mirror.source().via()), error.context)};
}

std::string names_text(const std::vector<std::string>& names) {
  constexpr std::size_t kShownMax = 10;
  const auto shown = names | std::views::take(kShownMax) |
                     std::views::transform([](const std::string& name) { return printable(name); });
  return fmt::format("{}{}", fmt::join(shown, ", "),
                     names.size() > kShownMax ? fmt::format(" and {} more", names.size() - kShownMax) : "");
}

}  // namespace chordfs::mirror
