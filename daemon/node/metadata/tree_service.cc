#include "daemon/node/metadata/tree_service.h"

#include <algorithm>

#include "daemon/node/shared/propose.h"
#include "proto/base/reached.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
Reply reply_with(wire::Answer answer) {
  Reply reply;
  *reply.header.mutable_answer() = std::move(answer);
  return reply;
}

/// A mount owns the part's directories, or may be about to take one over to empty it. It cannot once that is split.
bool may_stay_whole(const wire::Part& part) {
  return !part.owned().empty() || (std::ranges::any_of(part.steps(), &wire::Step::has_remove) &&
                                   std::ranges::none_of(part.steps(), &wire::Step::has_insert));
}

bool requests_delegation(const wire::Step& step) {
  return step.own().entries_max() > 0;
}

bool revives(const wire::Step& step) {
  return step.link().revives();
}

/// A recall waits for the mount's journal, so its changes must never wait behind a recall.
bool is_from_journal(const wire::Part& part) {
  return !part.owned().empty() || part.quiet() || part.replay();
}

/// Returns the inode in whose queue the transaction waits before it is proposed, or 0.
std::uint64_t queued_inode(const wire::Transaction& transaction) {
  if (!is_alone(transaction) || is_from_journal(transaction.parts(0))) return 0;
  for (const auto& step : transaction.parts(0).steps())
    if (step.commit().may_queue()) return step.commit().ino();
  return 0;
}

InodeQueue::Mode queue_mode(const wire::Part& part) {
  const auto goes_on = [](const wire::Step& step) { return step.commit().goes_on(); };
  return std::ranges::any_of(part.steps(), goes_on) ? InodeQueue::Mode::delegation : InodeQueue::Mode::change;
}

bool unlinks_file(const wire::Step& step) {
  return step.has_unlink() && step.unlink().kind() != wire::UnlinkInode::MUST_BE_DIRECTORY;
}
}  // namespace

TreeService::TreeService(Runtime& runtime, Arcs& arcs, RingClient& client, SettingsWatch& settings, RingClock& clock,
                         const Options& options)
    : runtime_(runtime),
      arcs_(arcs),
      client_(client),
      settings_(settings),
      clock_(clock),
      self_(options.self),
      chores_(runtime, [this] { do_chores(); }),
      locks_(runtime, arcs),
      leases_(runtime, arcs, client, session_table_, open_files_),
      transactions_(runtime, arcs, client, proposer()),
      news_(client, arcs, options.news),
      sessions_(runtime, arcs, client, chores_, session_table_, open_files_, locks_, settings, news_, proposer()),
      revoker_(runtime, arcs, sessions_, session_table_, settings, locks_, proposer()),
      owners_(client, [this](Session session) { session_table_.update(session).held_up = runtime_.now(); }),
      trash_(runtime, arcs, settings, clock, options.trash, proposer()),
      outboxes_(runtime, arcs, client, sessions_, leases_, trash_, news_, proposer()),
      splitter_(runtime, arcs, client, options.entries_max, changer()),
      sums_(runtime, arcs, client, proposer()),
      name_walk_(runtime, arcs, client, proposer(), changer()),
      gate_(runtime, arcs, leases_, flushes_, transactions_, std::bind_front(&TreeService::propose, this)),
      taker_(runtime, arcs, client, settings, clock),
      trimmer_(runtime, arcs, client, settings, trash_, options.trim_every, proposer()) {}

Propose TreeService::proposer() {
  return [this](ArcNumber arc, wire::Operation operation) { return propose(arc, std::move(operation)); };
}

Splitter::Change TreeService::changer() {
  return [this](wire::Transaction transaction) { return change_as_leader(std::move(transaction)); };
}

void TreeService::start() {
  chores_.start();
  for (auto* job : jobs_) job->start();
}

awaitable<void> TreeService::stop() {
  tasks_.stop();
  co_await tasks_.join();
  co_await chores_.stop();
  for (auto job = jobs_.rbegin(); job != jobs_.rend(); ++job) co_await (*job)->stop();
}

void TreeService::do_chores() {
  leases_.expire();
  queue_.expire();
  locks_.expire();
  for (auto* job : jobs_) job->tick();
}

void TreeService::began_to_lead(ArcNumber arc) {
  open_files_.drop(arc);
  leases_.began_to_lead(arc);
  queue_.forget_writers([&](auto ino) { return client_.arc_of_ino(ino) == arc; });
  locks_.drop(arc);
  for (auto* job : jobs_) job->began_to_lead(arc);
  tasks_.spawn("look around in a new arc", look_around(arc));
}

