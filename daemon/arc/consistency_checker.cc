#include "daemon/arc/consistency_checker.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "daemon/arc/snapshot_source.h"
#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// The replicas of a busy arc do not always choose the same index.
constexpr int kComparisonsMax = 3;
/// A digest reads all records of an arc.
constexpr Duration kDigestTimeout = 10min;
}  // namespace

void ConsistencyChecker::start(ArcNumber arcs, Duration period) {
  tasks_.spawn("compare replicas", patrol(arcs, period));
}

awaitable<void> ConsistencyChecker::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

/// The wall clock chooses the arc, so that restarts and new leaders do not begin the round again.
awaitable<void> ConsistencyChecker::patrol(ArcNumber arcs, Duration period) {
  const Duration step = period / arcs;
  for (;;) {
    co_await runtime_.sleep(step);
    const auto turn = static_cast<std::uint64_t>(std::chrono::nanoseconds(runtime_.wall_now()) / step);
    if (const auto arc = hooks_.find(static_cast<ArcNumber>(turn % arcs)); arc && arc->serves()) check(arc);
  }
}

void ConsistencyChecker::check(const ArcPtr& arc) {
  if (running_.insert(arc->number).second) tasks_.spawn("compare an arc's replicas", compare(arc));
}

awaitable<std::vector<ConsistencyChecker::Digest>> ConsistencyChecker::collect(ArcNumber arc, Replicas members) {
  const auto request = digest_request(arc);
  std::vector<Digest> digests;
  const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
    if (const auto reply = answered(co_await hooks_.call(members[i], request, kDigestTimeout)))
      digests.push_back({members[i], reply->header.arc_hash().applied(), reply->header.arc_hash().records()});
    co_return Result<void>();
  };
  std::ignore = co_await at_once(runtime_, members.size(), members.size(), ask);
  co_return digests;
}

bool ConsistencyChecker::is_outvoted(const Digest& one, const std::vector<Digest>& all, const ArcView& view) {
  return std::ranges::any_of(all, [&](const Digest& other) {
    Replicas agreeing;
    for (const auto& digest : all)
      if (digest.index == one.index && digest.hash == other.hash) agreeing.push_back(digest.of);
    return other.hash != one.hash && agreeing.size() >= 2 &&
           majority(view, [&](const Replica& voter) { return find_replica(agreeing, voter.node) != nullptr; });
  });
}

awaitable<void> ConsistencyChecker::compare(ArcPtr arc) {
  const AtEnd compared([&] { running_.erase(arc->number); });
  const auto raft = arc->raft;
  if (!raft || raft->passive()) co_return;
  const auto view = raft->view();
  const auto term = raft->term();
  auto members = view.everybody();
  if (raft->leads()) std::erase_if(members, [&](const Replica& member) { return !raft->live(member); });

  std::vector<Digest> digests;
  const auto has_common_index = [&](const Digest& one) { return one.index == digests.front().index; };
  for (int attempt = 0; attempt < kComparisonsMax; ++attempt) {
    digests = co_await collect(arc->number, members);
    if (std::ranges::all_of(digests, has_common_index)) break;
  }
  // In a relaxed ring another term may have other entries at the same index.
  if (raft != arc->raft || raft->term() != term) co_return;

  Replicas outvoted;
  bool differ = false;
  for (const auto& one : digests) {
    if (is_outvoted(one, digests, view)) outvoted.push_back(one.of);
    for (const auto& other : digests) differ |= one.index == other.index && one.hash != other.hash;
  }
  if (differ && outvoted.empty())
    hooks_.undecided(fmt::format("the replicas of arc {} differ, and no majority of them agrees", arc->number));
  if (find_replica(outvoted, raft->self().node) != nullptr) {
    REACHED("replica differs from a majority");
    hooks_.outvoted(arc, {Errc::corrupt, "its records differ from those of a majority"});
  } else if (raft->leads()) {
    Request request;
    request.header.mutable_arc_hash()->set_arc(arc->number);
    request.header.mutable_arc_hash()->set_only_records(true);
    request.header.mutable_arc_hash()->set_compare(true);
    for (const auto& member : outvoted) std::ignore = co_await hooks_.call(member, request, kDigestTimeout);
  }
}

}  // namespace chordfs
