// TreeService: what requests wait for: other transactions, locks, and sessions that write a file or keep its locks.
#include <algorithm>

#include "daemon/node/metadata/tree_service.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/reached.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
constexpr Duration kLockPause = 50ms;

Error timed_out_behind_writer(std::uint64_t ino) {
  return {Errc::timed_out,
          fmt::format("inode {:x}: timed out waiting for the mount that writes it to flush its data", ino)};
}
}  // namespace

awaitable<void> TreeService::wait_for_change(ArcNumber number) {
  if (auto arc = arcs_.find(number)) co_await arc->changed.wait_for(runtime_, kLockPause);
}

awaitable<void> TreeService::wait_until_free(ArcNumber arc, Session session, wire::Part& part) {
  auto& steps = *part.mutable_steps();
  const auto lock = std::ranges::find_if(steps, &wire::Step::has_set_lock);
  if (lock == steps.end()) {
    co_await wait_for_change(arc);
    co_return;
  }
  auto& wanted = *lock->mutable_set_lock();
  wire::Query query;
  auto& find = *query.mutable_find_locks();
  find.set_ino(wanted.ino());
  *find.mutable_lock() = wanted.lock();
  find.mutable_lock()->set_session(session);
  auto found = co_await ask(arcs_, arc, std::move(query));
  if (found && has_delegation(*found))
    wanted.set_in_vain(!co_await recall_lock_delegations(wanted.ino(), *found));
  else
    co_await wait_for_change(arc);
}

void TreeService::recall_if_delegated(std::uint64_t ino, const wire::FileLock& lock) {
  if (lock.kind() == wire::FileLock::KEPT) leases_.recall(lock.session(), {RecallKind::locks, ino});
}

LockService::InTheWay TreeService::on_conflict(ArcNumber arc, std::uint64_t ino) {
  return [this, arc, ino](const wire::FileLock& lock) {
    sessions_.doubt(arc, lock.session());
    revoker_.revoke_later_if_silent(arc, ino, lock.session());
    recall_if_delegated(ino, lock);
  };
}

awaitable<std::unique_ptr<LockService::Ticket>> TreeService::queue_for_lock(ArcNumber arc,
                                                                            const wire::Identity& identity,
                                                                            wire::Part& part) {
  if (part.steps().empty() || !part.steps(0).set_lock().may_queue()) co_return nullptr;
  auto& step = *part.mutable_steps(0)->mutable_set_lock();
  // Mounts number their own waits from 1 on.
  const auto waiter = ~identity.seq();
  auto ticket = std::make_unique<LockService::Ticket>(locks_, arc, step.ino(), identity.session(), waiter);
  wire::AwaitLock wanted;
  wanted.set_ino(step.ino());
  wanted.set_waiter(waiter);
  *wanted.mutable_lock() = step.lock();
  wanted.mutable_lock()->set_session(identity.session());
  // The tree decides, so an outdated read does no harm. Silent holders are left to the polls that follow.
  const auto on_holder = [&](const wire::FileLock& lock) {
    REACHED("lock request waits at the leader");
    recall_if_delegated(step.ino(), lock);
  };
  const auto found =
      co_await locks_.await_lock(arc, std::move(wanted), on_holder, LockService::kQueuedMax, Arcs::Confirmed::lately);
  if (!found || !found->locks().empty()) co_return nullptr;
  step.set_waiter(waiter);
  co_return ticket;
}

bool TreeService::has_delegation(const wire::QueryAnswer& found) {
  return std::ranges::count(found.locks(), wire::FileLock::KEPT, &wire::FileLock::kind) > 0;
}

awaitable<bool> TreeService::recall_lock_delegations(std::uint64_t ino, const wire::QueryAnswer& found) {
  bool is_pending = false, is_in_vain = false;
  for (const auto& lock : found.locks()) {
    if (lock.kind() != wire::FileLock::KEPT) continue;
    const auto outcome = leases_.recall(lock.session(), {RecallKind::locks, ino});
    is_pending |= outcome == Recalled::pending;
    is_in_vain |= outcome == Recalled::silent || outcome == Recalled::overdue;
  }
  // Live holders go first, so that the refusal names a silent one, whose locks can then be revoked.
  if (is_pending) co_await leases_.wait_for_letting_go();
  co_return is_pending || !is_in_vain;
}

