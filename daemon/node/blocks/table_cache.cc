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
      entries_(client.arcs().count()),
      places_(kTablesFetchedAtOnce),
      refreshes_(kRefreshesAtOnce),
      tasks_(client.runtime()) {
  for (auto& entry : entries_) entry.has_none = !may_have_tables;
}

awaitable<void> TableCache::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void TableCache::heard(ArcNumber arc, std::uint64_t version) {
  auto& entry = entries_[arc];
  const bool is_news = std::exchange(entry.announced, version) != version;
  // A lower version is fetched as well, because `chordfs recover` may have taken a change back.
  const bool is_known = entry.table ? entry.table->version == version : entry.has_none && version == 0;
  if (!is_known && (is_news || entry.asked == entry.answered) && !std::exchange(entry.is_queued, true))
    tasks_.spawn("refresh a placement table", refresh(arc));
}

awaitable<void> TableCache::refresh(ArcNumber arc) {
  const auto turn = co_await refreshes_.acquire();
  if (client_.is_overloaded()) co_await client_.runtime().sleep(client_.runtime().jitter(kOverloadedRefreshPause));
  auto& entry = entries_[arc];
  entry.is_queued = false;
  if (!entry.table || entry.table->version != entry.announced) std::ignore = co_await fetch(arc);
}

void TableCache::demand(ArcNumber arc) {
  auto& entry = entries_[arc];
  if (entry.asked++ == entry.answered) tasks_.spawn("fetch a placement table", keep_fetching(arc));
}

awaitable<void> TableCache::keep_fetching(ArcNumber arc) {
  for (auto& entry = entries_[arc]; entry.answered < entry.asked; entry.fetched.notify_all()) {
    const auto place = co_await places_.acquire();
    const auto asked = entry.asked;
    const auto fetched = co_await fetch_once(arc);
    entry.error = fetched ? std::nullopt : std::optional(fetched.error());
    entry.answered = asked;
  }
}

awaitable<void> TableCache::ask(ArcNumber arc, OneShot<Result<wire::QueryAnswer>> done) {
  wire::Query query;
  query.mutable_get_placement()->set_known(known(arc) ? known(arc)->version : 0);
  done.set(co_await client_.query(arc, std::move(query)));
}

awaitable<Result<void>> TableCache::fetch_once(ArcNumber arc) {
  auto& entry = entries_[arc];
  auto& runtime = client_.runtime();
  const auto began = runtime.now();
  const OneShot<Result<wire::QueryAnswer>> done;
  tasks_.spawn("ask for a placement table", ask(arc, done));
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
  entry.has_none = !table;
  changed_(arc, std::exchange(entry.table, std::move(table)));
  co_return Result<void>();
}

awaitable<Result<TablePtr>> TableCache::fetch(ArcNumber arc) {
  auto& entry = entries_[arc];
  auto& runtime = client_.runtime();
  const auto until = runtime.now() + kAnswerWithin;
  const auto wanted = entry.asked + 1;
  demand(arc);
  while (entry.answered < wanted && runtime.now() < until)
    co_await entry.fetched.wait_for(runtime, until - runtime.now());
  if (entry.answered >= wanted && !entry.error) co_return entry.table;
  co_return Error{Errc::busy, fmt::format("arc {} has not sent its block placement table yet", arc)};
}

awaitable<Result<TablePtr>> TableCache::at_least(ArcNumber arc, std::uint64_t version) {
  const auto& entry = entries_[arc];
  if (entry.table ? entry.table->version >= version : entry.has_none && version == 0) co_return entry.table;
  co_return co_await fetch(arc);
}

awaitable<Result<void>> TableCache::under_epoch(ArcNumber arc, awaitable<Result<void>> change) {
  const auto running = running_.emplace(arc, known(arc) ? known(arc)->epoch : 0);
  const AtEnd end([&] {
    running_.erase(running);
    ended_.notify_all();
  });
  co_return co_await std::move(change);
}

awaitable<Result<void>> TableCache::wait_for_earlier_epochs(ArcNumber arc) {
  auto& runtime = client_.runtime();
  const std::pair<ArcNumber, std::uint64_t> first(arc, 0), present(arc, known(arc) ? known(arc)->epoch : 0);
  for (const auto until = runtime.now() + kAnswerWithin;
       running_.lower_bound(first) != running_.lower_bound(present);) {
    if (runtime.now() >= until)
      co_return Error{Errc::busy,
                      fmt::format("arc {}: blocks cannot move yet, because writes to them are in progress", arc)};
    co_await ended_.wait_for(runtime, until - runtime.now());
  }
  co_return Result<void>();
}

}  // namespace chordfs
