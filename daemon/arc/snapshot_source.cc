#include "daemon/arc/snapshot_source.h"

#include <fmt/format.h>

#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"

namespace chordfs {

namespace {

/// The replicas of a busy arc do not always choose the same index.
constexpr int kVerifyAttemptsMax = 3;
/// A large arc takes minutes.
constexpr Duration kSourceDigestTimeout = 20min, kVerifyTimeout = (kVerifyAttemptsMax + 1) * kSourceDigestTimeout;
/// A member that stalls for a moment may be the only one that can contradict its leader.
constexpr Duration kUnwantedMax = 5s, kCheckWantedEvery = 200ms;
constexpr int kLostCallsMax = 4;

awaitable<void> deliver(awaitable<Result<Reply>> call, OneShot<Result<Reply>> reply) {
  reply.set(answered(co_await std::move(call)));
}

/// A peer whose disk hangs holds the call until its timeout, which must not delay a repair or a replica's removal.
awaitable<Result<Reply>> call_while(const SourceCalls& calls, Replica to, Request request, Duration timeout,
                                    std::function<bool()> is_wanted) {
  auto& runtime = calls.runtime;
  const auto until = runtime.now() + timeout;
  auto wanted_at = runtime.now();
  for (int lost = 1;; ++lost) {
    const OneShot<Result<Reply>> pending;
    calls.tasks.spawn("ask for a digest", deliver(calls.call(to, request, timeout), pending));
    std::optional<Result<Reply>> reply;
    while (!reply) {
      if (is_wanted()) wanted_at = runtime.now();
      if (runtime.now() - wanted_at >= kUnwantedMax || calls.tasks.stopping())
        co_return Error{Errc::stale, fmt::format("the digest from {} is no longer needed", to.at.text())};
      reply = co_await pending.wait_for(runtime, kCheckWantedEvery);
    }
    if (reply->code() != Errc::timed_out || lost == kLostCallsMax || runtime.now() >= until || !is_wanted())
      co_return *std::move(reply);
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

awaitable<Result<void>> ask_to_verify_source(SourceCalls calls, ArcNumber arc, Replica leader,
                                             std::function<bool()> is_wanted) {
  auto request = digest_request(arc);
  request.header.mutable_arc_hash()->set_compare(true);
  CO_TRY_VOID(co_await call_while(calls, std::move(leader), std::move(request), kVerifyTimeout, std::move(is_wanted)));
  co_return Result<void>();
}

awaitable<Result<void>> verify_source(SourceCalls calls, ArcPtr arc) {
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
      auto reply = co_await call_while(calls, asked[i], digest_request(arc->number), kSourceDigestTimeout, is_wanted);
      if (!reply && i == 0) co_return reply.error();
      if (reply) (i == 0 ? own : others.emplace_back()) = *std::move(reply);
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(calls.runtime, asked.size(), asked.size(), ask));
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
