#include "proto/snapshots/catalog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/tree/admin/snapshot_catalog.h"
#include "proto/wire/epochs.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr int kChangeAttempts = 50;
constexpr Duration kCatalogLookEvery = 25ms;

/// Returns nothing if arc 0 has no catalog yet.
awaitable<Result<std::optional<wire::SnapshotAnswer>>> ask_catalog(Client& client, wire::SnapshotQuery asked) {
  wire::Query query;
  *query.mutable_snapshots() = std::move(asked);
  auto answer = co_await client.query(0, std::move(query), feature::kSnapshotCatalog);
  if (answer.code() == Errc::not_supported) co_return std::optional<wire::SnapshotAnswer>();
  if (!answer) co_return answer.error();
  co_return std::optional(std::move(*answer->mutable_snapshots()));
}

/// Returns nothing if arc 0 has a catalog by now.
awaitable<Result<std::optional<wire::RingSettings>>> read_listed(Client& client, wire::GetSettings part = {}) {
  wire::Query query;
  *query.mutable_get_settings() = std::move(part);
  CO_TRY(auto answer, co_await client.query(0, std::move(query), feature::kAccounting));
  if (supports(answer.level(), feature::kSnapshotCatalog)) co_return std::optional<wire::RingSettings>();
  co_return std::optional(std::move(*answer.mutable_settings()));
}

wire::SnapshotQuery directory_query(std::uint64_t dir) {
  wire::SnapshotQuery query;
  query.mutable_directory()->set_dir(dir);
  return query;
}

awaitable<Result<wire::Answer>> change_once(RingClient& client, wire::ChangeSnapshots change, std::int64_t now) {
  const auto dir = change.add().dir() | change.remove().dir() | change.schedule().dir();
  CO_TRY(const auto state, co_await ask_catalog(client, directory_query(dir)));
  wire::Operation operation;
  if (state) {
    change.set_edits(state->edits());
    *operation.mutable_change_snapshots() = std::move(change);
  } else {
    REACHED("snapshots are listed in the settings");
    CO_TRY(const auto before, co_await read_listed(client));
    if (!before) co_return Error{Errc::stale, "the ring has just been upgraded"};
    CO_TRY(*operation.mutable_put_settings()->mutable_settings(), tree::ListedCatalog(*before).change(change, now));
  }
  co_return accepted(co_await client.operate(0, std::move(operation)));
}
}  // namespace

awaitable<Result<wire::SnapshotAnswer>> query_snapshots(Client& client, wire::SnapshotQuery query) {
  for (int attempt = 0; attempt < kChangeAttempts; ++attempt) {
    CO_TRY(auto answer, co_await ask_catalog(client, query));
    if (answer) co_return *std::move(answer);
    wire::GetSettings part;
    part.set_snapshots_of(query.list().dir());
    part.set_name(query.list().name());
    CO_TRY(const auto settings, co_await read_listed(client, std::move(part)));
    if (settings) co_return tree::ListedCatalog(*settings).query(query);
  }
  co_return Error{Errc::bad_message, "arc 0 does not answer questions about snapshots"};
}

awaitable<Result<wire::RingSettings>> change_snapshots(RingClient& client, wire::ChangeSnapshots change,
                                                       std::optional<std::int64_t> now) {
  for (int attempt = 0; attempt < kChangeAttempts; ++attempt) {
    auto answer = co_await change_once(client, change, now.value_or(client.runtime().wall_now()));
    if (answer) co_return std::move(*answer->mutable_settings());
    if (answer.code() != Errc::stale) co_return answer.error();
  }
  co_return Error{Errc::busy, "other commands keep changing the ring's snapshots: try again"};
}

wire::SnapshotTotals snapshot_totals(const wire::RingSettings& settings) {
  return lists_snapshots(settings) ? tree::ListedCatalog(settings).totals() : settings.totals();
}

std::uint64_t sum_of_epochs(const std::vector<wire::QueryAnswer>& leaders) {
  std::uint64_t sum = 0;
  for (const auto& leader : leaders)
    for (const auto arc : leader.led())
      if (std::cmp_less(arc, leader.epochs_size())) sum += leader.epochs(static_cast<int>(arc));
  return sum;
}

