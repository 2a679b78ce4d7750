#include "daemon/node/transactions/transactions.h"

#include <algorithm>
#include <iterator>

#include "proto/base/at_end.h"
#include "proto/state/defects.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
using tree::error_of, tree::refusal;

constexpr int kAncestorsMax = 4096;
/// Intents (prepared parts) younger than this are left to their coordinator.
constexpr Duration kIntentPatience = 400ms;
constexpr Duration kFinishPause = 200ms;

wire::TxId tx_id(ArcNumber arc, std::uint64_t number) {
  wire::TxId tx;
  tx.set_arc(arc);
  tx.set_number(number);
  return tx;
}

bool takes_dirmove(const wire::Part& part) {
  return std::ranges::any_of(part.steps(), &wire::Step::has_dirmove);
}

bool splits(const wire::Part& part) {
  return std::ranges::any_of(part.steps(), &wire::Step::has_split_partition);
}

}  // namespace

Transactions::Transactions(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose)
    : runtime_(runtime), arcs_(arcs), client_(client), propose_(std::move(propose)), tasks_(runtime) {}

awaitable<void> Transactions::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

Transactions::Coordinated* Transactions::coordinated_in(ArcNumber number) {
  const auto arc = arcs_.find(number);
  if (!arc || !arc->leads()) return nullptr;
  auto& coordinated = coordinated_[number];
  if (const auto term = arc->raft->term(); coordinated.term != term)
    coordinated = {.term = term, .last = term << kTransactionBits};
  return &coordinated;
}

std::uint64_t Transactions::low_water(ArcNumber arc) {
  const auto* coordinated = coordinated_in(arc);
  if (coordinated == nullptr || !coordinated->whole) return 0;
  return coordinated->open.empty() ? coordinated->last + 1 : *coordinated->open.begin();
}

bool Transactions::is_quiet(ArcNumber arc) {
  const auto* coordinated = coordinated_in(arc);
  return coordinated != nullptr && coordinated->whole && coordinated->open.empty();
}

// ---- To a decision ----

awaitable<Result<wire::Answer>> Transactions::run(wire::Transaction transaction, wire::Identity identity) {
  const auto arc = transaction.parts(0).arc();
  auto* coordinated = coordinated_in(arc);
  if (coordinated == nullptr) co_return arcs_.not_owner(arc);
  const auto tx = tx_id(arc, ++coordinated->last);
  coordinated->open.insert(tx.number());
  auto vote = co_await prepare_all(tx, std::move(transaction), identity);
  const auto decision = vote.decide;
  wire::Operation operation;
  *operation.mutable_decide() = std::move(vote.decide);
  if (identity.session() != 0) *operation.mutable_identity() = std::move(identity);
  if (decision.has_refusal()) {
    withdraw(tx, decision);
    // The refusal is logged, so that the session gets the same one if it asks again. If the transaction has already
    // happened under this identity, the log has its answer.
    if (error_of(decision.refusal()) == Errc::locked || !operation.has_identity()) co_return decision.refusal();
    co_return co_await propose_(arc, std::move(operation));
  }
  auto answer = co_await while_locked(runtime_, arcs_, arc, [&] { return propose_(arc, operation); });
  if (answer && error_of(*answer) == Errc::ok && answer->tx().number() == tx.number()) {
    tasks_.spawn("finish a transaction", finish(tx, {decision.arcs().begin(), decision.arcs().end()}));
    answer->clear_tx();
    for (auto& attr : vote.made) *answer->add_attrs() = std::move(attr);
  } else if (answer || answer.code() == Errc::busy || answer.code() == Errc::disk_full) {
    withdraw(tx, decision);
  } else {
    unanswered(arc);
    if (coordinated = coordinated_in(arc); coordinated != nullptr && coordinated->open.contains(tx.number()))
      coordinated->doubtful[tx.number()] = unknown_[arc];
  }
  co_return answer;
}

