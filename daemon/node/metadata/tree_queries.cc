// TreeService: what clients ask.
#include <algorithm>

#include "daemon/node/metadata/tree_service.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/block_id.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr int kSessionsAsked = 16;

/// Only a change that recalls leases, or waits until they have run out, can make the answer another.
bool speaks_of_names(const wire::Query& query) {
  return query.has_lookup() || query.has_read_dir() || (query.has_get_inode() && !query.get_inode().parent_only());
}

/// Returns the operation that makes garbage of the undecided blocks that a client proposes, or that lie below their
/// session's low-water mark. It has no kind if there are none.
wire::Operation fence_for(const wire::FindGarbage& asked, const wire::QueryAnswer& answer,
                          const SessionWatch& sessions) {
  wire::Operation operation;
  if (answer.sessions().empty() || !supports(answer.level(), feature::kFinalBlockDeath)) return operation;
  std::set<std::string_view> decided(answer.named().begin(), answer.named().end());
  decided.insert(answer.garbage().begin(), answer.garbage().end());
  std::set<Session> marked;
  for (const auto& block : asked.blocks()) {
    if (decided.contains(block)) continue;
    const auto session = session_of_block(block);
    const auto number = sessions.low_water_mark(session);
    if (asked.proposed()) {
      REACHED("proposed block is fenced");
      operation.mutable_fence_blocks()->add_blocks(block);
    } else if (number_in_block(block) < number && marked.insert(session).second) {
      REACHED("garbage of an open session is fenced");
      auto& mark = *operation.mutable_fence_blocks()->add_marks();
      mark.set_session(session);
      mark.set_number(number);
    }
  }
  return operation;
}
}  // namespace

awaitable<Result<Reply>> TreeService::query(wire::ArcQuery request, Duration within) {
  auto arc = request.arc();
  if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
  if (request.query().has_find_garbage() && !request.query().find_garbage().only_named())
    co_return co_await find_garbage(arc, std::move(*request.mutable_query()));
  if (request.query().at() != 0) {
    Reply reply;
    CO_TRY(*reply.header.mutable_query(), co_await query_snapshot(arc, std::move(*request.mutable_query()), within));
    co_return reply;
  }
  if (request.query().has_read_delegated()) {
    const Leases::Changer holder{.incarnation = request.lease(), .session = request.session(), .within = within};
    Reply reply;
    CO_TRY(*reply.header.mutable_query(),
           co_await read_delegated(arc, std::move(*request.mutable_query()), holder, Arcs::Confirmed::now));
    co_return reply;
  }
  // Registered before it is read: a purge that comes between sees that the inode is open.
  if (request.query().get_inode().open() && request.session() != 0)
    open_files_.opened(arc, request.query().get_inode().ino(), request.session(), runtime_.now());
  if (request.query().get_sum().watch()) leases_.watch_quota(request.lease(), request.query().get_sum().dir());
  auto until = runtime_.now() + within;
  const bool releases_done = request.query().find_locks().awaits_releases() && co_await await_releases(request, until);
  // While the file changes, the answer would come without a lease.
  std::optional<InodeQueue::Ticket> ticket;
  const auto& get = request.query().get_inode();
  const bool precedes_read = get.ino() != 0 && !get.parent_only() && !get.with_xattrs();
  if (precedes_read && request.session() != 0 && queue_.is_in_use(get.ino())) {
    ticket.emplace(queue_, get.ino(), request.session(), InodeQueue::Mode::read);
    CO_TRY_VOID(co_await wait_for_turn(arc, *ticket, until));
  }
  for (;;) {
    auto mark = leases_.mark(arc, request.lease());
    // What the leader answers without asking its majority renews no lease.
    const bool by_itself = mark.leasing && request.leased() && speaks_of_names(request.query());
    if (by_itself) mark.leasing = false;
    CO_TRY(auto answer, co_await query_of_leader(arc, request.query(), within,
                                                 by_itself ? Arcs::Confirmed::lately : Arcs::Confirmed::now));
    // Tools without a session see what is committed, and do not wait for a file's writer.
    if (request.session() != 0 && !planted(Defect::writer_not_waited_for))
      if (auto written = written_elsewhere(request, answer)) {
        CO_TRY_VOID(
            co_await queue_behind(arc, std::move(*written), request.session(), InodeQueue::Mode::read, ticket, until));
        continue;
      }
    // A program may act on the answer that there is no lock, so the silent holder must be fenced first.
    if (request.query().has_find_locks() && runtime_.now() < until &&
        co_await revoke_silent_holder(arc, request.query().find_locks().ino(), answer))
      continue;
    if (request.query().has_find_locks() && has_delegation(answer) &&
        co_await recall_lock_delegations(request.query().find_locks().ino(), answer)) {
      // The delegation is no lock of any program, so the client has to ask again.
      if (runtime_.now() >= until) co_return Error{Errc::timed_out, "another mount is still handing over its locks"};
      continue;
    }
    if (static_cast<Errc>(answer.error()) != Errc::locked) {
      if (request.lease() != 0) grant(request, mark, answer);
      if (ticket && precedes_read) ticket->hold();
      answer.set_releases_done(releases_done);
      Reply reply;
      *reply.header.mutable_query() = std::move(answer);
      co_return reply;
    }
    if (runtime_.now() >= until)
      co_return Error{Errc::busy, "the requested metadata is locked by a transaction in progress"};
    ticket.reset();
    co_await wait_for_change(arc);
  }
}