awaitable<void> TreeService::look_around(ArcNumber arc) {
  co_await outboxes_.look_for_entries(arc);
  co_await sessions_.look_for_sessions(arc);
  co_await sessions_.look_for_superseded(arc, clock_.now());
  co_await sums_.look_for_news(arc);
  co_await name_walk_.look_at(arc);
}

void TreeService::answer_lost(ArcNumber arc) {
  splitter_.look_at_all(arc);
  sums_.expect(arc);
  trash_.look_at(arc);
  if (arc == 0) settings_.look();
}

void TreeService::settings_changed() {
  taker_.settings_changed();
}

awaitable<Result<wire::Answer>> TreeService::propose(ArcNumber arc, wire::Operation operation, Duration within) {
  const bool prepares = operation.has_prepare(), may_stay = may_stay_whole(operation.execute());
  const bool notes_sums = operation.has_note_sums(),
             puts_settings = operation.has_put_settings() || operation.has_change_snapshots();
  const auto closed = operation.close_session().session();
  // These change how much is in the trash, which `df` shows.
  const bool moves_orphans = operation.has_purge() || operation.has_finish() || operation.has_decide() ||
                             operation.has_trim() || std::ranges::any_of(operation.execute().steps(), revives);
  std::vector<wire::EndWriting> ends;
  std::vector<std::uint64_t> limited, asked_for_room;
  for (const auto& step : operation.execute().steps()) {
    if (step.has_end_writing() && queue_.is_in_use(step.end_writing().ino())) ends.push_back(step.end_writing());
    if (step.has_set_quota()) limited.push_back(step.set_quota().dir());
    if (step.has_set_ceiling()) asked_for_room.push_back(step.set_ceiling().dir());
  }
  // By a clock that is ahead, old tokens would be refused or erased, and new ones would last too long.
  operation.set_now(operation.has_keys() ? clock_.earliest() : clock_.now());
  const auto expires = deadlines_.of(operation.identity());
  auto answer = co_await chordfs::propose(runtime_, arcs_, arc, std::move(operation), within, expires);
  if (answer && answer->error() == 0) note_writers(*answer, ends);
  for (const auto dir : limited) leases_.recall_grants(dir);
  if (answer && answer->grant().is_short())
    for (const auto dir : asked_for_room) leases_.recall_grants(dir);
  if (prepares && answer.code() == Errc::timed_out) transactions_.unanswered(arc);
  // Also without an answer: the operation may have happened, and have filled the outbox.
  if (!answer || answer->pending_outbox()) outboxes_.expect(arc);
  if (answer) splitter_.look_at(arc, may_stay, *answer);
  if (answer && (answer->changed_sums() || (notes_sums && !answer->notes().empty()))) sums_.expect(arc);
  if (answer && answer->filled_trash()) trash_.filled(arc);
  if (moves_orphans) trash_.look_at(arc);
  if (puts_settings) settings_.look();
  if (closed != 0) news_.announce_session(closed);
  co_return answer;
}

void TreeService::note_writers(const wire::Answer& answer, const std::vector<wire::EndWriting>& ends) {
  bool has_ended = false;
  for (const auto& attr : answer.attrs()) has_ended |= queue_.note(attr);
  for (const auto& end : ends) has_ended |= queue_.note(end);
  if (has_ended) leases_.wake_waiters();
}

// ---- Transactions ----

Result<void> TreeService::check_parts(const wire::Transaction& transaction) const {
  std::set<ArcNumber> seen;
  for (const auto& part : transaction.parts()) {
    if (part.arc() >= client_.arcs().count()) return Error{Errc::bad_message, "no such arc"};
    if (!seen.insert(part.arc()).second)
      return Error{Errc::bad_message, "malformed transaction: two of its parts are for the same arc"};
  }
  if (seen.empty()) return Error{Errc::bad_message, "malformed request: the metadata change is empty"};
  return {};
}

awaitable<Result<Reply>> TreeService::transaction(wire::TransactionRequest request, Duration within) {
  CO_TRY_VOID(check_parts(request.transaction()));
  if (request.identity().session() == 0) co_return Error{Errc::bad_message, "malformed transaction: it has no session"};
  auto arc = request.transaction().parts(0).arc();
  if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
  const auto session = request.identity().session();
  const bool here_alone = is_alone(request.transaction()) && sessions_.is_verified(arc, session);
  if (here_alone) co_return co_await change_when_free(arc, std::move(request), within);
  // Other arcs take part, and the leader of one of them may just have died. The work goes on when the time for the
  // answer is over; the session asks again, under the same identity.
  OneShot<Result<Reply>> done;
  tasks_.spawn("transaction", change_and_tell(arc, std::move(request), within, done));
  if (auto reply = co_await done.wait_for(runtime_, within)) co_return std::move(*reply);
  co_return Error{Errc::timed_out, fmt::format("a transaction of arc {} timed out waiting for another arc", arc)};
}

