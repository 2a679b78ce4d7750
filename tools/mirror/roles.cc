#include "tools/mirror/roles.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "fuse/fs/core/ancestors.h"
#include "proto/base/text/printable.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/mirror/keys.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kNamedMountsMax = 20;
using Names = google::protobuf::RepeatedPtrField<std::string>;

Error not_drained(const Undrained& mounts) {
  const auto list = [](const std::vector<std::string>& names, std::string_view what) {
    return names.empty() ? "" : fmt::format("{}: {}. ", what, names_text(names));
  };
  return {Errc::busy,
          fmt::format("it is read-only, but mounts may still have changes for it. {}{}Run the command again "
                      "when they are done, or go on without their changes by --force",
                      list(mounts.silent, "Not answering"), list(mounts.busy, "Still writing back"))};
}

/// Returns the primary's record.
awaitable<Result<wire::Mirror>> check_demoted(RingClient& source, const wire::Mirror& mirror) {
  const auto settings = co_await read_settings(source);
  if (!settings) co_return at_primary(mirror, settings.error());
  CO_TRY(const auto dir, co_await live_directory(source, mirror.source().dir()));
  if (state_of(*settings, mirror.source().dir()) == State::demoted && dir.read_only())
    co_return *find_mirror(*settings, mirror.source().dir());
  co_return Error{Errc::not_permitted,
                  fmt::format("the primary is not demoted: run chordfs mirror demote for {} there first",
                              printable(mirror.source().path()))};
}

Result<void> check_verdict(const wire::Mirror& mirror) {
  if (mirror.verdict().differences() == 0) return {};
  return {Errc::corrupt, "chordfs mirror verify has found differences: repair them with chordfs mirror sync --full"};
}

/// Afterwards no round begins any more.
awaitable<Result<void>> end_secondary(Site& site, Ino dir, Command command, const Names& unflushed) {
  CO_TRY(const auto quotas, co_await list_quotas(site.client));
  co_return co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr || mirror->worker() != site.client.last_session())
      return {Errc::session_closed, "another process has taken over the mirror: see chordfs mirror status"};
    if (mirror->state() == wire::Mirror::PROMOTING) return {};
    if (command == Command::promote) TRY_VOID(check_verdict(*mirror));
    if (command == Command::promote && mirror->has_skipped())
      return {Errc::not_permitted,
              "an entry named .snapshots is not copied, because its directory has snapshots here: remove these (see "
              "chordfs snapshot ls), and run the command again. The mirror is paused until then"};
    // The failback would take the two snapshots for equal.
    if (command != Command::rm && mirror->committed().has_snapshot() && check_verdict(*mirror) &&
        !has_broken_source(*mirror) && find_hold(settings, mirror->base().id()) == nullptr) {
      auto& hold = *settings.add_holds();
      *hold.mutable_snapshot() = mirror->base();
      *hold.mutable_former() = mirror->committed();
      hold.set_former_owner(owner_of_holds(mirror->secret()));
    }
    mirror->set_state(wire::Mirror::PROMOTING);
    mirror->set_ending(command == Command::rm        ? wire::Mirror::REMOVED
                       : command == Command::promote ? wire::Mirror::PROMOTED
                                                     : wire::Mirror::PROMOTED_BY_FORCE);
    *mirror->mutable_unflushed() = unflushed;
    mirror->set_owner_digest(digest_of_owner(owner_of_holds(mirror->secret())));
    remember_former(settings, *mirror);
    if (!quotas.empty()) settings.set_quotas(true);
    return {};
  });
}

/// The source may be lost, so its errors do not stop the command.
awaitable<void> leave_source(Site& site, const wire::RingSettings& settings, Command command, Ended& ended) {
  const auto& record = ended.record;
  // A machine has one key for each source directory.
  const bool shares_key = std::ranges::any_of(settings.mirrors(), [&](const wire::Mirror& other) {
    return other.state() == wire::Mirror::SECONDARY && is_same_source(other.source(), record.source());
  });
  const Error key_in_use{Errc::busy, "another mirror of the same source needs the key"};
  bool are_released = command != Command::rm && record.ending() != wire::Mirror::REMOVED;
  ended.keys = co_await site.primaries.connect(record, [&](RingClient& source) -> awaitable<Result<void>> {
    if (!are_released) {
      CO_TRY(const auto source_settings, co_await read_settings(source));
      CO_TRY_VOID(co_await release_holds(source, source_settings, record));
    }
    are_released = true;
    if (shares_key) co_return key_in_use;
    co_return co_await retire_keys(source, record);
  });
  if (!are_released) ended.holds = ended.keys;
  if (!shares_key) site.primaries.delete_key(record);
}