awaitable<Transactions::Vote> Transactions::prepare_all(wire::TxId tx, wire::Transaction transaction,
                                                        wire::Identity identity) {
  wire::Prepare common;
  *common.mutable_tx() = std::move(tx);
  common.mutable_identity()->set_session(identity.session());
  common.mutable_identity()->set_seq(identity.seq());
  common.mutable_identity()->set_generation(identity.generation());
  Vote vote;
  auto& decide = vote.decide;
  decide.set_number(common.tx().number());
  auto refuse = [&](wire::Answer answer) {
    *decide.mutable_refusal() = std::move(answer);
    return std::move(vote);
  };
  // The coordinator's own part is carried out by the decision itself. It must be prepared before only in two cases: a
  // split tells the other arcs what is in it, or the ancestors are checked under the right to move directories.
  if (const auto& own = transaction.parts(0); splits(own) || takes_dirmove(own)) {
    decide.set_prepared(true);
    if (auto answer = co_await prepare(common, own); answer.error() != 0) co_return refuse(std::move(answer));
    if (splits(own)) {
      auto filled = co_await fill(std::move(transaction));
      if (!filled) co_return refuse(refusal(Errc::locked, filled.error().text()));
      transaction = *std::move(filled);
    }
  } else {
    *decide.mutable_steps() = own.steps();
    decide.set_replay(own.replay());
  }
  const auto moves = directory_moves(transaction);
  std::vector<wire::Part> rest;
  // The right to move directories comes first: the ancestors are checked under it, and only then is the rest asked.
  for (int i = 1; i < transaction.parts_size(); ++i) {
    auto& part = *transaction.mutable_parts(i);
    decide.add_arcs(part.arc());
    if (!takes_dirmove(part))
      rest.push_back(std::move(part));
    else if (auto answer = co_await prepare(common, std::move(part)); answer.error() != 0)
      co_return refuse(std::move(answer));
  }
  for (const auto& [moved, new_parent] : moves)
    if (auto answer = co_await check_ancestors(moved, new_parent); answer.error() != 0)
      co_return refuse(std::move(answer));
  if (planted(Defect::transaction_step_unlogged) && rest.size() > 1) rest.pop_back();
  std::vector<OneShot<wire::Answer>> answers(rest.size());
  for (std::size_t i = 0; i < rest.size(); ++i)
    tasks_.spawn("prepare a part", prepare_and_tell(common, std::move(rest[i]), answers[i]));
  for (auto& one : answers) {
    auto answer = co_await one.wait();
    if (answer.error() != 0) co_return refuse(std::move(answer));
    std::ranges::move(*answer.mutable_attrs(), std::back_inserter(vote.made));
  }
  co_return vote;
}

awaitable<void> Transactions::prepare_and_tell(wire::Prepare common, wire::Part part, OneShot<wire::Answer> prepared) {
  prepared.set(co_await prepare(std::move(common), std::move(part)));
}

awaitable<wire::Answer> Transactions::prepare(wire::Prepare common, wire::Part part) {
  wire::Operation operation;
  *operation.mutable_prepare() = std::move(common);
  *operation.mutable_prepare()->mutable_steps() = std::move(*part.mutable_steps());
  auto answer = co_await client_.operate(part.arc(), std::move(operation));
  if (answer) co_return *std::move(answer);
  // The arc did not answer. What it may have prepared is withdrawn, and `locked` tells the client to try again. That
  // would not help with a full disk.
  co_return refusal(answer.code() == Errc::disk_full ? Errc::disk_full : Errc::locked, answer.error().text());
}

awaitable<Result<wire::Transaction>> Transactions::fill(wire::Transaction transaction) {
  const auto arc = transaction.parts(0).arc();
  wire::Query query;
  *query.mutable_fill_split()->mutable_transaction() = std::move(transaction);
  CO_TRY(auto answer, co_await ask(arcs_, arc, std::move(query)));
  co_return std::move(*answer.mutable_filled());
}

awaitable<wire::Answer> Transactions::check_ancestors(std::uint64_t moved, std::uint64_t new_parent) {
  auto at = new_parent;
  for (int depth = 0; depth < kAncestorsMax; ++depth) {
    if (at == moved) co_return refusal(Errc::invalid, "a directory cannot be moved into itself");
    if (at == kRootIno) co_return wire::Answer();
    wire::Query query;
    query.mutable_get_inode()->set_ino(at);
    query.mutable_get_inode()->set_parent_only(true);
    auto answer = co_await client_.query(client_.arc_of_ino(at), std::move(query));
    if (removed_meanwhile(answer.code())) co_return refusal(Errc::not_found, "the target directory was removed");
    if (!answer) co_return refusal(Errc::locked, answer.error().text());
    at = answer->inode().attr().parent();
  }
  co_return refusal(Errc::invalid, "the directories are nested too deeply");
}

// ---- After it ----

void Transactions::withdraw(const wire::TxId& tx, const wire::Decide& decide) {
  if (auto* coordinated = coordinated_in(tx.arc())) coordinated->open.erase(tx.number());
  for (auto arc : decide.arcs()) tasks_.spawn("withdraw a part", finish_part(tx, arc, false, {}));
  if (decide.prepared()) tasks_.spawn("withdraw a part", finish_part(tx, tx.arc(), false, {}));
}

awaitable<void> Transactions::finish(wire::TxId tx, std::vector<ArcNumber> arcs) {
  std::vector<OneShot<bool>> finished(arcs.size());
  for (std::size_t i = 0; i < arcs.size(); ++i)
    tasks_.spawn("finish a part", finish_part(tx, arcs[i], true, finished[i]));
  bool all = true;
  for (auto& one : finished) all &= co_await one.wait();
  auto* coordinated = coordinated_in(tx.arc());
  if (!all || coordinated == nullptr) co_return;  // The next leader finishes it.
  coordinated->open.erase(tx.number());
  coordinated->over.insert(tx.number());
}