awaitable<void> TreeService::change_and_tell(ArcNumber arc, wire::TransactionRequest request, Duration within,
                                             OneShot<Result<Reply>> done) {
  done.set(co_await change_when_free(arc, std::move(request), within));
}

awaitable<Result<Reply>> TreeService::change_when_free(ArcNumber arc, wire::TransactionRequest request,
                                                       Duration within) {
  const auto session = request.identity().session();
  const Deadlines::Attempt attempt(deadlines_, request);
  // Arcs::propose() decides. This spares other mounts a recall.
  if (runtime_.now() >= deadlines_.of(request.identity())) {
    REACHED("request has expired on its way");
    co_return Error{Errc::busy, "the request has expired on its way"};
  }
  CO_TRY_VOID(co_await sessions_.verify(arc, session));
  const auto until = runtime_.now() + within;
  // Before the change: a purge that comes between sees that the session has the inode open.
  if (request.opened() != 0)
    open_files_.opened(client_.arc_of_ino(request.opened()), request.opened(), session, runtime_.now());
  auto& wanted = *request.mutable_transaction();
  const Leases::Changer changer{request.lease(), request.lease_number(), session, within,
                                request.identity().generation()};
  const bool requests = std::ranges::any_of(wanted.parts(0).steps(), requests_delegation);
  const auto lock = std::ranges::find_if(wanted.parts(0).steps(), &wire::Step::has_set_lock);
  const auto locked = lock == wanted.parts(0).steps().end() ? 0 : lock->set_lock().ino();
  const auto lock_ticket = co_await queue_for_lock(arc, request.identity(), *wanted.mutable_parts(0));
  const auto queued = queued_inode(wanted);
  const auto mode = queue_mode(wanted.parts(0));
  std::optional<InodeQueue::Ticket> ticket;
  for (;;) {
    if (queued != 0 && !ticket) {
      ticket.emplace(queue_, queued, session, mode);
      CO_TRY_VOID(co_await wait_for_turn(arc, *ticket, until));
    }
    if (locked != 0) CO_TRY_VOID(revoker_.renew(arc, session));
    auto transaction = wanted;
    sessions_.end_silent_grants(session, *transaction.mutable_parts(0));
    if (is_alone(transaction))
      let_others_go_first(arc, session, ticket && ticket->has_turn(), *transaction.mutable_parts(0));
    if (requests) drop_busy_requests(session, *transaction.mutable_parts(0));
    CO_TRY(auto answer, co_await change_when_recalled(std::move(transaction), request.identity(), changer));
    const auto error = tree::error_of(answer);
    if (error == Errc::being_written) {
      auto& written = *answer.mutable_written();
      CO_TRY_VOID(is_from_journal(wanted.parts(0))
                      ? co_await wait_for_writer(arc, std::move(written), until)
                      : co_await queue_behind(arc, std::move(written), session, mode, ticket, until));
    } else if (error != Errc::locked) {
      if (error == Errc::ok) locks_.applied(arc, session, wanted.parts(0));
      if (error == Errc::ok && locked != 0) leases_.note_locks_changed(session, locked);
      if (error == Errc::ok && ticket && ticket->is_writer() && wanted.parts(0).steps(0).has_commit()) {
        ticket->hold();
        answer.set_contended(ticket->is_contended());
      }
      ticket.reset();
      // The arc remembers this refusal, so the mount has to ask again under another number.
      if (error == Errc::would_block && co_await revoker_.revoke_if_silent(arc, locked, answer.blocker()))
        answer = tree::refusal(Errc::stale, "the conflicting lock was revoked");
      if (requests) co_await add_pages(wanted.parts(0), changer, answer);
      co_return reply_with(std::move(answer));
    } else if (runtime_.now() >= until) {
      co_return Error{Errc::busy, "the metadata is locked by another transaction in progress"};
    } else {
      ticket.reset();
      co_await wait_until_free(arc, session, *wanted.mutable_parts(0));
    }
  }
}

