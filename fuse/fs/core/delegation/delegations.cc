#include "fuse/fs/core/delegation/delegations.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "fuse/fs/core/metadata_store.h"
#include "fuse/fs/core/transactions.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/tree/names/delegation.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {

/// After the nodes' disks were seen to be nearly full.
constexpr Duration kNothingFor = 30s;

/// A mount that looks at a directory is likely to go on below it. So a recall also returns the subdirectories that
/// have not been used for this long.
constexpr Duration kActiveFor = 1s;
constexpr Duration kIdleCheckEvery = 1s;

/// Programs take locks between hosts by making a name. O_EXCL cannot be the sign of that, because git, tar and rsync
/// use it for every file.
bool may_take_lock(const wire::Step& step) {
  const std::string_view name = step.insert().name();
  return step.has_link() || (step.insert().expected() == 0 &&
                             (name.ends_with("lock") || name.ends_with(".lck") || name.ends_with(".pid")));
}

}  // namespace

Delegations::Delegations(const Parts& parts)
    : client_(parts.client),
      memos_(parts.memos),
      outcomes_(parts.outcomes),
      tasks_(parts.tasks),
      records_(parts.records),
      answers_(parts.answers),
      kernel_cache_(parts.kernel_cache),
      inodes_(parts.inodes),
      dirty_(parts.dirty),
      errors_(parts.errors),
      abandoned_(parts.abandoned),
      session_(parts.session),
      metadata_(parts.metadata),
      journal_(parts.client, parts.tasks, parts.memos,
               {.lost = [this](const JournalLoss& loss) { handle_loss(loss); },
                .revoked = [this](ArcNumber arc) { release_arc(arc); },
                .no_room = [this] { suspend(); },
                .last_call = [this] { before_batch_(); },
                .blocks_failed = [this](Ino file) { release_file(file); }}),
      acquirer_({client_, tasks_, records_, answers_, inodes_, session_, metadata_, journal_, policy_},
                {.revalidate = [this](ArcNumber arc) { return revalidate(arc); },
                 .loaded =
                     [this](DelegatedRecords::Dropped unused) {
                       release(std::move(unused));
                       release_excess();
                     }}) {}

void Delegations::start() {
  if (is_enabled()) tasks_.spawn("return idle delegations", return_idle());
}

awaitable<void> Delegations::return_idle() {
  for (;;) {
    co_await client_.runtime().sleep(kIdleCheckEvery);
    release(records_.drop_unused(client_.runtime().now() - kReturnAfter));
    if (records_.empty()) acquirer_.end_run();
  }
}

void Delegations::resume() {
  has_forgotten_ = true;
  journal_.inherit();
}

awaitable<Result<void>> Delegations::inherited_committed(CallNumber call) {
  if (const auto outcome = outcomes_.has(call) ? outcomes_.of(call) : memo::Outcome();
      outcome.awaited() != 0 && journal_.is_inherited(outcome.awaited())) {
    wire::Part change;
    change.set_arc(outcome.arc());
    CO_TRY_VOID(co_await committed(change, outcome.awaited(),
                                   {.call = call, .is_withdrawn = [&] { return abandoned_.contains(call); }}));
  }
  CO_TRY_VOID(co_await journal_.flush_inherited());
  co_return errors_.check_inherited();
}

awaitable<std::optional<Result<wire::Answer>>> Delegations::apply(const wire::Transaction& transaction, Purpose purpose,
                                                                  DelegationAcquirer::ArcChange& change) {
  if (!is_enabled()) co_return std::nullopt;
  do {
    if (auto answer = co_await apply_locally(transaction, purpose)) co_return answer;
    CO_TRY_VOID(co_await release_touched(transaction));
    // Another program's call may have acquired a delegation meanwhile.
  } while (acquirer_.is_acquiring(transaction) || !records_.touched_by(transaction).empty());
  change.begin(transaction);
  co_return std::nullopt;
}

