#pragma once
// Recovery: what becomes of arcs most of whose voters are lost for ever: for each the copy that goes on alone. Raft
// cannot decide that (the others might live, and go on, too), a person can. Thread: the Runtime's.

#include <functional>
#include <set>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/id/id.h"
#include "proto/rpc/transport.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

struct Recovery {
  struct Step {
    Endpoint at;
    wire::TakeOver order;
  };
  std::vector<Step> steps;
  /// Voters that neither answer nor are said to be lost: they may have more than those left.
  std::set<Endpoint> silent;
  std::set<std::string> given_up;  ///< These are the identities of the voters without which the arcs go on.
  std::vector<ArcNumber> gone;     ///< Arcs of which no whole copy is left.
  /// The survivors of so many arcs have not noticed yet that their leader or their majority is gone.
  std::size_t undecided = 0;
  std::uint64_t highest_term = 0;  ///< Of all arcs. An earlier recovery has raised one by kTermsSkipped.
};

/// Returns the nodes that others name and that do not answer. A new node may have the address of one.
std::vector<wire::Peer> absent_nodes(const std::vector<wire::Status>& statuses);

/// `lost`: the addresses of nodes that are lost, as a person says. Arcs that have a leader, or can choose one, need
/// nothing.
Recovery plan_recovery(const ArcMap& arcs, const std::vector<wire::Status>& statuses, const std::set<Endpoint>& lost);

/// Asks the remaining nodes, and plans. It fails if a lost node answers, or if another voter does not.
awaitable<Result<Recovery>> look_for_recovery(RingClient& client, std::set<Endpoint> lost);
/// Returns when every arc of the plan has a leader. `progress` is told how many have none yet.
awaitable<Result<void>> carry_out(RingClient& client, Recovery recovery, std::set<Endpoint> lost,
                                  std::function<void(std::size_t)> progress);

}  // namespace chordfs
