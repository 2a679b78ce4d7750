#pragma once
// Identities hands out the identities of new nodes while this node leads arc 0 (identity_search.h). It counts those
// that the roster does not list yet, so nodes may join at the same time. No identity is handed out twice: a node that
// has lost its disk must not come back under the old one.
// Owner: Node. Thread: the Runtime's. Errors: busy.

#include <functional>
#include <map>

#include "daemon/node/placement/identity_search.h"
#include "proto/base/task.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class Identities {
 public:
  explicit Identities(Runtime& runtime) : runtime_(runtime) {}

  awaitable<Result<Reply>> choose(wire::IdentityRequest request, wire::Roster roster, IdentitySearch::Shape shape);

 private:
  struct Reserved {
    Candidate node;
    Time until{};
  };
  std::vector<Candidate> members_besides(const Endpoint& newcomer, const wire::Roster& roster);

  Runtime& runtime_;
  std::map<Endpoint, Reserved> reserved_;
  bool is_searching_ = false;
};

/// Asks the ring for the identity of a new node. Returns a random one if the ring cannot give one. Errors:
/// unreachable, cancelled.
awaitable<Result<Uuid>> ask_for_identity(RingClient& client, wire::IdentityRequest request,
                                         std::function<bool()> is_interrupted);

}  // namespace chordfs
