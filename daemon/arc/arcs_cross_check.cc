// Arcs: a leader has its followers confirm an answer from their own records.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "daemon/arc/arcs.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/wire/times.h"

namespace chordfs {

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
  const auto reply =
      answered(co_await hooks_.call(peer_of(voter, messenger_.address_of(voter)), std::move(request), within));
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

awaitable<Result<Reply>> Arcs::query_as_follower(wire::ArcQuery request, Duration within) {
  const auto arc = find(request.arc());
  const auto& wanted = request.replica();
  for (const auto until = runtime_.now() + within;; co_await arc->changed.wait_for(runtime_, until - runtime_.now())) {
    if (!arc || !arc->raft || arc->replacing || arc->broken || arc->raft->passive() || arc->raft->diverged() ||
        wanted.to() != options_.self.node() || runtime_.now() >= until)
      co_return Error{Errc::busy, fmt::format("this node has no current replica of arc {}", request.arc())};
    if (arc->raft->term() >= wanted.term() && arc->applied >= wanted.index()) break;
    applier_.hurry();
  }
  CO_TRY(const auto answer, co_await read_records(arc, request.query().SerializeAsString()));
  Reply reply;
  CHECK(reply.header.mutable_query()->ParseFromString(answer), "the tree's answer does not parse");
  co_return reply;
}

}  // namespace chordfs
