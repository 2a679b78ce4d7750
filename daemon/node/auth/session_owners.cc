#include "daemon/node/auth/session_owners.h"

#include <fmt/format.h>

namespace chordfs {

awaitable<Result<void>> SessionOwners::check(Sender sender, std::vector<std::uint64_t> sessions) {
  for (const auto session : sessions) {
    auto known = owners_.find(session);
    if (known == owners_.end()) {
      const auto home = client_.arc_of_ino(session);
      if (home >= client_.arcs().count()) co_return Error{Errc::bad_message, "no such session"};
      on_wait_(session);
      wire::Query query;
      query.mutable_session_state()->set_session(session);
      const auto state = co_await client_.query(home, std::move(query));
      if (!state) co_return Error{Errc::busy, "cannot check which key owns this session: " + state.error().context};
      // One that has ended is refused by the arcs themselves.
      if (!state->session_open()) continue;
      if (owners_.size() >= kOwnersMax) owners_.clear();
      known = owners_.insert_or_assign(session, state->session_key()).first;
    }
    if (!known->second.empty() && known->second != sender.key.bytes())
      co_return Error{Errc::session_closed, fmt::format("session {:x} was opened with another key", session)};
  }
  co_return Result<void>();
}

}  // namespace chordfs
