// Arcs: a leader has its followers confirm an answer from their own records.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "daemon/arc/arc_records.h"
#include "daemon/arc/arcs.h"
#include "daemon/arc/replay.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
Result<Reply> reply_of(const Result<std::string>& answer) {
  if (!answer) return answer.error();
  Reply reply;
  CHECK(reply.header.mutable_query()->ParseFromString(*answer), "the tree's answer does not parse");
  return reply;
}

/// Applies the entries up to the request's index in memory, and answers from the result.
awaitable<Result<std::string>> read_after_replay(Disk& disk, std::shared_ptr<const StateMachine> machine, ArcPtr arc,
                                                 wire::ArcQuery request) {
  const auto replay = std::make_shared<Replay>(std::move(machine), arc->number, disk.snapshot());
  for (auto index = arc->applied + 1; index <= request.replica().index(); ++index)
    replay->add(index, arc->raft->log().at(index));
  const auto answer = std::make_shared<Result<std::string>>();
  auto look = [answer, replay, request](const RecordView& view) {
    Overlay overlay(view);
    ArcRecords records(replay->arc, overlay);
    const bool is_sound = ArcRecords::guard([&] {
      if (replay->apply(view, records) < request.replica().index())
        *answer = Error{Errc::busy, "this replica lacks entries"};
      else
        *answer = replay->machine->query(replay->arc, records, request.query().SerializeAsString());
    });
    if (!is_sound) *answer = ArcRecords::checksum_error();
  };
  CO_TRY_VOID(co_await disk.read_at(replay->view, std::move(look)));
  co_return std::move(*answer);
}
}  // namespace

struct Arcs::Poll {
  Confirms confirms;
  std::set<Uuid> asking = {}, confirmed = {};
  bool is_contradicted = false;
  Signal changed = {};
};

awaitable<void> Arcs::ask_voter(std::shared_ptr<Poll> poll, Replica voter, Request request, Duration within) {
  poll->asking.insert(voter.node);
  const AtEnd end([&] {
    poll->asking.erase(voter.node);
    poll->changed.notify_all();
  });
  request.header.mutable_query()->mutable_replica()->set_to(voter.node.bytes());
  const auto reply = answered(co_await call_replica(voter, std::move(request), within));
  if (!reply || !reply->header.has_query()) co_return;
  if (poll->confirms(reply->header.query()))
    poll->confirmed.insert(voter.node);
  else
    poll->is_contradicted = true;
}

awaitable<Result<bool>> Arcs::cross_check(ArcNumber number, wire::Query question, Confirms confirms, Duration within) {
  const auto arc = find(number);
  if (!arc || !arc->leads()) co_return not_owner(number);
  const auto raft = arc->raft;
  const auto view = raft->view();
  const auto voters = view.all_voters();
  Request request;
  request.header.set_patience(wire::milliseconds_of(within));
  auto& query = *request.header.mutable_query();
  query.set_arc(number);
  *query.mutable_query() = std::move(question);
  query.mutable_replica()->set_term(raft->term());
  // The leader's answer may have seen entries that are just being applied.
  query.mutable_replica()->set_index(arc->applying && !applier_.full() ? raft->commit() : arc->applied);

  const auto poll = std::make_shared<Poll>(std::move(confirms));
  poll->confirmed.insert(self_);
  for (const auto& voter : voters)
    if (voter.node != self_) tasks_.spawn("cross-check an answer", ask_voter(poll, voter, request, within));
  const auto is_awaited = [&](const Replica& voter) {
    return poll->asking.contains(voter.node) && (!poll->is_contradicted || (raft->leads() && raft->live(voter)));
  };
  while (!majority(view, [&](const Replica& voter) { return poll->confirmed.contains(voter.node); })) {
    if (std::ranges::any_of(voters, is_awaited))
      co_await poll->changed.wait();
    else if (poll->is_contradicted)
      co_return false;
    else
      co_return Error{Errc::busy, fmt::format("arc {}: too few of its replicas answer", number)};
  }
  REACHED_IF(voters.size() > 1, "followers confirm an answer");
  co_return true;
}

void Arcs::report_divergence(ArcNumber number) {
  constexpr Duration kReportEvery = 1min;
  auto& quiet_until = divergence_quiet_until_.try_emplace(number, runtime_.now()).first->second;
  if (runtime_.now() < quiet_until) return;
  quiet_until = runtime_.now() + kReportEvery;
  if (const auto arc = find(number)) checker_.check(arc);
  news_log_.warn(
      fmt::format("arc {}: its replicas have different metadata, so deletions wait: run chordfs verify", number));
}

awaitable<Result<Reply>> Arcs::query_locally(ArcNumber number, wire::Query query) {
  const auto arc = find(number);
  if (!arc || !arc->raft || arc->replacing || arc->raft->passive()) co_return not_owner(number);
  co_return reply_of(co_await read_records(arc, query.SerializeAsString()));
}

awaitable<Result<Reply>> Arcs::query_as_follower(wire::ArcQuery request, Duration within) {
  const auto arc = find(request.arc());
  const auto& wanted = request.replica();
  for (const auto until = runtime_.now() + within;; co_await arc->changed.wait_for(runtime_, until - runtime_.now())) {
    if (!arc || !arc->raft || arc->replacing || arc->broken || arc->raft->passive() || arc->raft->diverged() ||
        wanted.to() != options_.self.node() || runtime_.now() >= until)
      co_return Error{Errc::busy, fmt::format("this node has no current replica of arc {}", request.arc())};
    if (arc->raft->term() < wanted.term()) continue;
    if (arc->applied >= wanted.index()) break;
    // A full disk cannot apply entries, and the deletion that waits for this answer may be what frees it.
    const auto& log = arc->raft->log();
    if (applier_.full() && arc->raft->committed_here() >= wanted.index() && arc->applied >= log.evicted())
      co_return reply_of(co_await read_after_replay(disk_, machine_, arc, std::move(request)));
    applier_.hurry();
  }
  co_return reply_of(co_await read_records(arc, request.query().SerializeAsString()));
}

}  // namespace chordfs
