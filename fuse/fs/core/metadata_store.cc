#include "fuse/fs/core/metadata_store.h"

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {

/// The inode or directory that it asks about.
Ino subject_of_query(const wire::Query& query) {
  return query.lookup().dir() | query.read_dir().dir() | query.get_inode().ino() | query.read_map().ino();
}

bool changes_files(const wire::Transaction& transaction) {
  return std::ranges::any_of(transaction.parts(0).steps(), changed_inode);
}

}  // namespace

bool MetadataStore::is_leased(Ino dir) const {
  return !is_read_only(dir) && !answers_.is_unleased(dir) && client_.lease_stamp(client_.arc_of_ino(dir)) != 0;
}

Duration MetadataStore::kernel_timeout(const wire::Attr& attr, Ino dir, const std::string& name) {
  if (!snapshots_.has(attr.ino())) return kernel_cache_.grant(attr, dir, name);
  return snapshots_.is_list(attr.ino()) || snapshots_.is_list(dir) ? Duration() : kSnapshotBelievedFor;
}

// ---- Changes ----

awaitable<Result<wire::Answer>> MetadataStore::transact(wire::Transaction transaction, Ino opened, Purpose purpose) {
  CO_TRY_VOID(co_await session_.confirm_locks());
  for (auto& part : *transaction.mutable_parts())
    for (auto& step : *part.mutable_steps())
      if (directory_of(step) != 0) step.set_origin(session_.origin());
  auto present = session_.number();
  auto answer = co_await change(transaction, opened, purpose);
  if (answer.code() != Errc::session_closed) co_return answer;
  CO_TRY_VOID(co_await session_.replace(present));
  co_return co_await change(transaction, opened, purpose);
}

awaitable<Result<wire::Answer>> MetadataStore::transact_data(wire::Transaction transaction, Purpose purpose) {
  auto present = session_.number();
  CO_TRY_VOID(co_await session_.confirm_locks());
  if (session_.number() != present) co_return Error{Errc::session_closed, "the session has expired"};
  auto answer = co_await change(transaction, 0, purpose);
  if (answer.code() != Errc::session_closed) co_return answer;
  CO_TRY_VOID(co_await session_.replace(present));
  co_return answer;
}

awaitable<Result<wire::Answer>> MetadataStore::transact_step(wire::Step step, Ino ino, Purpose purpose) {
  co_return co_await transact(transaction_of(client_, ino, std::move(step)), 0, purpose);
}

bool MetadataStore::changes_snapshot(const wire::Transaction& transaction) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (snapshots_.has(changed_inode(step))) return true;
  return false;
}

awaitable<Result<wire::Answer>> MetadataStore::change(wire::Transaction& transaction, Ino opened, Purpose purpose) {
  if (!purpose.is_write_back && !purpose.is_withdrawn && changes_files(transaction))
    purpose.is_withdrawn = abandoned_.test_for(co_await asio::this_coro::cancellation_state);
  for (;;) {
    if (purpose.was_withdrawn()) co_return withdrawn();
    CO_TRY_VOID(session_.fence(transaction, purpose.epoch));
    auto answer = co_await change_once(transaction, opened, purpose);
    if (answer && answer->has_revoked())
      session_.locks_revoked(answer->revoked());
    else if (!answer || !session_.was_overtaken_by_revocation(transaction))
      co_return answer;
  }
}