void Delegations::note_answer(const wire::Transaction& transaction, const Result<wire::Answer>& answer) {
  if (!is_enabled()) return;
  const auto& steps = transaction.parts(0).steps();
  if (std::ranges::any_of(steps, [](const auto& step) { return directory_of(step) != 0; })) acquirer_.end_run();
  // The transaction may still be applied, behind the back of a record that is loaded meanwhile. Only the next log entry
  // of this session rules that out, as the next grant is one.
  if (answer.code() == Errc::unavailable || answer.code() == Errc::timed_out)
    for (const auto& part : transaction.parts()) release(records_.drop_arc(part.arc()));
  if (!answer) return;
  for (const auto& attr : answer->attrs())
    if (attr.type() == wire::FILE_DIRECTORY && !tree::may_be_delegated(attr, client_.runtime().wall_now()))
      policy_.note_synchronous(attr.ino());
}

awaitable<std::optional<Result<wire::Answer>>> Delegations::apply_locally(const wire::Transaction& wanted,
                                                                          Purpose purpose) {
  while (acquirer_.is_acquiring(wanted)) co_await acquirer_.wait_for_change();
  if (records_.empty() || !is_alone(wanted)) co_return std::nullopt;
  const auto arc = wanted.parts(0).arc();
  if (records_.has_lapsed(arc)) co_await revalidate(arc);
  // If the journal is lost with a commit in it, the file's handles fail. So without a lease the arc is asked first.
  if (!records_.is_arc_leased(arc) && records_.has_contents(wanted.parts(0).steps(0).commit().ino())) {
    const auto sure = co_await confirm(arc);
    if (!sure && sure.code() != Errc::overtaken) co_return sure.error();
  }
  if (auto room = co_await journal_.wait_for_room(arc); !room) co_return room.error();
  // An arc may not have heard yet that the session is over. The journal would be lost with it.
  if (!client_.is_session_sure()) co_return std::nullopt;
  if (purpose.was_withdrawn()) co_return withdrawn();
  CO_TRY_VOID(errors_.check_after_rollback(wanted, purpose.call));
  const bool leased = records_.is_arc_leased(arc);
  // The journal would end the memos of dirty data, which is still dirty if the change is withdrawn.
  if ((!leased || purpose.write_through) && purpose.is_withdrawn && purpose.written != 0) co_return std::nullopt;
  auto transaction = wanted;
  auto answer = records_.apply(transaction);
  if (!answer) co_return std::nullopt;
  const bool write_through = (purpose.write_through || std::ranges::any_of(wanted.parts(0).steps(), may_take_lock)) &&
                             !planted(Defect::shared_name_behind);
  const auto code = static_cast<Errc>(answer->error());
  Journal::Position position = 0;
  if (code == Errc::ok) {
    REACHED("change enters the journal");
    answers_.changed(wanted);
    acquirer_.note_local_change();
    const bool is_awaited = !leased || write_through;
    const auto settle = [&] {
      errors_.note_new_change();
      dirty_.settle(purpose, memo::Outcome::IN_JOURNAL);
      if (is_awaited) outcomes_.note_awaited(purpose.call, arc, journal_.end());
    };
    position = journal_.add(std::move(transaction), settle, purpose.pending, is_awaited);
  }
  release_excess();
  if (!leased || (write_through && code == Errc::ok)) {
    // Without a lease this mount would not hear a recall, so the arc itself must confirm the delegation. If that is
    // gone, the change is sent like one in any other directory.
    const auto sure = code == Errc::ok ? co_await committed(wanted.parts(0), position, purpose) : co_await confirm(arc);
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) outcomes_.forget(purpose.call);
    if (sure.code() == Errc::overtaken) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  if (code != Errc::ok && code != Errc::stale) co_return Error{code, answer->context()};
  co_return *std::move(answer);
}

awaitable<Result<void>> Delegations::committed(const wire::Part& change, Journal::Position position,
                                               const Purpose& purpose) {
  std::optional<Time> live_until;
  const auto withdraw = [&] {
    if (live_until) return *live_until;
    REACHED("change is withdrawn from the journal");
    const Memos::Together together(memos_);
    live_until = journal_.withdraw(change.arc(), position);
    outcomes_.note(purpose.call, memo::Outcome::UNKNOWN);
    // The cached records contain the change.
    release_arc(change.arc());
    for (const auto& step : change.steps()) inodes_.forget_version(changed_inode(step));
    return *live_until;
  };
  const AbandonedCalls::Waiting waiting(abandoned_, [&] { return purpose.was_withdrawn() ? withdraw() : Time::min(); });
  const auto done = co_await journal_.committed(change.arc(), position);
  if (done.code() != Errc::unavailable || !purpose.is_withdrawn) co_return live_until ? withdrawn() : done;
  auto& runtime = client_.runtime();
  if (const auto until = withdraw(); runtime.now() < until) co_await runtime.sleep(until - runtime.now());
  co_return done;
}