std::optional<wire::Attr> TreeService::written_elsewhere(const wire::ArcQuery& asked, wire::QueryAnswer& answer) {
  auto elsewhere = [&](const wire::Attr& attr) { return attr.writer() != 0 && attr.writer() != asked.session(); };
  for (auto& entry : *answer.mutable_entries())
    if (entry.has_attr() && elsewhere(entry.attr())) {
      entry.clear_attr();
      entry.clear_contents();
      entry.clear_extents();
    }
  if (answer.has_owner() && elsewhere(answer.owner())) return answer.owner();
  answer.clear_owner();
  const bool speaks_of_it = asked.query().has_get_inode() && !asked.query().get_inode().parent_only();
  if (answer.has_attr() && elsewhere(answer.attr())) return answer.attr();
  if (speaks_of_it && elsewhere(answer.inode().attr())) return answer.inode().attr();
  return std::nullopt;
}

void TreeService::grant(const wire::ArcQuery& asked, const Leases::Mark& mark, wire::QueryAnswer& answer) {
  const auto& query = asked.query();
  std::vector<std::uint64_t> inos;
  const auto error = static_cast<Errc>(answer.error());
  if (query.has_lookup() && (error == Errc::ok || error == Errc::not_found))
    inos.push_back(query.lookup().dir());
  else if (query.has_get_inode() && error == Errc::ok)
    inos.push_back(query.get_inode().ino());
  else if (query.has_read_dir() && error == Errc::ok)
    inos.push_back(query.read_dir().dir());
  else if (!query.get_sum().watch())
    return;
  if (answer.has_attr()) inos.push_back(answer.attr().ino());
  for (const auto& entry : answer.entries())
    if (entry.has_attr()) inos.push_back(entry.ino());
  leases_.grant(asked.arc(), mark, asked.lease(), inos, answer);
}

