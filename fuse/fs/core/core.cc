#include "fuse/fs/core/core.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "fuse/fs/handoff/contents.h"
#include "proto/base/at_end.h"
#include "proto/client/leases.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// The trash of a day is gone within seconds once a disk is full. One of millions of files takes longer.
constexpr Duration kTrashWaitMax = 30s, kTrashLookEvery = 250ms;

/// The inode or directory that it asks about.
Ino subject_of_query(const wire::Query& query) {
  return query.lookup().dir() | query.read_dir().dir() | query.get_inode().ino() | query.read_map().ino();
}
}  // namespace

const wire::Attr* attr_in(const wire::Answer& answer, Ino ino) {
  const wire::Attr* last = nullptr;
  for (const auto& attr : answer.attrs())
    if (attr.ino() == ino) last = &attr;
  return last;
}

wire::Transaction transaction_of(const Client& client, Ino ino, wire::Step step) {
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(client.arc_of_ino(ino));
  *part.add_steps() = std::move(step);
  return transaction;
}

std::vector<wire::Transaction> transactions_of(std::map<ArcNumber, std::vector<wire::Step>> steps) {
  std::vector<wire::Transaction> transactions;
  for (auto& [arc, all] : steps)
    for (std::size_t i = 0; i < all.size(); ++i) {
      if (i % kStepsPerPartMax == 0) transactions.emplace_back().add_parts()->set_arc(arc);
      *transactions.back().mutable_parts(0)->add_steps() = std::move(all[i]);
    }
  return transactions;
}

Core::Core(Client& ring_client, CacheSizes cache_sizes, Memos& mount_memos)
    : client(ring_client),
      sizes(cache_sizes),
      memos(mount_memos),
      tasks(ring_client.runtime()),
      names(cache_sizes.names),
      partitions(ring_client),
      owned(ring_client, cache_sizes.owned_bytes, [this](Ino ino) { return inodes.contains(ino); }),
      answers(ring_client, owned, cache_sizes.answer_bytes),
      directories(cache_sizes.directories),
      closed_versions(cache_sizes.versions),
      maps_(cache_sizes.map_bytes),
      journal_(ring_client, tasks, memos,
               {.lost = [this](const Journal::Loss& loss) { lose_names(loss); },
                .no_room = [this] { own_nothing_for_now(); },
                .last_call = [this] { last_call(); }}) {}

std::shared_ptr<InodeState> Core::find_inode(Ino ino) {
  auto found = inodes.find(ino);
  return found == inodes.end() ? nullptr : found->second;
}

// ---- The session ----

awaitable<Result<void>> Core::open_session(std::string name) {
  name_ = std::move(name);
  CO_TRY_VOID(co_await client.open_session(name_));
  ++session;
  co_return Result<void>();
}

void Core::resume_session(std::string name) {
  name_ = std::move(name);
  session = first_number(memos.generation());
  forgot_owned_ = true;
  journal_.inherit();
}

void Core::note_loss(InodeState& state, const Error& why) {
  memo::Head head;
  auto& loss = *head.mutable_loss() = loss_of(why);
  loss.set_ino(state.ino);
  loss.set_session(state.failures.lost_session());
  memos.replace(state.loss, head);
}

void Core::fail_handles(InodeState& state, std::uint64_t up_to_session, std::string_view why) {
  const Error error{Errc::io_error, fmt::format("inode {:x}: {}", state.ino, why)};
  const Memos::Together together(memos);
  state.failures.lose_session(up_to_session, error);
  note_loss(state, error);
  if (!state.writing.unsent().empty()) incomplete_.put(state.ino, {});
  state.writing.clear();
  count_unsent(state);
}

awaitable<Result<void>> Core::replace_session(std::uint64_t expired) {
  if (lost_ < expired) {
    lost_ = expired;
    forget_owned();
    const Memos::Together together(memos);
    // A lock on one file may stand for others, as that of a database for its log. What was written under it must not
    // arrive while another mount has it.
    const bool had_locks = lock_owners > 0;
    for (auto& [ino, state] : inodes) {
      state->writer.named(std::nullopt, 0);
      const bool unsent = !state->writing.unsent().empty();
      if (state->locks.lose_session())
        fail_handles(*state, expired, "the session expired: its locks are lost");
      else if (unsent && (had_locks || !client.leases()))
        fail_handles(*state, expired, "the session expired: what was not synced is lost");
      else if (unsent)
        state->writer.written_in(client.last_session());
    }
  }
  auto turn = co_await replacing_.acquire();
  if (session != expired) co_return Result<void>();
  spdlog::warn("the session has expired; opening a new one");
  CO_TRY_VOID(co_await client.open_session(name_));
  ++session;
  co_return Result<void>();
}

