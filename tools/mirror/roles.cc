#include "tools/mirror/roles.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "fuse/fs/core/ancestors.h"
#include "proto/base/text/printable.h"
#include "proto/id/random_uuid.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/ring_time.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"

namespace chordfs::mirror {

namespace {
constexpr Duration kNodesLookEvery = 200ms, kNodesHearWithin = 30s;
/// An idle mount hears of the ring's first mirror when it renews its session.
constexpr Duration kMountsHearWithin = kSessionRenewEvery + fs::kAncestorsKnownFor;

Error not_empty() {
  return {Errc::not_empty,
          "it is not empty: choose a new directory. To fail back to a former primary, run chordfs mirror demote first"};
}

awaitable<Result<void>> edit_settings(RingClient& client, std::function<Result<void>(wire::RingSettings&)> change) {
  CO_TRY_VOID(co_await change_settings(client, std::move(change)));
  co_return co_await client.sync(0);
}

awaitable<Result<void>> set_read_only(Site& site, Ino dir, bool is_read_only) {
  wire::SetQuota limit;
  limit.set_dir(dir);
  limit.set_read_only(is_read_only);
  CO_TRY_VOID(co_await site.files.set_limit(std::move(limit)));
  co_return co_await site.files.sync_directory(dir);
}

awaitable<Result<void>> begin_demotion(Site& site, Ino dir, std::string path) {
  CO_TRY_VOID(co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr) mirror = settings.add_mirrors();
    if (mirror->state() == wire::Mirror::SECONDARY)
      return {Errc::exists, "it is a secondary, and so read-only already"};
    if (mirror->state() == wire::Mirror::PROMOTING) mirror->set_state(wire::Mirror::DEMOTING);
    mirror->set_dir(dir);
    mirror->set_path(path);
    return {};
  }));
  co_return co_await set_read_only(site, dir, true);
}

awaitable<Result<bool>> is_empty(Client& client, Ino dir, std::uint64_t cut) {
  TreeView view(client, dir, cut);
  for (std::optional<std::uint64_t> after = 0; after;) {
    CO_TRY(const auto page, co_await view.list_after(dir, *after, 1));
    if (!page.entries.empty()) co_return false;
    after = page.next;
  }
  co_return true;
}

/// Returns the hold that the source has kept since it was promoted in place of this directory.
awaitable<Result<std::optional<wire::Hold>>> find_failback(Client& client, const wire::RingSettings& of_source,
                                                           const wire::Mirror& wanted) {
  for (const auto& hold : of_source.holds()) {
    if (hold.snapshot().dir() != wanted.source().dir() || hold.former().snapshot().dir() != wanted.dir()) continue;
    CO_TRY(const bool is_common, co_await still_exists(client, hold.former().snapshot()));
    if (is_common) co_return std::optional(hold);
  }
  co_return std::optional<wire::Hold>();
}

awaitable<Result<wire::Mirror>> reconfigure(RingClient& client, const wire::Mirror& wanted) {
  return change_mirror(client, wanted.dir(), [&](wire::Mirror& mirror) -> Result<void> {
    if (mirror.source().ring() != wanted.source().ring() || mirror.source().dir() != wanted.source().dir())
      return {Errc::exists, fmt::format("it mirrors {} of {} already: choose a new directory",
                                        printable(mirror.source().path()), printable(mirror.source().via()))};
    *mirror.mutable_source() = wanted.source();
    mirror.set_every_seconds(wanted.every_seconds());
    mirror.set_keep(wanted.keep());
    mirror.set_rate(wanted.rate());
    return {};
  });
}

/// Afterwards no round begins any more.
awaitable<Result<void>> end_secondary(Site& site, Ino dir, bool keeps_base) {
  CO_TRY(const auto quotas, co_await list_quotas(site.client));
  co_return co_await edit_settings(site.client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr || mirror->worker() != site.client.last_session())
      return {Errc::session_closed, "another process has taken over the mirror: see chordfs mirror status"};
    if (keeps_base && mirror->committed().has_snapshot() && find_hold(settings, mirror->base().id()) == nullptr) {
      auto& hold = *settings.add_holds();
      *hold.mutable_snapshot() = mirror->base();
      *hold.mutable_former() = mirror->committed();
      hold.set_former_owner(owner_of_holds(mirror->secret()));
    }
    mirror->set_state(wire::Mirror::PROMOTING);
    if (!quotas.empty()) settings.set_quotas(true);
    return {};
  });
}