/// Leads from `demoting`, `demoted` or `promoting` to a writable directory.
awaitable<Result<Ended>> make_writable(Site& site, Ino dir, Command command) {
  Ended ended;
  // A secondary must not take the directory for demoted from here on.
  CO_TRY_VOID(co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr || mirror->state() == wire::Mirror::SECONDARY) return changed_meanwhile();
    TRY_VOID(check_allowed(settings, dir, command));
    mirror->set_state(wire::Mirror::PROMOTING);
    ended.record = *mirror;
    return {};
  }));
  if (const auto done = co_await set_read_only(site, dir, false);
      done.code() != Errc::bad_handle && done.code() != Errc::not_found)
    CO_TRY_VOID(done);
  const auto writable_at = site.client.runtime().now() + fs::kAncestorsKnownFor;
  CO_TRY(const auto settings, co_await read_settings(site.client));
  if (ended.record.has_source()) co_await leave_source(site, settings, command, ended);
  CO_TRY_VOID(co_await edit_settings(site.client, [dir](wire::RingSettings& now) -> Result<void> {
    if (find_mirror(now, dir) != nullptr && state_of(now, dir) != State::promoting) return changed_meanwhile();
    erase_where(*now.mutable_mirrors(), [dir](const auto& one) { return one.dir() == dir; });
    return {};
  }));
  co_await site.client.runtime().sleep(std::max<Duration>(writable_at - site.client.runtime().now(), {}));
  co_return ended;
}

/// Makes the service give way, and runs the work as the secondary's last worker.
awaitable<Result<void>> run_last(Site& site, Worker& worker, Ino dir, Command command,
                                 std::function<awaitable<Result<void>>()> work, const Names& unflushed = {}) {
  CO_TRY_VOID(co_await set_paused(site.client, dir, true));
  co_return co_await worker.run([&]() -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await work());
    co_return co_await end_secondary(site, dir, command, unflushed);
  });
}

awaitable<Result<void>> take_over(Site& site, Worker& worker, const wire::Mirror& mirror) {
  CO_TRY_VOID(check_verdict(mirror));
  co_return co_await site.primaries.connect(mirror, [&](RingClient& source) -> awaitable<Result<void>> {
    CO_TRY(const auto before, co_await check_demoted(source, mirror));
    const auto fetch_final_state = [&]() -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await worker.sync(source));
      CO_TRY(const auto after, co_await check_demoted(source, mirror));
      if (after.demotion() == before.demotion()) co_return Result<void>();
      co_return Error{Errc::busy, "the primary was writable in between: run the command again"};
    };
    co_return co_await run_last(site, worker, mirror.dir(), Command::promote, fetch_final_state, before.unflushed());
  });
}
}  // namespace

awaitable<Result<void>> begin_demotion(Site& site, Ino dir, std::string path, Command command) {
  CO_TRY(const auto attr, co_await live_directory(site.client, dir));
  const auto demotion = site.client.runtime().random();
  CO_TRY_VOID(co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    const auto state = state_of(settings, dir);
    TRY_VOID(check_allowed(settings, dir, command));
    if (state == State::secondary) return changed_meanwhile();
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr) mirror = settings.add_mirrors();
    // A demotion by version 0.4 has no number, and has drained no mount.
    const bool needs_drain = mirror->demotion() == 0 && command != Command::add;
    // `chordfs recover` may have made the directory writable behind the record's back.
    if (state != State::demoted || !attr.read_only() || needs_drain) {
      mirror->Clear();
      mirror->set_demotion(demotion);
    }
    mirror->set_dir(dir);
    mirror->set_path(path);
    return {};
  }));
  co_return co_await set_read_only(site, dir, true);
}