awaitable<Result<wire::Answer>> MetadataStore::change_once(const wire::Transaction& transaction, Ino opened,
                                                           Purpose purpose) {
  if (changes_snapshot(transaction)) co_return Error{Errc::read_only, "a snapshot cannot be changed"};
  const AtEnd changed([&] {
    for (const auto& part : transaction.parts()) unsettled_.insert(part.arc());
  });
  const auto present = session_.number();
  if (delegations_.is_in_use()) co_await delegations_.prepare(transaction);
  // The arc does not recall a lease for a change by the mount that holds it. An answer that is on its way meanwhile may
  // show the state before the change or after it, so it is not kept.
  const Answers::OwnChange changing(answers_, transaction);
  DelegationAcquirer::ArcChange at_arcs(delegations_.acquirer());
  if (delegations_.is_enabled())
    if (auto local = co_await delegations_.apply(transaction, purpose, at_arcs)) co_return *std::move(local);
  if (purpose.pending) co_await purpose.pending->wait();
  if (session_.has_expired(present)) co_return Error{Errc::session_closed, "the session has expired"};
  CO_TRY_VOID(errors_.check_after_rollback(transaction, purpose.call));
  const auto asked = answers_.asking();
  // Unlike a block, a transaction that met a full disk is not sent again: an earlier try may have been carried out.
  std::optional<wire::Transaction> loose;
  if (purpose.pending && !purpose.pending->are_stored()) loose = purpose.pending->without_blocks(transaction);
  const auto& sent = loose ? *loose : transaction;
  auto answer = co_await send(sent, opened, purpose);
  if (answer && answer->error() == 0) attrs_.partition_times().note_own_change(transaction, *answer);
  delegations_.note_answer(transaction, answer);
  const bool alone = answers_.unchanged_since(transaction, asked);
  answers_.changed(transaction);
  if (answer && alone) answers_.keep(transaction, *answer);
  if (answer.code() == Errc::elsewhere) CO_TRY_VOID(co_await partitions_.learn(transaction));
  co_return answer;
}

awaitable<Result<wire::Answer>> MetadataStore::send(const wire::Transaction& transaction, Ino opened, Purpose purpose) {
  Memo memo;
  const auto numbered = [&](std::uint64_t seq) {
    if (purpose.was_withdrawn()) return;
    memo::Head head;
    head.set_call(purpose.call);
    auto& sent = *head.mutable_sent();
    sent.set_seq(seq);
    sent.set_session(client_.last_session());
    sent.set_opened(opened);
    sent.set_ino(purpose.ino);
    sent.set_written(purpose.written);
    sent.set_copied(purpose.copied);
    memo = memos_.put(head, transaction);
  };
  const auto check = [&] { return errors_.check_after_rollback(transaction, purpose.call); };
  Attempts attempts{[&](const wire::Transaction&) { return purpose.was_withdrawn() ? withdrawn() : Result<void>(); }};
  const AbandonedCalls::Waiting waiting(abandoned_, [&] {
    if (!purpose.was_withdrawn()) return Time::min();
    // The next worker must not send it either, nor make the call anew.
    const Memos::Together together(memos_);
    dirty_.settle({.call = purpose.call}, memo::Outcome::UNKNOWN);
    memo = {};
    return attempts.live_until;
  });
  auto answer = co_await client_.send(transaction, {.opened = opened,
                                                    .numbered = std::ref(numbered),
                                                    .check = std::ref(check),
                                                    .attempts = &attempts,
                                                    .is_write_back = purpose.is_write_back});
  const Memos::Together together(memos_);
  memo = {};
  if (answer && answer->error() == 0) dirty_.settle(purpose, memo::Outcome::DONE);
  co_return answer;
}

awaitable<Result<void>> MetadataStore::settle_own_changes() {
  const auto turn = co_await settling_.acquire();
  if (unsettled_.empty()) co_return Result<void>();
  auto arcs = std::exchange(unsettled_, {});
  auto done = co_await delegations_.flush();
  if (done) done = co_await settle_sums(client_, {arcs.begin(), arcs.end()});
  if (!done) unsettled_.merge(arcs);
  co_return done;
}

// ---- Queries ----

ArcNumber MetadataStore::arc_of(Ino ino, const wire::Query& query) {
  if (query.has_lookup()) return partitions_.arc_of({ino, query.lookup().name()});
  if (query.has_read_dir()) return partitions_.arc_of(ino, hash_after(query.read_dir().after()));
  return client_.arc_of_ino(ino);
}

