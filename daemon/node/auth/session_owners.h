#pragma once
// SessionOwners: whose key opened a session. Sessions are numbered 1, 2, 3 … in each arc, so anybody can name one; only
// its owner may speak for it.
// Owner: TreeService. Thread: the Runtime's. Errors: session_closed, so that a mount whose user has joined anew opens
// another one; busy when the session's own arc does not answer. Limits: kOwnersMax sessions are remembered.

#include <functional>
#include <map>
#include <utility>

#include "proto/client/ring_client.h"
#include "proto/wire/rights.h"

namespace chordfs {

class SessionOwners {
 public:
  /// `on_wait` hears of each request that has to wait for the session's home.
  SessionOwners(RingClient& client, std::function<void(std::uint64_t session)> on_wait)
      : client_(client), on_wait_(std::move(on_wait)) {}

  /// Whether the sender may speak for all sessions in whose name the request does something.
  awaitable<Result<void>> check(Sender sender, std::vector<std::uint64_t> sessions);

 private:
  static constexpr std::size_t kOwnersMax = 100'000;
  RingClient& client_;
  std::function<void(std::uint64_t)> on_wait_;
  std::map<std::uint64_t, std::string> owners_;  ///< Empty: anybody may.
};

}  // namespace chordfs