void TreeService::let_others_go_first(ArcNumber arc, Session session, bool has_turn, wire::Part& part) {
  locks_.put_in_line(arc, session, part);
  // A mount has applied its journal already, and relies on the same result here.
  if (!part.owned().empty()) return;
  for (auto& step : *part.mutable_steps())
    if (step.has_commit())
      step.mutable_commit()->set_others_wait(!has_turn && queue_.has_waiters(step.commit().ino(), session));
}

awaitable<Result<wire::Answer>> TreeService::change_when_recalled(wire::Transaction transaction,
                                                                  wire::Identity identity, Leases::Changer changer) {
  const auto arc = transaction.parts(0).arc();
  Leases::Change change(leases_, arc, transaction.parts(0).steps());
  CO_TRY_VOID(co_await change.recall(changer));
  if (!is_alone(transaction)) {
    while (gate_.holds_transactions()) co_await gate_.wait();
    auto answer = co_await transactions_.run(std::move(transaction), std::move(identity));
    if (answer.code() == Errc::timed_out) change.unknown();
    co_return answer;
  }
  wire::Operation operation;
  if (identity.session() != 0) *operation.mutable_identity() = std::move(identity);
  *operation.mutable_execute() = std::move(*transaction.mutable_parts(0));
  const auto mark = leases_.mark(arc, changer.incarnation);
  const bool owned = !operation.execute().owned().empty();
  auto answer = co_await propose(arc, std::move(operation), changer.within);
  if (answer && owned) answer->set_no_room(!arcs_.has_room(arc));
  if (answer.code() == Errc::timed_out) change.unknown();
  if (answer) leases_.grant(change, mark, changer.incarnation, *answer);
  co_return answer;
}

awaitable<Result<wire::Answer>> TreeService::change_as_leader(wire::Transaction transaction) {
  const auto arc = transaction.parts(0).arc();
  CO_TRY(auto answer, co_await change_when_recalled(std::move(transaction), {}, {}));
  if (tree::error_of(answer) == Errc::being_written)
    CO_TRY_VOID(co_await wait_for_writer(arc, answer.written(), runtime_.now() + kAnswerWithin));
  co_return answer;
}

awaitable<Result<wire::Answer>> TreeService::mark_directory(wire::Part part, Duration within) {
  wire::Transaction transaction;
  *transaction.add_parts() = std::move(part);
  for (const auto until = runtime_.now() + within;;) {
    CO_TRY(auto answer, co_await change_as_leader(transaction));
    if (tree::error_of(answer) != Errc::being_written || runtime_.now() >= until) co_return answer;
  }
}

// ---- Other operations ----

awaitable<Result<wire::Answer>> TreeService::propose_when_recalled(ArcNumber arc, wire::Operation operation,
                                                                   Leases::Changer changer) {
  Leases::Change change(leases_, arc,
                        operation.has_execute() ? operation.execute().steps() : operation.prepare().steps());
  CO_TRY_VOID(co_await change.recall(changer));
  auto answer = co_await propose(arc, std::move(operation), changer.within);
  if (answer.code() == Errc::timed_out) change.unknown();
  co_return answer;
}

awaitable<Result<wire::Answer>> TreeService::prepare(ArcNumber arc, wire::Operation operation, Duration within) {
  // The session that asked for the transaction must only hear of the recall: it forgets by itself what it changes. But
  // where a file loses a name, it is waited for like all others: with its answer it says what it has open.
  const auto& asker = operation.prepare().identity();
  const Leases::Changer changer{.session = asker.session(),
                                .within = within,
                                .generation = asker.generation(),
                                .must_answer = std::ranges::any_of(operation.prepare().steps(), unlinks_file)};
  auto answer =
      co_await while_locked(runtime_, arcs_, arc, [&] { return propose_when_recalled(arc, operation, changer); });
  if (answer && tree::error_of(*answer) == Errc::being_written) {
    // Only this leader can recall the delegation. The coordinator sees `locked`, and starts the transaction again.
    CO_TRY_VOID(co_await wait_for_writer(arc, answer->written(), runtime_.now() + within));
    co_return tree::refusal(Errc::locked, "a delegation is being recalled");
  }
  if (answer && tree::error_of(*answer) == Errc::ok) transactions_.prepared(arc, operation.prepare().tx());
  co_return answer;
}