awaitable<Result<wire::Answer>> Core::transact(wire::Transaction transaction, Ino opened, Purpose purpose) {
  CO_TRY_VOID(co_await confirm_locks());
  auto present = session;
  auto answer = co_await change(transaction, opened, purpose);
  if (answer.code() != Errc::session_closed) co_return answer;
  CO_TRY_VOID(co_await replace_session(present));
  co_return co_await change(transaction, opened, purpose);
}

void Core::settle(const Purpose& purpose, memo::Outcome::Kind how) {
  outcomes.note(purpose.call, how, purpose.ino);
  if (auto inode = purpose.written != 0 ? find_inode(purpose.ino) : nullptr)
    inode->written.forget_up_to(purpose.written);
}

awaitable<Result<wire::Answer>> Core::send(const wire::Transaction& transaction, Ino opened, Purpose purpose) {
  Memo memo;
  const auto numbered = [&](std::uint64_t seq) {
    memo::Head head;
    head.set_call(purpose.call);
    auto& sent = *head.mutable_sent();
    sent.set_seq(seq);
    sent.set_session(client.last_session());
    sent.set_opened(opened);
    sent.set_ino(purpose.ino);
    sent.set_written(purpose.written);
    memo = memos.put(head, transaction);
  };
  auto answer = co_await client.send(transaction, {.opened = opened, .numbered = std::ref(numbered)});
  const Memos::Together together(memos);
  memo = {};
  if (answer && answer->error() == 0) settle(purpose, memo::Outcome::DONE);
  co_return answer;
}

bool Core::changes_snapshot(const wire::Transaction& transaction) const {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps())
      if (snapshots.has(changed_inode(step))) return true;
  return false;
}

awaitable<bool> Core::wait_for_trash(Time since) {
  // If so long a wait has brought no room, the next writers hear of the full disk at once.
  if (runtime().now() >= since + kTrashWaitMax) trash_gives_way_ = {runtime().now() + kTrashWaitMax, false};
  {
    auto turn = co_await asking_trash_.acquire();
    if (!trash_gives_way_ || runtime().now() >= trash_gives_way_->first + kTrashLookEvery) {
      const auto nodes = co_await client.walk();
      trash_gives_way_ = {runtime().now(), nodes && std::ranges::any_of(*nodes, &wire::Status::trash_gives_way)};
    }
  }
  if (!trash_gives_way_->second) co_return false;
  co_await runtime().sleep(kTrashLookEvery);
  co_return true;
}

awaitable<Result<wire::Answer>> Core::change(const wire::Transaction& transaction, Ino opened, Purpose purpose) {
  if (changes_snapshot(transaction)) co_return Error{Errc::read_only, "a snapshot cannot be changed"};
  const auto present = session;
  if (owns_directories) co_await prepare(transaction);
  if (forgot_owned_) co_await end_forgotten(transaction);
  // The arc does not recall a lease for a change by the mount that holds it. An answer that is on its way meanwhile may
  // show the state before the change or after it, so it is not kept.
  const Answers::OwnChange changing(answers, transaction);
  std::vector<std::multiset<Ino>::iterator> inos;
  Owned::GivenUp reserved;
  if (owns_directories) {
    do {
      if (auto answer = co_await change_owned(transaction, purpose)) co_return *std::move(answer);
      CO_TRY_VOID(co_await give_up_concerned(transaction, reserved));
      // Meanwhile another program's call may have made this mount an owner.
    } while (is_owning(transaction) || !owned.concerned(transaction).empty());
    for (const auto& part : transaction.parts())
      for (const auto& step : part.steps()) inos.push_back(changing_.insert(changed_inode(step)));
  }
  const AtEnd changed_now([&] {
    for (const auto& ino : inos) changing_.erase(ino);
    changed_.notify_all();
  });
  if (has_expired(present)) co_return Error{Errc::session_closed, "the session has expired"};
  CO_TRY_VOID(check_replacing(transaction));
  const auto asked = answers.asking();
  // Unlike a block, a transaction that met a full disk is not sent again: an earlier try may have been carried out.
  auto answer = co_await send(transaction, opened, purpose);
  give_up(std::move(reserved));
  const bool alone = answers.unchanged_since(transaction, asked);
  answers.changed(transaction);
  if (answer && alone) answers.keep(transaction, *answer);
  if (answer.code() == Errc::elsewhere) CO_TRY_VOID(co_await partitions.learn(transaction));
  co_return answer;
}