awaitable<bool> TreeService::await_releases(const wire::ArcQuery& request, Time until) {
  const auto found = co_await ask(arcs_, request.arc(), request.query(), kAnswerWithin, Arcs::Confirmed::lately);
  if (!found || found->error() != 0) co_return false;
  std::set<Session> holders;
  for (const auto& lock : found->locks()) holders.insert(lock.session());
  holders.erase(request.session());
  REACHED_IF(!holders.empty(), "holder of a lock is asked for its releases");
  const bool knows_all = static_cast<std::size_t>(found->locks_size()) < tree::kBlockersToldMax;
  const auto outcome =
      co_await leases_.recall_from_all(std::move(holders), RecallKind::releases, {.silence = 0s}, until);
  co_return outcome == Recalled::returned&& knows_all;
}

awaitable<bool> TreeService::revoke_silent_holder(ArcNumber arc, std::uint64_t ino, const wire::QueryAnswer& found) {
  for (const auto& lock : found.locks())
    if (co_await revoker_.revoke_if_silent(arc, ino, lock.session())) co_return true;
  co_return false;
}

awaitable<Result<void>> TreeService::wait_for_writer(ArcNumber arc, wire::Attr file, Time until) {
  const auto outcome = leases_.recall(file.writer(), {RecallKind::writes, file.ino()}, file.written_as());
  const bool is_unheard = session_table_.of(file.writer()).lease_missed != SessionEntry::kNever;
  // An unmount leaves the write delegations of files that were only created, and a closed session commits nothing more.
  if (outcome != Recalled::pending || (is_unheard && sessions_.is_closed(file.writer()))) {
    wire::Operation operation;
    operation.mutable_execute()->set_arc(arc);
    *operation.mutable_execute()->add_steps() = end_of_writing(file.ino(), file.writer(), file.written_as());
    CO_TRY_VOID(co_await propose(arc, std::move(operation)));
    co_return Result<void>();
  }
  // The writer lives and has much to send, or has just died. Both end soon, so the client is told to ask again.
  if (runtime_.now() >= until) co_return timed_out_behind_writer(file.ino());
  co_await leases_.wait_for_letting_go();
  co_return Result<void>();
}

awaitable<Result<void>> TreeService::wait_for_turn(ArcNumber arc, InodeQueue::Ticket& ticket, Time until) {
  for (;;) {
    if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
    if (ticket.is_writer()) co_return Result<void>();
    // A request that timed out during the hold time would lose its turn to the next one, so none takes it yet.
    const bool is_held = runtime_.now() < ticket.held_until();
    const bool has_turn = !is_held && ticket.take_turn();
    if (has_turn && ticket.writer() == nullptr) co_return Result<void>();
    Result<void> waited;
    if (has_turn) {
      ticket.note_recall();
      waited = co_await wait_for_writer(arc, *ticket.writer(), until);
    } else if (runtime_.now() >= until) {
      waited = timed_out_behind_writer(ticket.ino());
    } else {
      REACHED_IF(!is_held, "request waits in the inode's queue");
      REACHED_IF(is_held && ticket.writer() != nullptr, "recall waits for the writer's hold time");
      const auto wake_at = is_held ? std::min(ticket.held_until(), until) : until;
      co_await ticket.wait_until(wake_at);
    }
    if (waited) continue;
    ticket.keep_place();
    co_return waited;
  }
}

awaitable<Result<void>> TreeService::queue_behind(ArcNumber arc, wire::Attr written, Session session,
                                                  InodeQueue::Mode mode, std::optional<InodeQueue::Ticket>& ticket,
                                                  Time until) {
  if (written.type() != wire::FILE_REGULAR) {
    ticket.reset();
    co_return co_await wait_for_writer(arc, std::move(written), until);
  }
  if (runtime_.now() >= until) co_return timed_out_behind_writer(written.ino());
  if (!ticket || ticket->ino() != written.ino()) ticket.emplace(queue_, written.ino(), session, mode);
  queue_.note(written);
  co_return co_await wait_for_turn(arc, *ticket, until);
}

}  // namespace chordfs
