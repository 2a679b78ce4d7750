#pragma once
// Twins: whether another process runs with this node's identity, from a copy of its data directory (a cloned disk, a
// restored backup, a machine copied whole). Two of them would vote twice in every arc, and each would show files of its
// own. Looked for before the node does anything, and all the time after: they may have been started apart.
//
// Owner: main. Destroy after stop(). Thread: the Runtime's.

#include <optional>
#include <vector>

#include "daemon/node/node.h"
#include "proto/client/introductions.h"

namespace chordfs {

/// Addresses of its own that a node remembers: where its directory was copied from, the other one may still run.
inline constexpr std::size_t kServedAtMax = 8;

/// What decides between two that run.
struct TwinFacts {
  Endpoint at;
  std::size_t others = 0;  ///< Nodes in its ring besides itself.
};
enum class Verdict {
  stay,   ///< The other one ends, or somebody ends it.
  yield,  ///< This one ends.
  wait,   ///< The other one probably ends by itself: decide when it has had time to.
};
/// Who has more of the ring stays; else who runs where both once did; else, if both still run after `looks`, the first
/// by address. Both sides come to the same end. Pure.
Verdict decide(const TwinFacts& self, const std::vector<Endpoint>& served_at, const TwinFacts& twin, int looks);

class Twins {
 public:
  /// `served_at`: where this node could be reached earlier.
  Twins(Runtime& runtime, Transport& transport, Uuid node, Endpoint self, std::vector<Endpoint> served_at);

  /// Where the other one can be reached. Asks there where this node once was, at `named`, and others of the ring
  /// through `peers` who stands in this node's place. Takes a second at most.
  awaitable<std::optional<Endpoint>> look(Uuid ring, std::vector<Endpoint> named, std::vector<Endpoint> peers);
  /// Looks every few seconds while `node` serves. Returns when this one has to end, and why.
  awaitable<Error> watch(const Node& node);
  awaitable<void> stop();

  /// This node's addresses, the present one first: what the data directory is to remember.
  std::vector<Endpoint> addresses() const;

 private:
  awaitable<std::size_t> others_at(Uuid ring, Endpoint twin);

  Runtime& runtime_;
  Transport& transport_;
  Uuid node_;
  Endpoint self_;
  std::vector<Endpoint> served_at_;
  TaskGroup asks_;
};

}  // namespace chordfs
