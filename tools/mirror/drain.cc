#include "tools/mirror/drain.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "fuse/fs/core/ancestors.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/session/open_sessions.h"
#include "proto/client/whole_ring.h"

namespace chordfs::mirror {

namespace {
constexpr Duration kDrainLookEvery = 200ms, kNodesHearWithin = 30s, kMountsDrainWithin = 5min;
/// An idle mount hears of the ring's first mirror when it renews its session.
constexpr Duration kOldMountsHearWithin = kAbsentAfter + fs::kAncestorsKnownFor;
constexpr std::size_t kSessionsAskedAtOnce = 32;

/// Afterwards every node tells a new session that directories may be read-only.
awaitable<Result<void>> wait_for_nodes(RingClient& client) {
  auto& runtime = client.runtime();
  CO_TRY(const auto settings, co_await read_settings(client));
  for (const auto until = runtime.now() + kNodesHearWithin;; co_await runtime.sleep(kDrainLookEvery)) {
    CO_TRY(const auto nodes, co_await client.walk(false));
    if (std::ranges::all_of(nodes, [&](const auto& node) { return node.settings() >= settings.number(); }))
      co_return Result<void>();
    if (runtime.now() >= until)
      co_return Error{Errc::busy, "some nodes have not heard of the demotion: run the command again"};
  }
}

/// This is the flush of a snapshot, which reaches the mounts that hold leases. Returns false if one is overdue.
awaitable<Result<bool>> flush_old_mounts(RingClient& client) {
  REACHED("demotion flushes mounts that cannot drain");
  wire::Query query;
  query.mutable_arc_usage();
  query.set_flush(client.runtime().random() | 1U);
  const auto flushed = co_await ask_all_arcs(client, std::move(query));
  if (flushed.code() != Errc::not_supported) CO_TRY_VOID(flushed);
  co_return flushed.has_value();
}
}  // namespace

awaitable<Result<Undrained>> drain_mounts(RingClient& client, std::function<void(const Undrained&)> on_waiting) {
  auto& runtime = client.runtime();
  CO_TRY_VOID(co_await wait_for_nodes(client));
  CO_TRY(auto left, co_await other_sessions(client));
  // A session that has expired in its absence may come back as a new one, with its dirty data.
  std::map<std::uint64_t, std::string> absent;
  std::set<std::string> old;
  const auto number = runtime.random() | 1U;
  const auto begun = runtime.now();
  for (bool are_old_flushed = false;; co_await runtime.sleep(kDrainLookEvery)) {
    Undrained undrained;
    bool has_old = false;
    const std::vector sessions(left.begin(), left.end());
    const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
      wire::Query query;
      query.mutable_session_state()->set_session(sessions[i]);
      query.mutable_session_state()->set_drain(number);
      CO_TRY(const auto state, co_await client.query(client.arc_of_ino(sessions[i]), std::move(query)));
      const bool is_old = state.drain() == wire::QueryAnswer::CANNOT_DRAIN && !state.session_absent();
      if (const auto expired = absent.find(sessions[i]); expired != absent.end() && !state.session_open()) {
        undrained.silent.push_back(expired->second);
        co_return Result<void>();
      }
      const auto name = name_of_session(sessions[i], state);
      if (!state.session_open() || state.drain() == wire::QueryAnswer::DRAINED || (is_old && are_old_flushed)) {
        if (state.session_open() && is_old) old.insert(name);
        left.erase(sessions[i]);
        co_return Result<void>();
      }
      has_old = has_old || is_old;
      (state.session_silent() ? undrained.silent : undrained.busy).push_back(name);
      if (state.session_absent())
        absent[sessions[i]] = name;
      else
        absent.erase(sessions[i]);
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime, sessions.size(), kSessionsAskedAtOnce, ask));
    std::ranges::sort(undrained.silent);
    std::ranges::sort(undrained.busy);
    undrained.old.assign(old.begin(), old.end());
    if (undrained.busy.empty() || runtime.now() >= begun + kMountsDrainWithin) co_return undrained;
    on_waiting(undrained);
    are_old_flushed = false;
    if (has_old && runtime.now() >= begun + kOldMountsHearWithin) {
      CO_TRY(are_old_flushed, co_await flush_old_mounts(client));
    }
  }
}

}  // namespace chordfs::mirror