awaitable<Result<void>> Delegations::confirm(ArcNumber arc) {
  CO_TRY_VOID(co_await journal_.flush({arc}));
  wire::Transaction check;
  *check.add_parts() = records_.check_for(arc);
  if (check.parts(0).owned().empty())
    co_return Error{Errc::overtaken, "this mount holds no delegation in the arc any more"};
  auto answer = co_await client_.transact(std::move(check), 0);
  if (answer.code() == Errc::overtaken) release(records_.drop_arc(arc));
  if (!answer) co_return answer.error();
  co_return Result<void>();
}

awaitable<Result<void>> Delegations::confirm_by_read(Ino ino) {
  const auto arc = client_.arc_of_ino(ino);
  const auto dir = records_.directory_over(ino);
  // Only a log entry would tell whether the session has expired, and full disks take none. Reads need no delegation.
  if (!client_.is_session_sure()) {
    release(records_.drop_arc(arc));
    co_return Error{Errc::overtaken, "the session may have expired"};
  }
  if (dir == 0) co_return co_await confirm(arc);
  const auto held = records_.delegation_of(dir);
  if (journal_.is_dirty(dir)) CO_TRY_VOID(co_await journal_.flush_for_read(arc));
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  CO_TRY(const auto answer, co_await client_.look(arc, std::move(query)));
  const auto& attr = answer.inode().attr();
  if (attr.writer() == client_.last_session() && attr.written_as() == held.written_as() &&
      records_.directory_over(ino) == dir)
    co_return Result<void>();
  co_return co_await confirm(arc);
}

awaitable<std::optional<Result<wire::QueryAnswer>>> Delegations::answer(const wire::Query& query) {
  const auto ino = records_.subject_of(query);
  if (ino == 0) co_return std::nullopt;
  revalidate_later(client_.arc_of_ino(ino));
  if (!records_.is_leased(ino)) {
    const auto present = session_.number();
    const auto sure = co_await confirm_by_read(ino);
    if (sure.code() == Errc::session_closed) CO_TRY_VOID(co_await session_.replace(present));
    if (sure.code() == Errc::overtaken || sure.code() == Errc::session_closed) co_return std::nullopt;
    if (!sure) co_return sure.error();
  }
  const auto answer = records_.answer(query, DelegatedRecords::Valid::by_arc);
  if (!answer) co_return std::nullopt;
  co_return accepted(Result<wire::QueryAnswer>(*answer));
}

/// The arc may not have heard yet what this mount has changed of these inodes.
bool Delegations::tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const {
  const auto is_old = [&](const wire::Attr& attr) { return attr.ino() != 0 && journal_.last_about(attr.ino()) > sent; };
  return is_old(answer.attr()) || is_old(answer.inode().attr()) ||
         std::ranges::any_of(answer.entries(), [&](const auto& entry) { return is_old(entry.attr()); });
}

awaitable<Result<void>> Delegations::flush_pending_blocks(Ino file) {
  if (journal_.has_pending_blocks(file)) co_return co_await flush(file);
  co_return Result<void>();
}

awaitable<Result<void>> Delegations::release_touched(const wire::Transaction& transaction) {
  const auto& first = transaction.parts(0).steps();
  // A file that keeps its names stays under its directory's delegation, so the kernel may go on caching it.
  const bool keeps_names = is_alone(transaction) && std::ranges::none_of(first, directory_of);
  for (const auto ino : records_.touched_by(transaction)) {
    auto dropped = records_.drop(ino);
    if (keeps_names && dropped.directories.empty()) {
      kernel_caches_until_ = std::max(kernel_caches_until_, kernel_cache_.until(ino));
      invalidate(ino);
    } else {
      release_early(std::move(dropped));
    }
  }
  Journal::ArcSet needed;
  for (const auto& part : transaction.parts()) needed.insert(part.arc());
  co_return co_await journal_.flush(std::move(needed));
}

awaitable<void> Delegations::revalidate(ArcNumber arc) {
  if (!records_.has_lapsed(arc)) co_return;
  auto turn = co_await revalidating_.try_emplace(arc, 1).first->second.acquire();
  while (records_.has_lapsed(arc)) {
    const auto lease = client_.lease_stamp(arc);
    if (!co_await confirm(arc)) co_return;
    records_.renewed(arc, lease);
  }
}