awaitable<Result<std::uint64_t>> recovery_epoch(Client& client) {
  wire::Query query;
  query.mutable_find_leader();
  const auto leaders = co_await ask_all_leaders(client, std::move(query), feature::kSessionEpochs);
  // Nodes before version 0.5 answer only other nodes, and drop epochs. The last cut shows what was known before.
  if (leaders.code() != Errc::not_supported) CO_TRY_VOID(leaders);
  CO_TRY(const auto settings, co_await read_settings(client));
  co_return std::max((leaders ? sum_of_epochs(*leaders) : 0) + settings.older_recoveries(),
                     epoch_of_cut(settings.last_cut()));
}

awaitable<Result<std::vector<wire::Snapshot>>> list_snapshots(Client& client, std::uint64_t dir) {
  std::vector<wire::Snapshot> all;
  wire::SnapshotQuery query;
  query.mutable_list()->set_dir(dir);
  do {
    CO_TRY(auto page, co_await query_snapshots(client, query));
    for (auto& snapshot : *page.mutable_snapshots())
      if (snapshot.cut() != 0) all.push_back(std::move(snapshot));
    query.mutable_list()->set_from(page.next());
  } while (!query.list().from().empty());
  std::ranges::sort(all, {}, [](const wire::Snapshot& one) {
    return std::tuple(one.cut(), one.dir(), std::string_view(one.name()));
  });
  co_return all;
}

awaitable<Result<std::vector<wire::Schedule>>> list_schedules(Client& client, std::uint64_t dir) {
  wire::SnapshotQuery query;
  query.mutable_schedules()->set_dir(dir);
  CO_TRY(const auto answer, co_await query_snapshots(client, std::move(query)));
  co_return std::vector<wire::Schedule>(answer.schedules().begin(), answer.schedules().end());
}

awaitable<Result<std::optional<wire::Snapshot>>> find_snapshot(Client& client, std::uint64_t dir, std::string name) {
  if (name.empty()) co_return std::optional<wire::Snapshot>();
  wire::SnapshotQuery query;
  query.mutable_list()->set_dir(dir);
  query.mutable_list()->set_name(std::move(name));
  CO_TRY(const auto answer, co_await query_snapshots(client, std::move(query)));
  co_return answer.snapshots().empty() ? std::nullopt : std::optional(answer.snapshots(0));
}

awaitable<Result<wire::Snapshot>> take_snapshot(RingClient& client, std::uint64_t dir, std::string name,
                                                SnapshotHolder holder) {
  auto& runtime = client.runtime();
  const auto id = runtime.random() | 1U;
  wire::ChangeSnapshots change;
  change.mutable_add()->set_id(id);
  change.mutable_add()->set_dir(dir);
  change.mutable_add()->set_name(name);
  if (holder) *change.mutable_holder() = *std::move(holder);
  CO_TRY_VOID(co_await change_snapshots(client, std::move(change)));
  for (const auto until = runtime.now() + 2 * kSnapshotWithin; runtime.now() < until;) {
    CO_TRY(auto found, co_await find_snapshot(client, dir, name));
    if (!found || found->id() != id) break;
    if (found->cut() != 0) co_return *std::move(found);
    co_await runtime.sleep(kCatalogLookEvery);
  }
  co_return Error{Errc::busy, "no snapshot was taken, because some arcs did not respond in time: see chordfs status"};
}

awaitable<Result<void>> remove_snapshot(RingClient& client, wire::Snapshot snapshot, SnapshotHolder holder) {
  wire::ChangeSnapshots change;
  *change.mutable_remove() = std::move(snapshot);
  if (holder) *change.mutable_holder() = *std::move(holder);
  CO_TRY_VOID(co_await change_snapshots(client, std::move(change)));
  co_return Result<void>();
}

awaitable<Result<void>> wait_until_unmarked(Client& client, std::uint64_t dir) {
  auto& runtime = client.runtime();
  for (const auto until = runtime.now() + 2 * kSnapshotWithin;; co_await runtime.sleep(kCatalogLookEvery)) {
    CO_TRY(const auto state, co_await query_snapshots(client, directory_query(dir)));
    if (state.to_unmark().empty() || runtime.now() >= until) co_return Result<void>();
  }
}

awaitable<Result<void>> set_schedule(RingClient& client, wire::Schedule schedule) {
  wire::ChangeSnapshots change;
  *change.mutable_schedule() = std::move(schedule);
  CO_TRY_VOID(co_await change_snapshots(client, std::move(change)));
  co_return Result<void>();
}

}  // namespace chordfs