awaitable<Result<void>> check_demoted(RingClient& source, const wire::Mirror& mirror) {
  const auto settings = co_await read_settings(source);
  if (!settings) co_return at_primary(mirror, settings.error());
  CO_TRY(const auto dir, co_await live_directory(source, mirror.source().dir()));
  if (const auto* other = find_mirror(*settings, mirror.source().dir());
      other != nullptr && other->state() == wire::Mirror::DEMOTED && dir.read_only())
    co_return Result<void>();
  co_return Error{Errc::not_permitted,
                  fmt::format("the primary is not demoted: run chordfs mirror demote for {} there first",
                              printable(mirror.source().path()))};
}
}  // namespace

awaitable<Result<void>> check_target(Site& site, Ino dir, bool is_parent) {
  CO_TRY_VOID(co_await require_feature(site.client, feature::kMirrors));
  CO_TRY(const auto settings, co_await read_settings(site.client));
  std::set<Ino> others;
  for (const auto& mirror : settings.mirrors()) others.insert(mirror.dir());
  for (const auto& hold : settings.holds()) others.insert(hold.snapshot().dir());
  if (!is_parent) others.erase(dir);
  for (const auto other : others) {
    CO_TRY(const bool is_nested, co_await (is_parent ? lies_within : overlap)(site.client, dir, other));
    if (is_nested)
      co_return Error{Errc::invalid,
                      fmt::format("mirrors cannot be nested, and {} is part of one: choose a directory outside of it",
                                  printable((co_await known_path(site.client, other)).value_or("another directory")))};
  }
  if (is_parent || find_mirror(settings, dir) != nullptr) co_return Result<void>();
  CO_TRY(const bool is_unused, co_await is_empty(site.client, dir, 0));
  co_return is_unused ? Result<void>() : not_empty();
}

awaitable<Result<wire::Mirror>> add(Site& site, RingClient& source, wire::Mirror wanted) {
  auto& client = site.client;
  auto& runtime = client.runtime();
  const auto dir = wanted.dir();
  CO_TRY_VOID(co_await check_target(site, dir));
  const auto of_source = co_await read_settings(source);
  const auto usable = of_source ? co_await check_source(source, *of_source, wanted.source().dir()) : of_source.error();
  if (!usable) co_return at_primary(wanted, usable.error());
  wanted.mutable_source()->set_ring(source.ring().bytes());
  wanted.mutable_source()->set_path((co_await known_path(source, wanted.source().dir())).value_or(wanted.path()));
  if (auto changed = co_await reconfigure(client, wanted); changed.code() != Errc::not_found) co_return changed;

  CO_TRY(const auto now, co_await ring_time(client));
  CO_TRY(const auto failback, co_await find_failback(client, *of_source, wanted));
  CO_TRY_VOID(co_await begin_demotion(site, dir, wanted.path()));
  if (failback) {
    *wanted.mutable_base() = failback->former().snapshot();
    *wanted.mutable_committed()->mutable_snapshot() = failback->snapshot();
    wanted.mutable_committed()->set_at(failback->former().at());
    wanted.set_failback(failback->snapshot().id());
  } else {
    CO_TRY(*wanted.mutable_base(), co_await take_snapshot(client, dir, snapshot_name(runtime, kMirrored, 0)));
    CO_TRY(const bool is_unused, co_await is_empty(client, dir, wanted.base().cut()));
    if (!is_unused) {
      CO_TRY_VOID(co_await remove_snapshot(client, wanted.base()));
      co_return Error{Errc::not_empty,
                      "it is not empty, and has no snapshot in common with the source: choose a new directory. "
                      "This one is read-only until chordfs mirror promote --force"};
    }
  }
  wanted.set_state(wire::Mirror::SECONDARY);
  wanted.set_secret(random_uuid(runtime).bytes());
  wanted.set_added(now.latest);
  CO_TRY_VOID(co_await edit_settings(client, [&](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror != nullptr && mirror->secret() == wanted.secret()) return {};
    if (mirror == nullptr || mirror->state() > wire::Mirror::DEMOTED)
      return {Errc::busy, "another command has changed its role meanwhile: see chordfs mirror status"};
    *mirror = wanted;
    erase_where(*settings.mutable_holds(), [&](const wire::Hold& hold) {
      return hold.snapshot().dir() == dir &&
             (hold.owner() == 0 || (failback && hold.owner() == failback->former_owner()));
    });
    return {};
  }));
  co_return wanted;
}

