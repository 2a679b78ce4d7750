#include "proto/client/session/open_sessions.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/client/session/safety_timeouts.h"
#include "proto/client/whole_ring.h"

namespace chordfs {

awaitable<Result<std::set<std::uint64_t>>> open_sessions(Client& client) {
  wire::Query query;
  query.mutable_list_sessions();
  CO_TRY(const auto arcs, co_await ask_all_arcs(client, std::move(query)));
  std::set<std::uint64_t> sessions;
  // Version 0.4 has put them into this field.
  for (const auto& arc : arcs) sessions.insert_range(arc.closed_sessions().open());
  co_return sessions;
}

awaitable<Result<std::set<std::uint64_t>>> other_sessions(Client& client) {
  CO_TRY(auto sessions, co_await open_sessions(client));
  sessions.erase(client.last_session());
  co_return sessions;
}

awaitable<Result<std::set<std::string>>> absent_sessions(Client& client) {
  constexpr std::size_t kAskedAtOnce = 32;
  constexpr Duration kAskAgainAfter = 500ms;
  auto& runtime = client.runtime();
  CO_TRY(auto left, co_await other_sessions(client));
  // A session counts as absent for kSessionTtl after its return.
  for (const auto until = runtime.now() + kSessionTtl + kAbsentAfter;; co_await runtime.sleep(kAskAgainAfter)) {
    std::set<std::string> names;
    const std::vector sessions(left.begin(), left.end());
    const auto ask = [&](std::size_t i) -> awaitable<Result<void>> {
      wire::Query query;
      query.mutable_session_state()->set_session(sessions[i]);
      CO_TRY(const auto state, co_await client.query(client.arc_of_ino(sessions[i]), std::move(query)));
      if (state.session_absent())
        names.insert(name_of_session(sessions[i], state));
      else
        left.erase(sessions[i]);
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime, sessions.size(), kAskedAtOnce, ask));
    if (names.empty() || runtime.now() >= until) co_return names;
  }
}

std::string name_of_session(std::uint64_t session, const wire::QueryAnswer& state) {
  return state.session_name().empty() ? fmt::format("session {:x}", session) : state.session_name();
}

}  // namespace chordfs