std::optional<Result<wire::QueryAnswer>> MetadataStore::cached(const wire::Query& query) {
  if (const auto ino = subject_of_query(query); snapshots_.has(ino)) return snapshots_.known(ino, query);
  const auto kept = answers_.find(query);
  if (!kept) return std::nullopt;
  if (kept->error() != 0) return Error{static_cast<Errc>(kept->error()), kept->context()};
  // An answer that was built for this query need not be copied. Answers creates no const objects.
  if (kept.use_count() == 1) return std::move(*std::const_pointer_cast<wire::QueryAnswer>(kept));
  return *kept;
}

awaitable<Result<wire::QueryAnswer>> MetadataStore::ask(Ino ino, wire::Query query) {
  if (snapshots_.has(ino)) co_return co_await snapshots_.ask(ino, std::move(query));
  if (auto answer = cached(query)) co_return *std::move(answer);
  if (delegations_.is_enabled()) {
    if (auto answer = co_await delegations_.answer(query)) co_return *std::move(answer);
    if (delegations_.journal().is_dirty(ino))
      CO_TRY_VOID(co_await delegations_.flush_for_read(client_.arc_of_ino(ino)));
  }
  bool all_sent = false;
  for (int attempt = 0;; ++attempt) {
    const auto asked = answers_.asking();
    const auto arc = arc_of(ino, query);
    const auto sent = delegations_.journal().sent(arc);
    const bool is_held_up = delegations_.journal().is_held_up(arc);
    const auto closes = attrs_.closes();
    auto looked = co_await client_.look(arc, query);
    if (looked && attempt < kPlansMax && attrs_.predates_close(*looked, closes)) {
      REACHED("answer crosses the last close");
      continue;
    }
    // What is asked of one directory may tell of another: of what a name stands for.
    if (looked && delegations_.is_enabled() && !all_sent && delegations_.tells_of_change_since(*looked, sent)) {
      CO_TRY_VOID(co_await delegations_.flush_for_read(arc));
      all_sent = true;
      continue;
    }
    const auto error = looked ? static_cast<Errc>(looked->error()) : looked.code();
    if (error == Errc::elsewhere && attempt < kPlansMax) {
      const auto hash = query.has_lookup() ? name_hash(query.lookup().name()) : hash_after(query.read_dir().after());
      const auto only_hash = attempt < kPlansMax / 2 ? std::nullopt : std::optional(hash);
      CO_TRY_VOID(co_await partitions_.learn(ino, only_hash));
      continue;
    }
    CO_TRY(auto answer, std::move(looked));
    if (query.has_read_dir()) partitions_.clip(query.read_dir(), answer);
    attrs_.note_entries(ino, answer);
    // The arc does not recall what this mount's own journal is still going to change.
    if (!is_held_up) answers_.keep(query, answer, asked, arc);
    if (error != Errc::ok) co_return Error{error, answer.context()};
    co_return answer;
  }
}

awaitable<Result<wire::QueryAnswer>> MetadataStore::get_inode(Ino ino, GetInode how) {
  wire::Query query;
  auto& get = *query.mutable_get_inode();
  get.set_ino(ino);
  get.set_open(how == GetInode::opens);
  get.set_with_xattrs(how == GetInode::with_xattrs);
  CO_TRY(auto answer, co_await ask(ino, std::move(query)));
  attrs_.update(answer.inode().attr());
  co_return answer;
}

awaitable<Result<wire::Attr>> MetadataStore::get_attr(Ino ino) {
  CO_TRY(auto answer, co_await get_inode(ino, GetInode::plain));
  co_return answer.inode().attr();
}

Ino MetadataStore::parent_of(Ino dir) {
  const auto answer = answers_.about(dir);
  return answer ? answer->inode().attr().parent() : 0;
}

}  // namespace chordfs::fs