awaitable<void> Transactions::finish_part(wire::TxId tx, ArcNumber arc, bool commit, OneShot<bool> finished) {
  for (;;) {
    wire::Operation operation;
    *operation.mutable_finish()->mutable_tx() = tx;
    operation.mutable_finish()->set_commit(commit);
    operation.mutable_finish()->set_low_water(low_water(tx.arc()));
    const bool heard = (co_await client_.operate(arc, std::move(operation))).has_value();
    if (heard || !commit || !arcs_.leads(tx.arc())) {
      finished.set(heard);
      co_return;
    }
    co_await runtime_.sleep(runtime_.jitter(kFinishPause));
  }
}

awaitable<void> Transactions::forget(ArcNumber arc) {
  const auto over = coordinated_[arc].over;
  wire::Operation operation;
  operation.mutable_forget()->mutable_numbers()->Add(over.begin(), over.end());
  operation.mutable_forget()->set_low_water(low_water(arc));
  if (!co_await propose_(arc, std::move(operation))) co_return;
  std::erase_if(coordinated_[arc].over, [&](auto number) { return over.contains(number); });
}

awaitable<Result<wire::QueryAnswer>> Transactions::state(ArcNumber arc, wire::Query query) {
  // `open` must be read before the log: if the transaction were decided and finished in between, the other order would
  // show it as withdrawn.
  const auto* coordinated = coordinated_in(arc);
  const bool open = coordinated != nullptr && coordinated->open.contains(query.transaction_state().tx().number());
  auto answer = co_await ask(arcs_, arc, std::move(query));
  if (answer && open && answer->tx_state() == wire::QueryAnswer::UNKNOWN)
    answer->set_tx_state(wire::QueryAnswer::UNDECIDED);
  co_return answer;
}

// ---- What was left over ----

void Transactions::began_to_lead(ArcNumber arc) {
  tasks_.spawn("look for transactions", recover(arc));
}

awaitable<void> Transactions::recover(ArcNumber number) {
  const auto arc = arcs_.find(number);
  const auto applied = arc ? arc->applied : 0;
  wire::Query query;
  query.mutable_list_transactions();
  auto listed = co_await ask(arcs_, number, std::move(query));
  auto* coordinated = coordinated_in(number);
  if (!listed || coordinated == nullptr) {
    unknown_.try_emplace(number, 0);
    co_return;
  }
  for (const auto& intent : listed->intents()) prepared(number, intent.tx());
  std::erase_if(coordinated->doubtful, [&](const auto& one) {
    if (one.second > applied) return false;
    coordinated->open.erase(one.first);
    return true;
  });
  for (const auto& one : listed->coordinated())
    if (!coordinated->over.contains(one.number()) && coordinated->open.insert(one.number()).second)
      tasks_.spawn("finish a transaction", finish(tx_id(number, one.number()), {one.arcs().begin(), one.arcs().end()}));
  coordinated->whole = true;
}

void Transactions::prepared(ArcNumber arc, const wire::TxId& tx) {
  intents_[arc].try_emplace({tx.arc(), tx.number()}, runtime_.now());
}

void Transactions::finished(ArcNumber arc, const wire::TxId& tx) {
  auto found = intents_.find(arc);
  if (found == intents_.end()) return;
  found->second.erase({tx.arc(), tx.number()});
  if (found->second.empty()) intents_.erase(found);
}

void Transactions::unanswered(ArcNumber number) {
  if (auto arc = arcs_.find(number); arc && arc->raft) unknown_[number] = arc->raft->log().last();
}

void Transactions::tick() {
  for (const auto& [number, index] : std::exchange(unknown_, {})) {
    auto arc = arcs_.find(number);
    if (!arc || !arc->leads()) continue;  // Another node leads the arc, and looks after it.
    if (arc->applied < index)
      unknown_.emplace(number, index);
    else
      began_to_lead(number);
  }
  std::erase_if(coordinated_, [this](const auto& one) { return !arcs_.leads(one.first); });
  for (const auto& [arc, coordinated] : coordinated_)
    if (!coordinated.over.empty()) tasks_.spawn("forget transactions", forget(arc));
  std::erase_if(intents_, [this](const auto& arc) { return !arcs_.leads(arc.first); });
  for (const auto& [arc, intents] : intents_)
    for (const auto& [key, since] : intents)
      if (since + kIntentPatience <= runtime_.now() && resolving_.insert({arc, key}).second)
        tasks_.spawn("resolve an intent", resolve(arc, tx_id(key.first, key.second)));
}

awaitable<void> Transactions::resolve(ArcNumber arc, wire::TxId tx) {
  const AtEnd resolved([&] { resolving_.erase({arc, {tx.arc(), tx.number()}}); });
  wire::Query query;
  *query.mutable_transaction_state()->mutable_tx() = tx;
  auto state = co_await client_.query(tx.arc(), std::move(query));
  if (!state || state->tx_state() == wire::QueryAnswer::UNDECIDED) co_return;
  // A transaction that its coordinator does not know was withdrawn, or finished here long ago: its rest is dropped.
  wire::Operation operation;
  *operation.mutable_finish()->mutable_tx() = tx;
  operation.mutable_finish()->set_commit(state->tx_state() == wire::QueryAnswer::COMMITTED);
  if (co_await propose_(arc, std::move(operation))) finished(arc, tx);
}

}  // namespace chordfs
