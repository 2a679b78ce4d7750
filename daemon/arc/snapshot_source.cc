#include "daemon/arc/snapshot_source.h"

#include <fmt/format.h>

#include <cstddef>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"

namespace chordfs {

namespace {

/// The timeout grows: a large arc takes minutes, but a dead node must not hold up a repair for so long.
constexpr Duration kVerifyTimeoutMin = 5s, kVerifyTimeoutMax = 10min;
constexpr int kVerifyTimeoutFactor = 4;
/// The replicas of a busy arc do not always choose the same index.
constexpr int kVerifyAttemptsMax = 3;

awaitable<Result<Reply>> call_while(CallReplica call, Replica to, Request request, std::function<bool()> is_wanted) {
  for (auto timeout = kVerifyTimeoutMin;; timeout *= kVerifyTimeoutFactor) {
    auto reply = answered(co_await call(to, request, timeout));
    if (reply.code() != Errc::timed_out || timeout >= kVerifyTimeoutMax || !is_wanted()) co_return reply;
  }
}

bool can_confirm(const Raft& raft, const Replica& member) {
  const auto* known = raft.leads() ? raft.progress(member) : nullptr;
  return known != nullptr && !known->damaged && !known->snapshot && raft.live(member);
}

}  // namespace

Request digest_request(ArcNumber arc) {
  Request request;
  request.header.mutable_arc_hash()->set_arc(arc);
  request.header.mutable_arc_hash()->set_only_records(true);
  request.header.mutable_arc_hash()->set_at_common_index(true);
  return request;
}

awaitable<Result<void>> ask_to_verify_source(CallReplica call, ArcNumber arc, Replica leader,
                                             std::function<bool()> is_wanted) {
  auto request = digest_request(arc);
  request.header.mutable_arc_hash()->set_compare(true);
  CO_TRY_VOID(co_await call_while(std::move(call), std::move(leader), std::move(request), std::move(is_wanted)));
  co_return Result<void>();
}

awaitable<Result<void>> verify_source(Runtime& runtime, CallReplica call, ArcPtr arc) {
  if (arc->broken) co_return *arc->broken;
  const auto raft = arc->raft;
  Replicas asked(1, raft->self());
  for (const auto& member : raft->view().everybody())
    if (can_confirm(*raft, member)) asked.push_back(member);

  for (int attempt = 0; attempt < kVerifyAttemptsMax; ++attempt) {
    std::vector<Reply> others;
    Reply own;
    const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
      const auto is_wanted = [&] { return i == 0 || can_confirm(*raft, asked[i]); };
      auto reply = co_await call_while(call, asked[i], digest_request(arc->number), is_wanted);
      if (!reply && i == 0) co_return reply.error();
      if (reply) (i == 0 ? own : others.emplace_back()) = *std::move(reply);
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime, asked.size(), asked.size(), ask));
    if (!raft->leads()) co_return Error{Errc::not_owner, fmt::format("this node does not lead arc {}", arc->number)};
    if (others.empty()) break;
    bool is_contradicted = false;
    for (const auto& other : others) {
      if (other.header.arc_hash().applied() != own.header.arc_hash().applied()) continue;
      if (other.header.arc_hash().records() == own.header.arc_hash().records()) co_return Result<void>();
      is_contradicted = true;
    }
    if (is_contradicted) co_return Error{Errc::corrupt, fmt::format("the replicas of arc {} differ", arc->number)};
  }
  co_return Result<void>();
}

}  // namespace chordfs