/// Revalidation is a log entry, and a read must not wait for one: the nodes' disks may be full.
void Delegations::revalidate_later(ArcNumber arc) {
  if (!records_.has_lapsed(arc) || !revalidating_later_.insert(arc).second) return;
  tasks_.spawn("revalidate delegations", [](Delegations& self, ArcNumber lapsed) -> awaitable<void> {
    const AtEnd ended([&] { self.revalidating_later_.erase(lapsed); });
    co_await self.revalidate(lapsed);
  }(*this, arc));
}

void Delegations::suspend() {
  acquirer_.suspend_for(kNothingFor);
  release(records_.drop_all());
}

awaitable<Result<void>> Delegations::flush_for_unmount(Time until) {
  // A grant that is still on its way is returned with the others.
  co_await acquirer_.wait_for_background();
  release(records_.drop_all());
  while (!co_await journal_.flush(journal_.dirty_arcs())) {
    const auto left = journal_.dirty_changes();
    if (left == 0) break;
    if (client_.runtime().now() < until) continue;
    const Error lost{Errc::unavailable,
                     fmt::format("the last {} changes are lost, because no node accepted them in time", left)};
    journal_.give_up(lost);
    co_return lost;
  }
  co_return Result<void>();
}

bool Delegations::recall(Ino ino) {
  if (!records_.holds(ino) || planted(Defect::owner_goes_on)) return false;
  auto dropped = records_.drop_tree(ino, client_.runtime().now() - kActiveFor);
  policy_.note_ended(ino, dropped.directories.front().changes);
  release(std::move(dropped));
  return true;
}

void Delegations::release(DelegatedRecords::Dropped dropped) {
  // Once the arc has heard of this, others change these inodes without asking this mount, unless it has a lease.
  for (const auto& dir : dropped.directories)
    if (!dir.leased) journal_.hold_until(kernel_cache_.until(dir.ino));
  for (const auto file : dropped.files) journal_.hold_until(kernel_cache_.until(file));
  if (!dropped.directories.empty()) journal_.hold_until(kernel_caches_until_);
  for (auto& transaction : transactions_of(std::move(dropped.steps))) journal_.add(std::move(transaction));
  for (const auto& dir : dropped.directories) invalidate(dir.ino);
  for (const auto file : dropped.files) invalidate(file);
}

void Delegations::release_early(DelegatedRecords::Dropped dropped) {
  for (const auto& dir : dropped.directories) policy_.note_ended(dir.ino, dir.changes);
  release(std::move(dropped));
}

/// The arc does not know that this mount has cached the inode, and would not recall that.
void Delegations::invalidate(Ino ino) {
  answers_.forget(ino);
  const auto inode = inodes_.find(ino);
  if (!inode) return;
  inode->pages.recalled();
  inode->pages.keep_under(0);
  inodes_.invalidate_pages(ino);
}

void Delegations::release_excess() {
  while (const auto dir = records_.least_used()) release_early(records_.drop(*dir));
}

void Delegations::forget_all() {
  auto dropped = records_.drop_all();
  dropped.steps.clear();
  release(std::move(dropped));
}

awaitable<void> Delegations::end_forgotten(const wire::Transaction& transaction) {
  if (is_alone(transaction)) co_return;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto dir = directory_of(step);
      if (dir == 0 || records_.holds(dir)) continue;
      const auto attr = co_await metadata_.get_attr(dir);
      if (!attr || attr->writer() != client_.last_session() || records_.holds(dir) || acquirer_.is_acquiring(dir))
        continue;
      answers_.forget(dir);
      journal_.add(transaction_of(client_, dir, end_of_writing(dir, attr->writer(), attr->written_as())));
    }
}

void Delegations::handle_loss(const JournalLoss& loss) {
  // The cached records contain the lost changes, so they must go.
  if (loss.arc) {
    release_arc(*loss.arc);
  } else {
    forget_all();
    has_forgotten_ = true;
  }
  // The arc may have lost the return of a delegation.
  if (loss.cause == LossCause::rollback) has_forgotten_ = true;
  for (const auto ino : loss.changed) answers_.forget(ino);
  errors_.record(loss);
}

}  // namespace chordfs::fs
