#include "daemon/node/blocks/table_cache.h"

#include <fmt/core.h>

#include "daemon/arc/arcs.h"

namespace chordfs {

namespace {
constexpr std::size_t kTablesFetchedAtOnce = 128;
/// A join changes all tables for all nodes. No request waits for these fetches, so they must not fill the queues.
constexpr std::size_t kRefreshesAtOnce = 8;
constexpr Duration kOverloadedRefreshPause = 2s;
}  // namespace

TableCache::TableCache(Client& client, bool may_have_tables, Changed changed)
    : client_(client),
      changed_(std::move(changed)),
      places_(kTablesFetchedAtOnce),
      refreshes_(kRefreshesAtOnce),
      tasks_(client.runtime()) {
  entries_.front() = std::vector<Entry>(client.arcs().count());
  for (auto& entry : entries_.front()) entry.has_none = !may_have_tables;
}

TableCache::Entry& TableCache::entry_of(TableId id) {
  auto& entries = entries_.at(id.storage_class());
  if (entries.empty()) entries = std::vector<Entry>(arcs());
  return entries.at(id.arc());
}

const TablePtr& TableCache::known(TableId id) const {
  static const TablePtr none;
  return id.is_among(arcs()) && !entries_.at(id.storage_class()).empty()
             ? entries_.at(id.storage_class())[id.arc()].table
             : none;
}

awaitable<void> TableCache::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void TableCache::heard(TableId id, std::uint64_t version) {
  auto& entry = entry_of(id);
  const bool is_news = std::exchange(entry.announced, version) != version;
  // A lower version is fetched as well, because `chordfs recover` may have taken a change back.
  const bool is_known = entry.table ? entry.table->version == version : entry.has_none && version == 0;
  if (!is_known && (is_news || entry.asked == entry.answered) && !std::exchange(entry.is_queued, true))
    tasks_.spawn("refresh a placement table", refresh(id));
}

awaitable<void> TableCache::refresh(TableId id) {
  const auto turn = co_await refreshes_.acquire();
  if (client_.is_overloaded()) co_await client_.runtime().sleep(client_.runtime().jitter(kOverloadedRefreshPause));
  auto& entry = entry_of(id);
  entry.is_queued = false;
  if (!entry.table || entry.table->version != entry.announced) std::ignore = co_await fetch(id);
}

void TableCache::demand(TableId id) {
  auto& entry = entry_of(id);
  if (entry.asked++ == entry.answered) tasks_.spawn("fetch a placement table", keep_fetching(id));
}

awaitable<void> TableCache::keep_fetching(TableId id) {
  for (auto& entry = entry_of(id); entry.answered < entry.asked; entry.fetched.notify_all()) {
    const auto place = co_await places_.acquire();
    const auto asked = entry.asked;
    const auto fetched = co_await fetch_once(id);
    entry.error = fetched ? std::nullopt : std::optional(fetched.error());
    entry.answered = asked;
  }
}

awaitable<void> TableCache::ask(TableId id, OneShot<Result<wire::QueryAnswer>> done) {
  wire::Query query;
  query.mutable_get_placement()->set_known(known(id) ? known(id)->version : 0);
  query.mutable_get_placement()->set_storage_class(id.storage_class());
  done.set(co_await client_.query(id.arc(), std::move(query)));
}

awaitable<Result<void>> TableCache::fetch_once(TableId id) {
  auto& entry = entry_of(id);
  auto& runtime = client_.runtime();
  const auto began = runtime.now();
  const OneShot<Result<wire::QueryAnswer>> done;
  tasks_.spawn("ask for a placement table", ask(id, done));
  auto reply = co_await done.wait_for(runtime, timeout_.get());
  if (!reply || reply->has_value()) timeout_.observe(runtime.now() - began);
  if (!reply) co_return Error{Errc::timed_out, "timed out fetching the arc's block placement table"};
  CO_TRY(const auto answer, *std::move(reply));
  if (!answer.has_placement() && (entry.table || entry.has_none)) co_return Result<void>();
  TablePtr table;
  if (answer.placement().version() != 0) {
    CO_TRY(auto parsed, PlacementTable::parse(answer.placement()));
    nodes_.share(parsed.nodes);
    table = std::make_shared<const PlacementTable>(std::move(parsed));
  }
  // The table of a further class is about to come, so it is asked for again.
  entry.has_none = !table && id.is_default();
  changed_(id, std::exchange(entry.table, std::move(table)));
  co_return Result<void>();
}

awaitable<Result<TablePtr>> TableCache::fetch(TableId id) {
  auto& entry = entry_of(id);
  auto& runtime = client_.runtime();
  const auto until = runtime.now() + kAnswerWithin;
  const auto wanted = entry.asked + 1;
  demand(id);
  while (entry.answered < wanted && runtime.now() < until)
    co_await entry.fetched.wait_for(runtime, until - runtime.now());
  if (entry.answered >= wanted && !entry.error) co_return entry.table;
  co_return Error{Errc::busy, fmt::format("arc {} has not sent its block placement table yet", id)};
}

awaitable<Result<TablePtr>> TableCache::at_least(TableId id, std::uint64_t version) {
  const auto& entry = entry_of(id);
  if (entry.table ? entry.table->version >= version : entry.has_none && version == 0) co_return entry.table;
  co_return co_await fetch(id);
}

awaitable<Result<void>> TableCache::under_epoch(TableId id, awaitable<Result<void>> change) {
  const auto running = running_.emplace(id, known(id) ? known(id)->epoch : 0);
  const AtEnd end([&] {
    running_.erase(running);
    ended_.notify_all();
  });
  co_return co_await std::move(change);
}

awaitable<Result<void>> TableCache::wait_for_earlier_epochs(TableId id) {
  auto& runtime = client_.runtime();
  const std::pair<TableId, std::uint64_t> first(id, 0), present(id, known(id) ? known(id)->epoch : 0);
  for (const auto until = runtime.now() + kAnswerWithin;
       running_.lower_bound(first) != running_.lower_bound(present);) {
    if (runtime.now() >= until)
      co_return Error{Errc::busy,
                      fmt::format("arc {}: blocks cannot move yet, because writes to them are in progress", id)};
    co_await ended_.wait_for(runtime, until - runtime.now());
  }
  co_return Result<void>();
}

}  // namespace chordfs
