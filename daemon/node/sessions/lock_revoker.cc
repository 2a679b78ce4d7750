#include "daemon/node/sessions/lock_revoker.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/wire/settings.h"

namespace chordfs {

awaitable<void> LockRevoker::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

Result<void> LockRevoker::renew(ArcNumber arc, Session session) {
  table_.update(session).arcs[arc].locks_renewed = runtime_.now();
  if (revoking_.contains({arc, session})) return Error{Errc::busy, "locks of this mount are being revoked"};
  return {};
}

bool LockRevoker::is_silent(ArcNumber arc, Session session) const {
  const auto since = std::max(sessions_.listening_since(arc), table_.of(session).in(arc).locks_renewed);
  return session != 0 && settings_.is_sure() && since <= runtime_.now() - lock_timeout(settings_.known());
}

awaitable<bool> LockRevoker::revoke_if_silent(ArcNumber arc, std::uint64_t ino, Session holder) {
  if (!is_silent(arc, holder) || tasks_.stopping()) co_return false;
  const OneShot<bool> revoked;
  tasks_.spawn("revoke locks", revoke(arc, ino, holder, revoked));
  co_return (co_await revoked.wait_for(runtime_, kAnswerWithin)).value_or(false);
}

void LockRevoker::revoke_later_if_silent(ArcNumber arc, std::uint64_t ino, Session holder) {
  if (is_silent(arc, holder) && !tasks_.stopping()) tasks_.spawn("revoke locks", revoke(arc, ino, holder, {}));
}

awaitable<void> LockRevoker::revoke(ArcNumber arc, std::uint64_t ino, Session holder, OneShot<bool> revoked) {
  const AtEnd answered([&] { revoked.set(false); });
  wire::Query query;
  query.mutable_arc_usage();
  const auto usage = co_await ask(arcs_, arc, std::move(query));
  // The holder may have renewed its locks during the read.
  if (!usage || !supports(usage->level(), feature::kCourtesy) || !is_silent(arc, holder)) co_return;
  const auto entry = revoking_.insert({arc, holder});
  const AtEnd decided([&] { revoking_.erase(entry); });
  const auto term = arcs_.find(arc)->raft->term();
  wire::Operation operation;
  auto& revocation = *operation.mutable_revoke_locks();
  revocation.set_session(holder);
  revocation.set_ino(ino);
  revocation.set_term(term);
  // An entry that has timed out is applied before any later one, and before any read of a later term.
  auto answer = co_await propose_(arc, operation);
  for (const bool is_logged = answer.code() == Errc::timed_out; is_logged && !answer;) {
    if (!arcs_.leads(arc) || arcs_.find(arc)->raft->term() != term) co_return;
    co_await runtime_.sleep(kRaftTick);
    answer = co_await propose_(arc, operation);
  }
  if (!answer) co_return;
  REACHED("locks of a silent mount are revoked");
  spdlog::info("revoked the locks of session {:x} on inode {:x}: its mount is silent, and another wants one", holder,
               ino);
  locks_.released(arc, ino);
  revoked.set(true);
}

}  // namespace chordfs