awaitable<Result<wire::Answer>> Core::transact_data(wire::Transaction transaction, Purpose purpose) {
  auto present = session;
  CO_TRY_VOID(co_await confirm_locks());
  if (session != present) co_return Error{Errc::session_closed, "the session has expired"};
  auto answer = co_await change(transaction, 0, purpose);
  if (answer.code() != Errc::session_closed) co_return answer;
  CO_TRY_VOID(co_await replace_session(present));
  co_return answer;
}

awaitable<Result<void>> Core::confirm_locks() {
  if (lock_owners == 0) co_return Result<void>();
  co_return co_await confirm_session();
}

awaitable<Result<void>> Core::confirm_session() {
  auto present = session;
  auto sure = co_await client.confirm_session();
  if (sure.code() != Errc::session_closed) co_return sure;
  co_return co_await replace_session(present);
}

awaitable<Result<wire::Answer>> Core::transact_step(wire::Step step, Ino ino, Purpose purpose) {
  co_return co_await transact(transaction_of(client, ino, std::move(step)), 0, purpose);
}

// ---- Questions ----

ArcNumber Core::arc_of(Ino ino, const wire::Query& query) {
  if (query.has_lookup()) return partitions.arc_of({ino, query.lookup().name()});
  if (query.has_read_dir()) return partitions.arc_of(ino, hash_after(query.read_dir().after()));
  return client.arc_of_ino(ino);
}

std::optional<Result<wire::QueryAnswer>> Core::known(const wire::Query& query) {
  if (const auto ino = subject_of_query(query); snapshots.has(ino)) return snapshots.known(ino, query);
  const auto kept = answers.find(query);
  if (!kept) return std::nullopt;
  if (kept->error() != 0) return Error{static_cast<Errc>(kept->error()), kept->context()};
  return *kept;
}

/// The arc may not have heard yet what this mount has changed of these inodes.
bool Core::tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const {
  const auto is_old = [&](const wire::Attr& attr) { return attr.ino() != 0 && journal_.last_about(attr.ino()) > sent; };
  return is_old(answer.attr()) || is_old(answer.inode().attr()) ||
         std::ranges::any_of(answer.entries(), [&](const auto& entry) { return is_old(entry.attr()); });
}

awaitable<Result<wire::QueryAnswer>> Core::ask(Ino ino, wire::Query query) {
  if (snapshots.has(ino)) co_return co_await snapshots.ask(ino, std::move(query));
  if (auto answer = known(query)) co_return *std::move(answer);
  if (owns_directories) {
    if (auto answer = co_await ask_owned(query)) co_return *std::move(answer);
    if (journal_.is_dirty(ino)) CO_TRY_VOID(co_await flush_journal(ino));
  }
  bool all_sent = false;
  for (int attempt = 0;; ++attempt) {
    const auto asked = answers.asking();
    const auto arc = arc_of(ino, query);
    const auto sent = journal_.sent(arc);
    auto looked = co_await client.look(arc, query);
    // What is asked of one directory may tell of another: of what a name stands for.
    if (looked && owns_directories && !all_sent && tells_of_change_since(*looked, sent)) {
      CO_TRY_VOID(co_await journal_.flush({arc}));
      all_sent = true;
      continue;
    }
    const auto error = looked ? static_cast<Errc>(looked->error()) : looked.code();
    if (error == Errc::elsewhere && attempt < kPlansMax) {
      CO_TRY_VOID(co_await partitions.learn(ino));
      continue;
    }
    CO_TRY(auto answer, std::move(looked));
    answers.keep(query, answer, asked, arc);
    if (error != Errc::ok) co_return Error{error, answer.context()};
    co_return answer;
  }
}