awaitable<Result<void>> demote(Site& site, Ino dir, std::string path) {
  auto& client = site.client;
  auto& runtime = client.runtime();
  CO_TRY(const auto before, co_await read_settings(client));
  if (find_mirror(before, dir) == nullptr &&
      std::ranges::none_of(before.holds(), [dir](const auto& hold) { return hold.snapshot().dir() == dir; }))
    co_return Error{Errc::not_found, "no other ring mirrors this directory: see chordfs mirror status"};
  CO_TRY_VOID(co_await begin_demotion(site, dir, std::move(path)));
  CO_TRY(const auto settings, co_await read_settings(client));
  for (const auto until = runtime.now() + kNodesHearWithin;; co_await runtime.sleep(kNodesLookEvery)) {
    CO_TRY(const auto nodes, co_await client.walk(false));
    if (std::ranges::all_of(nodes, [&](const auto& node) { return node.settings() >= settings.number(); })) break;
    if (runtime.now() >= until)
      co_return Error{Errc::busy, "some nodes have not heard of the demotion: run the command again"};
  }
  co_await runtime.sleep(kMountsHearWithin);
  co_return co_await edit_settings(client, [dir](wire::RingSettings& now) -> Result<void> {
    auto* mirror = mutable_mirror(now, dir);
    if (mirror == nullptr || mirror->state() > wire::Mirror::DEMOTED)
      return {Errc::busy, "another command has changed its role meanwhile: see chordfs mirror status"};
    mirror->set_state(wire::Mirror::DEMOTED);
    return {};
  });
}

awaitable<Result<void>> promote(Site& site, Worker& worker, Ino dir, RingClient* source) {
  CO_TRY(const auto mirror, co_await read_mirror(site.client, dir));
  if (source == nullptr && !has_commit(mirror))
    co_return Error{Errc::not_permitted, "its first copy is not complete. chordfs mirror rm keeps what has arrived"};
  if (source != nullptr) CO_TRY_VOID(co_await check_demoted(*source, mirror));
  // This makes the service give way.
  CO_TRY_VOID(co_await set_paused(site.client, dir, true));
  CO_TRY_VOID(co_await worker.run([&]() -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await (source != nullptr ? worker.sync(*source) : worker.roll_back()));
    if (source != nullptr) CO_TRY_VOID(co_await check_demoted(*source, mirror));
    co_return co_await end_secondary(site, dir, true);
  }));
  co_return co_await make_writable(site, dir);
}

awaitable<Result<void>> remove(Site& site, Worker& worker, Ino dir, bool rolls_back) {
  CO_TRY_VOID(co_await set_paused(site.client, dir, true));
  CO_TRY_VOID(co_await worker.run([&]() -> awaitable<Result<void>> {
    // An incomplete first copy may be all that is left of the primary.
    if (rolls_back && has_commit(worker.record())) CO_TRY_VOID(co_await worker.roll_back());
    co_return co_await end_secondary(site, dir, false);
  }));
  CO_TRY_VOID(co_await make_writable(site, dir));
  co_return has_commit(worker.record()) ? Result<void>()
                                        : co_await remove_snapshot(site.client, worker.record().base());
}

awaitable<Result<void>> make_writable(Site& site, Ino dir) {
  // A secondary must not take the directory for demoted from here on.
  CO_TRY_VOID(co_await edit_settings(site.client, [dir](wire::RingSettings& settings) -> Result<void> {
    auto* mirror = mutable_mirror(settings, dir);
    if (mirror == nullptr) return {};
    if (mirror->state() == wire::Mirror::SECONDARY) return {Errc::busy, "it has become a secondary meanwhile"};
    mirror->set_state(wire::Mirror::PROMOTING);
    return {};
  }));
  if (const auto done = co_await set_read_only(site, dir, false);
      done.code() != Errc::bad_handle && done.code() != Errc::not_found)
    CO_TRY_VOID(done);
  CO_TRY_VOID(co_await edit_settings(site.client, [dir](wire::RingSettings& settings) {
    erase_where(*settings.mutable_mirrors(),
                [dir](const auto& one) { return one.dir() == dir && one.state() == wire::Mirror::PROMOTING; });
    return Result<void>();
  }));
  co_await site.client.runtime().sleep(fs::kAncestorsKnownFor);
  co_return Result<void>();
}

awaitable<Result<void>> release_holds(RingClient& source, wire::Mirror mirror) {
  CO_TRY(const auto settings, co_await read_settings(source));
  for (const auto& hold : settings.holds())
    if (is_held_for(mirror, hold)) CO_TRY_VOID(co_await remove_snapshot(source, hold.snapshot(), holder_of(mirror)));
  co_return Result<void>();
}

awaitable<Result<void>> set_paused(RingClient& client, Ino dir, bool is_paused) {
  CO_TRY_VOID(co_await change_mirror(client, dir, [is_paused](wire::Mirror& mirror) {
    mirror.set_paused(is_paused);
    return Result<void>();
  }));
  co_return Result<void>();
}

}  // namespace chordfs::mirror