awaitable<Result<Reply>> TreeService::operation(wire::ArcOperation request, Duration within) {
  auto arc = request.arc();
  auto& operation = *request.mutable_operation();
  operation.clear_identity();
  std::optional<wire::TxId> finished;
  switch (operation.kind_case()) {
    case wire::Operation::kPrepare:
      break;
    case wire::Operation::kFinish:
      finished = operation.finish().tx();
      break;
    case wire::Operation::kExecute:
      if (operation.execute().arc() == arc && operation.execute().steps_size() == 1 &&
          operation.execute().steps(0).has_mark_directory()) {
        CO_TRY(auto marked, co_await mark_directory(operation.execute(), within));
        co_return reply_with(std::move(marked));
      }
      if (!std::ranges::all_of(operation.execute().steps(), &wire::Step::has_note_partition))
        co_return Error{Errc::bad_message, "only nodes may send this operation"};
      break;
    case wire::Operation::kKeys:
    case wire::Operation::kPutSettings:
    case wire::Operation::kChangeSnapshots:
    case wire::Operation::kNoteSums:
    case wire::Operation::kRecountSums:
      break;
    case wire::Operation::kOpenSession:
    case wire::Operation::kCloseSession:
      sessions_.expect(arc);
      break;
    default:
      co_return Error{Errc::bad_message, "only nodes may send this operation"};
  }
  const bool opening = operation.has_open_session(), is_transient = operation.open_session().transient();
  if (const auto led = opening ? arcs_.find(arc) : nullptr; led && led->raft)
    operation.mutable_open_session()->set_epoch(led->raft->view().epoch);
  const auto closing = operation.close_session().session();
  const auto submit = [&] {
    if (operation.has_prepare()) return prepare(arc, std::move(operation), within);
    if (operation.has_execute()) return propose_when_recalled(arc, std::move(operation), {.within = within});
    return propose(arc, std::move(operation), within);
  };
  CO_TRY(auto answer, co_await submit());
  if (opening && answer.session() != 0) sessions_.heard(answer.session(), runtime_.now(), is_transient);
  if (opening && answer.found() != 0) sessions_.supersede(answer.found());
  if (closing != 0) locks_.ended(arc, closing);
  if (finished) transactions_.finished(arc, *finished);
  co_return reply_with(std::move(answer));
}

void TreeService::add_work(wire::NodeWork& work) const {
  work.set_sessions(session_table_.renewed_lately(runtime_.now()));
  work.set_leases(leases_.granted());
  mounts_.add_to(work, runtime_.now());
}

awaitable<Result<Reply>> TreeService::assert_opens(wire::AssertOpens request, Duration within) {
  auto arc = request.arc();
  const auto is_arc = [this](ArcNumber number) { return number < client_.arcs().count(); };
  if (!std::ranges::all_of(request.open_arcs(), is_arc)) co_return Error{Errc::bad_message, "no such arc"};
  if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
  auto session = request.session();
  if (client_.arc_of_ino(session) == arc) {
    wire::Query query;
    query.mutable_session_state()->set_session(session);
    const auto came = runtime_.now();
    auto state = co_await ask(arcs_, arc, std::move(query), within);
    if (state && !state->session_open()) co_return Error{Errc::session_closed, "the session has expired"};
    // The mount lives, also if the arc is too slow to say whether it knows the session.
    sessions_.heard(session, came, request.transient(),
                    {request.open_arcs().data(), static_cast<std::size_t>(request.open_arcs_size())});
    sessions_.note_low_water_mark(session, request.low_water_mark());
    if (request.has_work()) mounts_.take(session, std::move(*request.mutable_work()), came, clock_.now());
    if (!state) co_return state.error();
  }
  for (auto ino : request.inos()) open_files_.opened(arc, ino, session, runtime_.now());
  // A request that only confirms the session or its locks names no files.
  if (!request.inos().empty()) session_table_.update(session).arcs[arc].note_list_of_opens(runtime_.now());
  Reply reply;
  if (client_.arc_of_ino(session) == arc && !request.transient() && news_.is_on())
    *reply.header.mutable_orphans() = news_.orphans();
  if (client_.arc_of_ino(session) == arc) {
    auto& drains = session_table_.update(session).drains;
    drains.note_renewal(request.has_drained() ? std::optional(request.drained()) : std::nullopt);
    reply.header.set_drain(drains.wanted());
  }
  if (!request.has_locks()) co_return reply;
  CO_TRY_VOID(revoker_.renew(arc, session));
  wire::Query query;
  query.mutable_list_revocations()->set_session(session);
  CO_TRY(*reply.header.mutable_query(), co_await ask(arcs_, arc, std::move(query), within));
  co_return reply;
}

}  // namespace chordfs
