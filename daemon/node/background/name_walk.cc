#include "daemon/node/background/name_walk.h"

#include <algorithm>
#include <map>
#include <vector>

#include "proto/client/whole_ring.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"

namespace chordfs {

namespace {
constexpr Duration kWalkAgainAfter = 1s;

wire::Query usage_query() {
  wire::Query query;
  query.mutable_arc_usage();
  return query;
}

/// For each arc with some of the inodes, as many transactions as their steps need.
std::vector<wire::Transaction> plan_naming(const Client& client, ArcNumber arc, const wire::QueryAnswer& listed) {
  std::map<ArcNumber, std::vector<const wire::HoldEntry*>> by_arc;
  for (const auto& entry : listed.unnamed()) by_arc[client.arc_of_ino(entry.expected())].push_back(&entry);
  std::vector<wire::Transaction> transactions;
  for (const auto& [home, entries] : by_arc)
    for (std::size_t i = 0; i < entries.size(); ++i) {
      if (i % (kStepsPerPartMax / 2) == 0) {
        transactions.emplace_back().add_parts()->set_arc(arc);
        if (home != arc) transactions.back().add_parts()->set_arc(home);
      }
      auto& parts = *transactions.back().mutable_parts();
      *parts.begin()->add_steps()->mutable_hold_entry() = *entries[i];
      auto& named = *parts.rbegin()->add_steps()->mutable_name_inode();
      named.set_ino(entries[i]->expected());
      named.mutable_place()->set_dir(entries[i]->dir());
      named.mutable_place()->set_hash(name_hash(entries[i]->name()));
    }
  return transactions;
}
}  // namespace

awaitable<void> NameWalk::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> NameWalk::look_at(ArcNumber arc) {
  const auto usage = co_await ask(arcs_, arc, usage_query());
  if (usage && usage->walked()) co_return;
  left_.insert(arc);
  work_.notify_all();
}

awaitable<bool> NameWalk::may_begin() {
  // A ring may stay at the first level for months: only an arc that is here is asked until that changes.
  const auto here = co_await ask(arcs_, *left_.begin(), usage_query());
  if (!here || !supports(here->level(), feature::kAccounting)) co_return false;
  const auto all = co_await ask_all_arcs(client_, usage_query());
  if (!all) co_return false;
  co_return std::ranges::all_of(
      *all, [](const auto& one) { return supports(one.level(), feature::kAccounting) && !one.splitting(); });
}

awaitable<Result<bool>> NameWalk::walk_on(ArcNumber arc) {
  wire::Query query;
  query.mutable_list_unnamed();
  CO_TRY(const auto listed, accepted(co_await ask(arcs_, arc, std::move(query))));
  for (auto& transaction : plan_naming(client_, arc, listed))
    CO_TRY_VOID(accepted(co_await change_(std::move(transaction))));
  wire::Operation operation;
  operation.mutable_walked()->set_to(listed.go_on_from());
  operation.mutable_walked()->set_end(listed.end());
  CO_TRY_VOID(accepted(co_await propose_(arc, std::move(operation))));
  co_return listed.end();
}

awaitable<void> NameWalk::rounds() {
  for (bool got_on = true;;) {
    if (!std::exchange(got_on, false)) co_await runtime_.sleep(kWalkAgainAfter);
    std::erase_if(left_, [this](ArcNumber arc) { return !arcs_.leads(arc); });
    while (left_.empty()) co_await work_.wait();
    if (!begun_) begun_ = co_await may_begin();
    if (!begun_) continue;
    for (const auto arc : std::set(left_)) {
      const auto over = co_await walk_on(arc);
      got_on = got_on || over.has_value();
      if (over && *over) left_.erase(arc);
    }
  }
}

}  // namespace chordfs