awaitable<Result<std::vector<std::string>>> demote(Site& site, Ino dir, std::string path, Force force,
                                                   std::function<void(const Undrained&)> on_waiting) {
  CO_TRY(const auto before, co_await read_settings(site.client));
  if (state_of(before, dir) == State::ordinary) CO_TRY_VOID(co_await check_not_nested(site.client, before, dir));
  CO_TRY_VOID(co_await begin_demotion(site, dir, std::move(path),
                                      force == Force::yes ? Command::demote_force : Command::demote));
  CO_TRY(const auto begun, co_await read_settings(site.client));
  CO_TRY(const auto attr, co_await live_directory(site.client, dir));
  if (find_mirror(begun, dir) == nullptr || (attr.ino() != 0 && !attr.read_only())) co_return changed_meanwhile();
  CO_TRY(auto mounts, co_await drain_mounts(site.client, std::move(on_waiting)));
  auto unflushed = mounts.silent;
  unflushed.insert(unflushed.end(), mounts.busy.begin(), mounts.busy.end());
  if (!unflushed.empty() && force == Force::no) co_return not_drained(mounts);
  // These can never confirm, so they do not stop the command. But the promotion must not call the state final.
  for (const auto& name : mounts.old) unflushed.push_back(name + " (only mapped pages)");
  CO_TRY_VOID(co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr || mirror->state() > wire::Mirror::DEMOTED ||
        mirror->demotion() != find_mirror(begun, dir)->demotion())
      return changed_meanwhile();
    mirror->set_state(wire::Mirror::DEMOTED);
    mirror->clear_unflushed();
    for (const auto& name : unflushed | std::views::take(kNamedMountsMax)) mirror->add_unflushed(name);
    return {};
  }));
  co_return unflushed;
}

awaitable<Result<Ended>> promote(Site& site, Worker& worker, Ino dir, Force force) {
  const auto command = force == Force::yes ? Command::promote_force : Command::promote;
  CO_TRY(const auto settings, co_await read_settings(site.client));
  CO_TRY_VOID(check_allowed(settings, dir, command));
  const auto& mirror = *find_mirror(settings, dir);
  const bool is_secondary = mirror.state() == wire::Mirror::SECONDARY;
  if (is_secondary && force == Force::no) CO_TRY_VOID(co_await take_over(site, worker, mirror));
  if (is_secondary && force == Force::yes) {
    if (!has_commit(mirror) && mirror.is_recovered())
      co_return Error{
          Errc::not_permitted,
          "this ring was recovered during a round. chordfs mirror rm makes the directory writable as it is, "
          "and chordfs snapshot restore then brings back an earlier commit"};
    if (!has_commit(mirror))
      co_return Error{Errc::not_permitted, "its first copy is not complete. chordfs mirror rm keeps what has arrived"};
    CO_TRY_VOID(co_await run_last(site, worker, dir, command, [&] { return worker.roll_back(); }));
  }
  co_return co_await make_writable(site, dir, command);
}

awaitable<Result<Ended>> remove(Site& site, Worker& worker, Ino dir, Force force) {
  CO_TRY(const auto settings, co_await read_settings(site.client));
  CO_TRY_VOID(check_allowed(settings, dir, Command::rm));
  if (state_of(settings, dir) == State::secondary)
    CO_TRY_VOID(co_await run_last(site, worker, dir, Command::rm, [&]() -> awaitable<Result<void>> {
      // An incomplete first copy may be all that is left of the primary.
      if (force == Force::no && has_commit(worker.record())) co_return co_await worker.roll_back();
      co_return Result<void>();
    }));
  CO_TRY(auto ended, co_await make_writable(site, dir, Command::rm));
  if (const auto& record = ended.record; !has_commit(record) && is_removable(record, record.base()))
    CO_TRY_VOID(co_await remove_snapshot(site.client, record.base()));
  co_return ended;
}

awaitable<Result<void>> release(RingClient& client, Ino dir, std::string name) {
  CO_TRY(const auto settings, co_await read_settings(client));
  CO_TRY_VOID(check_allowed(settings, dir, Command::release));
  for (const auto& hold : settings.holds()) {
    if (hold.snapshot().dir() != dir || hold.snapshot().name() != name) continue;
    CO_TRY_VOID(co_await remove_snapshot(client, hold.snapshot(), wire::ChangeSnapshots::Holder()));
    CO_TRY_VOID(co_await remove_snapshot(client, hold.snapshot()));
    co_return co_await wait_until_unmarked(client, dir);
  }
  co_return Error{Errc::not_found, fmt::format("it holds no snapshot {}: see chordfs mirror status", printable(name))};
}

awaitable<Result<void>> set_paused(RingClient& client, Ino dir, bool is_paused) {
  CO_TRY_VOID(co_await change_mirror(client, dir, is_paused ? Command::pause : Command::resume,
                                     [is_paused](wire::Mirror& mirror) {
                                       mirror.set_paused(is_paused);
                                       return Result<void>();
                                     }));
  co_return Result<void>();
}

}  // namespace chordfs::mirror