awaitable<Result<wire::QueryAnswer>> Core::get_inode(Ino ino, GetInode how) {
  wire::Query query;
  auto& get = *query.mutable_get_inode();
  get.set_ino(ino);
  get.set_open(how == GetInode::opens);
  get.set_with_xattrs(how == GetInode::with_xattrs);
  CO_TRY(auto answer, co_await ask(ino, std::move(query)));
  saw(answer.inode().attr());
  co_return answer;
}

Ino Core::parent_of(Ino dir) {
  const auto answer = answers.about(dir);
  return answer ? answer->inode().attr().parent() : 0;
}

awaitable<Result<wire::Attr>> Core::get_attr(Ino ino) {
  CO_TRY(auto answer, co_await get_inode(ino, GetInode::plain));
  co_return answer.inode().attr();
}

// ---- What was learnt ----

void Core::saw(const wire::Attr& attr) {
  // The attributes tell only that there is a default access control list. Namespace::traits() asks for the list itself
  // when something is made in the directory.
  if (attr.default_acl())
    directories.erase(attr.ino());
  else if (attr.type() == wire::FILE_DIRECTORY)
    directories.put(attr.ino(), {attr.mode(), attr.gid(), {}, attr.flags()});
  if (attr.acl())
    no_acls_.erase(attr.ino());
  else
    no_acls_.put(attr.ino(), runtime().now());
  if (auto state = find_inode(attr.ino())) state->saw(attr);
}

Core::Asking Core::asking() {
  return {answers.asking(), runtime().now()};
}

void Core::note_writer(InodeState& inode, const wire::Attr& attr, Asking asked) {
  const bool ours = attr.writer() != 0 && attr.writer() == client.last_session() && !has_expired(session);
  const bool recalled = inode.writer.is_recalled() || answers.forgotten_since(inode.ino, asked.clock);
  // If the answer took longer than a lease lasts, the arc may have named another writer since, without this mount
  // hearing of it.
  const bool late = runtime().now() > asked.at + kLeaseFor;
  const bool hears = ours && !recalled && !late;
  inode.writer.named(ours ? std::optional(attr.written_as()) : std::nullopt,
                     hears ? client.lease_stamp(client.arc_of_ino(inode.ino)) : 0);
}

bool Core::may_write_behind(const InodeState& inode) {
  if (!client.leases()) return true;
  return client.holds(client.arc_of_ino(inode.ino), inode.writer.lease());
}

bool Core::without_acl(Ino ino) {
  auto* seen = no_acls_.find(ino);
  return seen && runtime().now() - *seen < kNoAclFor;
}

void Core::changed(const wire::Attr& attr) {
  saw(attr);
  if (auto state = find_inode(attr.ino())) {
    state->pages.changed_here(attr.version());
  } else if (auto* version = closed_versions.find(attr.ino())) {
    KernelPages pages(*version);
    pages.changed_here(attr.version());
    *version = pages.version();
  }
}

void Core::changed(const wire::Answer& answer) {
  for (const auto& attr : answer.attrs()) changed(attr);
}

wire::Attr Core::shown(const wire::Attr& attr) {
  auto state = find_inode(attr.ino());
  auto shown = state ? state->writing.shown(attr) : attr;
  if (const auto* read = accessed.find(attr.ino()); read && *read > shown.ctime())
    shown.set_atime(std::max(shown.atime(), *read));
  return shown;
}

void Core::remember(InodeState& inode, std::uint64_t index, std::shared_ptr<const MapPiece> piece) {
  inode.contents.remember(index, piece);
  if (piece->record) return;
  const auto cost = kPieceCost + piece->extents.size() * kExtentCost + piece->loose;
  maps_.put({inode.ino, index}, std::move(piece), cost);
}

void Core::count_unsent(InodeState& state) {
  if (state.writing.unsent().empty()) {
    const Memos::Together together(memos);
    state.written.forget_up_to(state.written.last());
    state.writer.nothing_unsent();
  }
  written_memo_bytes += static_cast<std::uint64_t>(state.written.grown());
  unsent_bytes += static_cast<std::uint64_t>(state.writing.grown());
  unsent_changed.notify_all();
}

}  // namespace chordfs::fs
