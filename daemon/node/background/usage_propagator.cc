#include "daemon/node/background/usage_propagator.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <iterator>
#include <map>

#include "proto/base/at_once.h"
#include "proto/client/whole_ring.h"
#include "proto/tree/lifetime/sums.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
/// Far less than kSessionTtl: what a mount that has died had added is in the sums before its ceilings end.
constexpr Duration kCarryEvery = 3s;
constexpr Duration kIntentsLookEvery = 20ms;
constexpr std::size_t kArcsCarriedAtOnce = 64;

bool is_among(const wire::QueryAnswer::Intent& intent, const wire::QueryAnswer& listed) {
  return std::ranges::any_of(listed.intents(), [&](const auto& one) {
    return one.tx().arc() == intent.tx().arc() && one.tx().number() == intent.tx().number();
  });
}

wire::Query news_query() {
  wire::Query query;
  query.mutable_list_news();
  return query;
}
}  // namespace

awaitable<void> UsagePropagator::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> UsagePropagator::look_for_news(ArcNumber arc) {
  const auto listed = co_await ask(arcs_, arc, news_query());
  if (!listed || listed->has_news()) expect(arc);
}

// ---- Settling ----

awaitable<Result<bool>> UsagePropagator::has_news(ArcNumber number, Time until) {
  CO_TRY(const auto first, accepted(co_await ask(arcs_, number, news_query(), until - runtime_.now())));
  auto listed = first;
  while (std::ranges::any_of(listed.intents(), [&](const auto& intent) { return is_among(intent, first); })) {
    const auto arc = arcs_.find(number);
    if (!arc || runtime_.now() >= until) co_return Error{Errc::busy, "a metadata transaction is still in progress"};
    co_await arc->changed.wait_for(runtime_, kIntentsLookEvery);
    CO_TRY(listed, co_await ask(arcs_, number, news_query()));
  }
  co_return listed.has_news();
}

awaitable<Result<wire::QueryAnswer>> UsagePropagator::settle(ArcNumber asked, wire::Settle how, Duration within) {
  const auto until = runtime_.now() + within;
  std::vector<ArcNumber> led{asked};
  for (const auto& arc : arcs_.all())
    if (arc->serves() && arc->number != asked && !how.only_this_arc()) led.push_back(arc->number);
  wire::QueryAnswer answer;
  std::set<ArcNumber> with_news;
  CO_TRY_VOID(co_await at_once(runtime_, led.size(), led.size(), [&](std::size_t i) -> awaitable<Result<void>> {
    const auto news = co_await has_news(led[i], until);
    if (!news) co_return led[i] == asked ? Result<void>(news.error()) : Result<void>();
    answer.add_led(led[i]);
    if (*news) with_news.insert(led[i]);
    co_return Result<void>();
  }));
  if (with_news.empty()) co_return answer;
  with_news_.merge(with_news);
  const auto round = wanted_ = begun_ + 1;
  hurry_.notify_all();
  while (ended_ < round) {
    if (runtime_.now() >= until)
      co_return Error{Errc::timed_out, "timed out waiting for directory usage totals to be updated"};
    co_await round_ended_.wait_for(runtime_, until - runtime_.now());
  }
  if (failed_ >= round) co_return Error{Errc::busy, "an arc has not applied the latest directory usage updates yet"};
  co_return answer;
}

// ---- Carrying ----

awaitable<void> UsagePropagator::rounds() {
  for (;;) {
    if (wanted_ <= begun_) co_await hurry_.wait_for(runtime_, kCarryEvery);
    ++begun_;
    const auto arcs = std::exchange(with_news_, {});
    if (const auto done = co_await carry({arcs.begin(), arcs.end()}); !done) {
      spdlog::debug("directory usage totals are not updated yet: {}", done.error().text());
      failed_ = begun_;
      for (const auto arc : arcs)
        if (arcs_.leads(arc)) expect(arc);
    }
    ended_ = begun_;
    round_ended_.notify_all();
  }
}

awaitable<Result<void>> UsagePropagator::carry(std::vector<ArcNumber> arcs) {
  // What each arc logs next: the notes that have arrived, and from where on it is to look for more.
  std::vector<std::pair<ArcNumber, wire::Carry>> next;
  for (const auto arc : arcs) next.emplace_back(arc, wire::Carry()).second.set_after(0);
  while (!next.empty()) {
    Notes notes;
    const auto log = [&](std::size_t i) -> awaitable<Result<void>> {
      auto& [arc, then] = next[i];
      wire::Operation operation;
      *operation.mutable_carry() = std::exchange(then, {});
      CO_TRY(const auto answer, accepted(co_await propose_(arc, std::move(operation))));
      if (answer.has_carried_to()) then.set_after(answer.carried_to());
      for (const auto& note : answer.notes()) {
        notes.push_back(note);
        if (note.has_amount()) *then.add_told() = note;
      }
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime_, next.size(), kArcsCarriedAtOnce, log));
    CO_TRY_VOID(co_await take_to_root(std::move(notes)));
    std::erase_if(next, [](const auto& one) { return one.second.told().empty() && !one.second.has_after(); });
  }
  co_return Result<void>();
}

awaitable<Result<void>> UsagePropagator::take_to_root(Notes notes) {
  for (int level = 0; !notes.empty(); ++level) {
    // While the parts of a move are finished, directories may seem to lie below one another for a moment.
    if (level == kLevelsMax)
      co_return Error{Errc::busy,
                      "cannot reach the root directory: the chain of parent directories is too long or has a loop"};
    std::vector<std::pair<ArcNumber, wire::Operation>> operations;
    std::map<ArcNumber, wire::NoteSums> by_arc;
    const auto send = [&](ArcNumber arc, wire::NoteSums& some) {
      *operations.emplace_back(arc, wire::Operation()).second.mutable_note_sums() = std::exchange(some, {});
    };
    for (auto& note : std::exchange(notes, {})) {
      const auto arc = client_.arc_of_ino(note.dir());
      auto& some = by_arc[arc];
      if (static_cast<std::size_t>(some.notes_size()) == tree::kCarriedAtOnce) send(arc, some);
      *some.add_notes() = std::move(note);
    }
    for (auto& [arc, some] : by_arc) send(arc, some);
    const auto tell = [&](std::size_t i) -> awaitable<Result<void>> {
      auto& [arc, operation] = operations[i];
      CO_TRY(auto answer, accepted(co_await client_.operate(arc, std::move(operation))));
      std::ranges::move(*answer.mutable_notes(), std::back_inserter(notes));
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime_, operations.size(), kArcsCarriedAtOnce, tell));
  }
  co_return Result<void>();
}

}  // namespace chordfs
