#pragma once
// Which ring a client or a node is about to enter. All nodes that were named are asked, since the first that answers
// may have founded another ring where one of the right ring used to be: they must agree, or be told apart by the ring's
// identity.

#include <string>
#include <string_view>
#include <vector>

#include "proto/base/task.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// What one node said of its ring, or why it said nothing.
struct Introduction {
  Endpoint asked;
  Result<wire::RingInfo> info;
};

/// Asks all at once, each for so long; the answers are in the order of `nodes`. Once one has answered well the others
/// get a second at most. `tasks` holds the questions, some of which may end later. Thread: the Runtime's.
awaitable<std::vector<Introduction>> ask_for_rings(Runtime& runtime, Transport& transport, TaskGroup& tasks,
                                                   std::vector<Endpoint> nodes, Duration patience = 10s);

/// The first introduction to the ring that all belong to; `ring`, unless empty, is how the identity of the wanted one
/// begins (parse_ring), and nodes of others are passed over. Pure. Errors: wrong_ring (they belong to several rings, or
/// to none that is wanted, or two of them are copies of one node), else what the last of them said.
Result<wire::RingInfo> agreed(const std::vector<Introduction>& introductions, std::string_view ring);

/// Those of `nodes` by which a client gets into the ring that `ring` names: without those of other rings. Errors as
/// agreed().
awaitable<Result<std::vector<Endpoint>>> doors_of(std::string ring, Runtime& runtime, Transport& transport,
                                                  std::vector<Endpoint> nodes);

/// Of letters that names and addresses of machines have: what a peer calls itself is fit for a line, a file and a
/// shell.
bool is_plain(const Endpoint& at);

/// How people name a ring: the first 8 or more of the 32 hexadecimal digits of its identity. Gives them in lower case.
Result<std::string> parse_ring(std::string_view text);
/// `info` is of the ring that `ring` names; any is, if that is empty.
bool is_ring(const wire::RingInfo& info, std::string_view ring);

}  // namespace chordfs
