#include "tools/mirror/record.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/mirrors.h"

namespace chordfs::mirror {

namespace {
Result<void> check_secondary(const wire::Mirror* mirror) {
  if (mirror != nullptr && mirror->state() == wire::Mirror::SECONDARY) return {};
  return {Errc::not_found, "it is not a mirror of another ring: see chordfs mirror status"};
}
}  // namespace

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

awaitable<Result<wire::Mirror>> read_mirror(Client& client, Ino dir) {
  CO_TRY(const auto settings, co_await read_settings(client));
  CO_TRY_VOID(check_secondary(find_mirror(settings, dir)));
  co_return *find_mirror(settings, dir);
}

awaitable<Result<wire::Mirror>> change_mirror(RingClient& client, Ino dir, ChangeMirror change) {
  CO_TRY(const auto changed, co_await change_settings(client, [&](wire::RingSettings& settings) -> Result<void> {
           auto* mirror = mutable_mirror(settings, dir);
           TRY_VOID(check_secondary(mirror));
           return change(*mirror);
         }));
  CO_TRY_VOID(co_await client.sync(0));
  co_return *find_mirror(changed, dir);
}

wire::ChangeSnapshots::Holder holder_of(const wire::Mirror& mirror) {
  wire::ChangeSnapshots::Holder holder;
  holder.set_secret(mirror.secret());
  holder.set_late_after_seconds(static_cast<std::uint64_t>(lag_allowed(mirror).count()));
  return holder;
}

bool is_held_for(const wire::Mirror& mirror, const wire::Hold& hold) {
  return hold.owner() == 0 ? hold.snapshot().id() == mirror.failback()
                           : hold.owner() == owner_of_holds(mirror.secret());
}

std::string snapshot_name(Runtime& runtime, std::string_view kind, std::int64_t at) {
  return fmt::format("{}-{:%Y-%m-%dT%H.%M.%SZ}-{:06x}", kind,
                     fmt::gmtime(static_cast<std::time_t>(at / std::nano::den)), runtime.below(1U << 24));
}

bool is_mirrored_name(std::string_view name) {
  const auto kind = name.starts_with(kMirrored) ? kMirrored : kUnfinished;
  return name.starts_with(kind) &&
         std::ranges::equal(
             name.substr(kind.size()), std::string_view("-####-##-##T##.##.##Z-######"), [](char letter, char wanted) {
               return wanted == '#' ? std::isxdigit(static_cast<unsigned char>(letter)) != 0 : letter == wanted;
             });
}

awaitable<Result<bool>> still_exists(Client& client, wire::Snapshot snapshot) {
  CO_TRY(const auto found, co_await find_snapshot(client, snapshot.dir(), snapshot.name()));
  co_return found && found->id() == snapshot.id() && found->cut() == snapshot.cut();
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

awaitable<Result<bool>> lies_within(Client& client, Ino dir, Ino top) {
  for (int level = 0; dir != top && dir != 0 && dir != kRootIno && level < kLevelsMax; ++level) {
    CO_TRY(const auto attr, co_await live_directory(client, dir));
    dir = attr.parent();
  }
  co_return dir == top;
}

awaitable<Result<bool>> overlap(Client& client, Ino one, Ino other) {
  CO_TRY(const bool is_below, co_await lies_within(client, one, other));
  co_return is_below ? true : co_await lies_within(client, other, one);
}

awaitable<Result<void>> check_source(Client& client, const wire::RingSettings& settings, Ino dir) {
  CO_TRY(const auto attr, co_await live_directory(client, dir));
  if (attr.ino() == 0)
    co_return Error{Errc::not_found, "the directory was removed. The copy is kept: see chordfs mirror promote --force"};
  for (const auto& other : settings.mirrors()) {
    if (other.state() != wire::Mirror::SECONDARY) continue;
    CO_TRY(const bool is_nested, co_await overlap(client, dir, other.dir()));
    if (is_nested)
      co_return Error{Errc::invalid, fmt::format("mirrors cannot be nested, and {} is itself a mirror of {}",
                                                 printable(other.path()), printable(other.source().via()))};
  }
  co_return Result<void>();
}

Error at_primary(const wire::Mirror& mirror, const Error& error) {
  return {error.code, fmt::format("at the primary ({}): {}", printable(mirror.source().via()), error.context)};
}

}  // namespace chordfs::mirror
