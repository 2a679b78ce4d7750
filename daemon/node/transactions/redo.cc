#include "daemon/node/transactions/redo.h"

#include <utility>
#include <vector>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// For so long a sibling is left to its mount, whose leases a request from here would recall.
constexpr Duration kMountPatience = 400ms;

auto tuple_of(const wire::RedoKey& key) {
  return std::tuple(key.session(), key.seq(), key.arc());
}
}  // namespace

Redo::Redo(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose)
    : runtime_(runtime), arcs_(arcs), client_(client), propose_(std::move(propose)), tasks_(runtime) {}

awaitable<void> Redo::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void Redo::began_to_lead(ArcNumber arc) {
  expect(arc);
  states_[arc].is_inherited = true;
  look_later(arc);
}

void Redo::tick() {
  std::erase_if(states_, [this](const auto& one) {
    const auto& [arc, state] = one;
    return !arcs_.leads(arc) && state.proposals == 0 && state.tasks == 0 && !state.is_looking;
  });
  std::vector<ArcNumber> arcs;
  for (const auto& [arc, state] : states_) arcs.push_back(arc);
  for (const auto arc : arcs) look_later(arc);
}

bool Redo::drain(ArcNumber arc) {
  if (!states_.contains(arc)) return true;
  look_later(arc);
  return false;
}

void Redo::look_later(ArcNumber arc) {
  if (arcs_.leads(arc) && !std::exchange(states_.at(arc).is_looking, true))
    tasks_.spawn("look for redo records", look(arc));
}

awaitable<void> Redo::look(ArcNumber arc) {
  auto& state = states_.at(arc);
  co_await forget_done(arc);
  const auto news = state.news;
  wire::Query query;
  query.mutable_list_redo();
  const auto listed = co_await ask(arcs_, arc, std::move(query));
  state.is_looking = false;
  if (!listed) co_return;
  if (listed->redo_keys().empty() && state.news == news && state.proposals == 0 && state.tasks == 0) {
    states_.erase(arc);
    co_return;
  }
  const auto send_from = runtime_.now() + (std::exchange(state.is_inherited, false) ? 0ms : kMountPatience);
  for (const auto& key : listed->redo_keys()) {
    auto& record = state.records.try_emplace(tuple_of(key), Record{.send_from = send_from}).first->second;
    if (record.is_done || std::exchange(record.is_busy, true)) continue;
    ++state.tasks;
    tasks_.spawn("redo a batch", settle(arc, key));
  }
}

awaitable<void> Redo::forget_done(ArcNumber arc) {
  auto& records = states_.at(arc).records;
  wire::Operation operation;
  for (const auto& [key, record] : records) {
    if (!record.is_done) continue;
    auto& done = *operation.mutable_forget_redo()->add_keys();
    done.set_session(std::get<0>(key));
    done.set_seq(std::get<1>(key));
    done.set_arc(std::get<2>(key));
  }
  if (!operation.has_forget_redo() || !co_await propose_(arc, operation)) co_return;
  for (const auto& key : operation.forget_redo().keys()) records.erase(tuple_of(key));
}

awaitable<void> Redo::settle(ArcNumber arc, wire::RedoKey key) {
  auto& state = states_.at(arc);
  auto& record = state.records.at(tuple_of(key));
  record.is_done = co_await redo(arc, std::move(key), record.send_from);
  record.is_busy = false;
  --state.tasks;
}

awaitable<bool> Redo::redo(ArcNumber arc, wire::RedoKey key, Time send_from) {
  wire::Query query;
  *query.mutable_check_redo() = key;
  const auto checked = co_await client_.query(key.arc(), query);
  if (checked && checked->is_redone()) co_return true;
  if (!checked || runtime_.now() < send_from) co_return false;
  *query.mutable_get_redo() = key;
  auto found = co_await ask(arcs_, arc, std::move(query));
  if (!found || !found->has_redo()) co_return found.has_value();
  REACHED("leader sends a batch for its mount");
  const auto answer = co_await client_.operate(key.arc(), std::move(*found->mutable_redo()));
  co_return answer.has_value() || answer.code() == Errc::session_closed;
}

}  // namespace chordfs