awaitable<Result<wire::QueryAnswer>> TreeService::query_of_leader(ArcNumber arc, wire::Query query, Duration within,
                                                                  Arcs::Confirmed confirmed) {
  if (query.flush() != 0) {
    if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
    CO_TRY(const auto flushed, co_await flushes_.wait(query.flush(), leases_.mounts_known_from(arc), {}, within / 2));
    if (flushed >= Recalled::overdue) co_return Error{Errc::not_supported, "a mount has not written back its changes"};
  }
  switch (query.kind_case()) {
    case wire::Query::kAwaitLock:
      co_return co_await locks_.await_lock(arc, query.await_lock(), on_conflict(arc, query.await_lock().ino()));
    case wire::Query::kTellWait:
      co_return co_await locks_.tell_wait(arc, query.tell_wait());
    case wire::Query::kWaitsOf:
      co_return co_await locks_.waits_of(arc, query.waits_of());
    case wire::Query::kSessionState: {
      // Another arc may have requests that wait for this session. So if the session has expired, it is closed at once,
      // and not only when all sessions are looked at.
      const auto session = query.session_state().session();
      if (client_.arc_of_ino(session) == arc) sessions_.doubt(arc, session);
      const auto drain = query.session_state().drain();
      CO_TRY(auto state, co_await ask(arcs_, arc, std::move(query), within, confirmed));
      sessions_.describe(session, state);
      if (drain != 0 && state.session_open()) state.set_drain(session_table_.update(session).drains.ask(drain));
      co_return state;
    }
    case wire::Query::kTransactionState:
      co_return co_await transactions_.state(arc, std::move(query));
    case wire::Query::kSettle:
      co_return co_await sums_.settle(arc, query.settle(), within);
    case wire::Query::kReadPartitions:
      if (const auto& read = query.read_partitions(); read.flush_times() && read.dir() != 0) {
        // The client would take another arc's error for one of this arc.
        if (const auto done = co_await splitter_.flush_times(arc, read.dir()); !done)
          co_return Error{Errc::busy, done.error().context};
        co_return wire::QueryAnswer();
      }
      if (const auto& read = query.read_partitions(); read.has_missing() && client_.arc_of_ino(read.dir()) == arc)
        co_await splitter_.repair(read.dir(), read.missing(), within / 2);
      break;
    case wire::Query::kFindLeader:
      co_return find_leader(arc);
    case wire::Query::kListChanges: {
      const auto until = runtime_.now() + (within / 2);
      CO_TRY(auto page, co_await ask(arcs_, arc, query, within, confirmed));
      co_await change_filter_.filter(client_, arc, query.list_changes(), page, until);
      co_return page;
    }
    default:
      break;
  }
  co_return co_await ask(arcs_, arc, std::move(query), within, confirmed);
}

wire::QueryAnswer TreeService::find_leader(ArcNumber asked) const {
  wire::QueryAnswer answer;
  *answer.mutable_leader() = self_;
  answer.mutable_epochs()->Resize(static_cast<int>(client_.arcs().count()), 0);
  for (const auto& arc : arcs_.all()) {
    if (!arc->serves() && arc->number != asked) continue;
    answer.add_led(arc->number);
    if (arc->raft) answer.set_epochs(static_cast<int>(arc->number), arc->raft->view().epoch);
  }
  return answer;
}

awaitable<Result<wire::QueryAnswer>> TreeService::query_snapshot(ArcNumber arc, wire::Query query, Duration within) {
  const std::uint64_t cut = query.at(), dir = query.at_dir() != 0 ? query.at_dir() : kAnyDirectory;
  CO_TRY(auto answer, co_await ask(arcs_, arc, std::move(query), within));
  CO_TRY_VOID(co_await live_cuts_.check(dir, cut, within));
  co_return answer;
}

/// The blocks of an open session are garbage only once they are fenced. An arc does not hear by itself of a session's
/// low-water mark, nor of the end of one that never did anything there, so the session's home is asked here.
awaitable<Result<Reply>> TreeService::find_garbage(ArcNumber arc, wire::Query query) {
  CO_TRY(auto answer, co_await ask(arcs_, arc, query));
  const auto& asked = query.find_garbage();
  bool fenced = false;
  for (int i = 0; i < std::min(answer.sessions_size(), kSessionsAsked) && !asked.proposed(); ++i)
    if (client_.arc_of_ino(answer.sessions(i)) != arc)
      fenced |= co_await sessions_.fence_if_closed(arc, answer.sessions(i));
  if (auto fence = fence_for(asked, answer, sessions_); fence.has_fence_blocks()) {
    sessions_.expect(arc);
    CO_TRY_VOID(accepted(co_await propose(arc, std::move(fence))));
    fenced = true;
  }
  if (fenced) {
    CO_TRY(answer, co_await ask(arcs_, arc, query));
  }
  // A loss of power must not take back what the answer rests on: the caller deletes what is not named, and never asks
  // again about what is.
  if (asked.proposed() || !answer.garbage().empty() || !answer.named().empty()) CO_TRY_VOID(co_await arcs_.sync(arc));
  Reply reply;
  *reply.header.mutable_query() = std::move(answer);
  co_return reply;
}

}  // namespace chordfs
