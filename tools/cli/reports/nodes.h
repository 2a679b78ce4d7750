#pragma once
// Nodes: how `ring` and `watch` show people the nodes of a ring, and how people name one. The first half is pure.
// Thread: main's.

#include <set>
#include <string>
#include <vector>

#include "proto/overview/nodes.h"
#include "tools/cli/frame/subcommand.h"

namespace chordfs::cli {

/// So many digits of a node's identity are shown.
inline constexpr std::size_t kIdentityDigits = 8;

/// "ring 1f2e3d4c: 3 nodes, 256 of 256 arcs served"
std::string headline(const RingView& view);
/// A line of titles and a line a node. Columns that matter less are left out where lines would be longer than that.
std::string table(const RingView& view, std::size_t width_max = std::string::npos);
std::string drawing(const RingView& view, int radius);
/// What has changed, a line each: who came, went, leaves, and whose arcs changed in number.
std::vector<std::string> changes(const RingView& before, const RingView& after);
/// Returns the addresses of the members of arcs that do not answer.
std::set<std::string> silent_members(const std::vector<wire::Status>& statuses);

/// Why `typed` cannot mean a node; empty if it can. Asks nobody: a check of the command line.
std::string wrong_node(const std::string& typed);
/// Returns true if the text may be the first digits of a node's identity.
bool may_be_identity(const std::string& typed);
/// Makes the command enter the ring by this node, if that is an address and no other node was named.
void enter_by(const std::string& node, Shared& shared);
/// Does the same for a node that may be down. The usual ways remain.
void prefer_to_enter_by(const std::string& node, Shared& shared);
/// Where the node listens that a person means: PORT, HOST:PORT, or the first digits of its identity as `ring` shows it.
awaitable<Result<Endpoint>> find_node(RingClient& client, std::string typed);
awaitable<Result<wire::Status>> ask_status(RingClient& client, Endpoint node, wire::StatusRequest request);

}  // namespace chordfs::cli
