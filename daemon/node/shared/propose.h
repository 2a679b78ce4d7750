#pragma once
// Hands the tree's operations and queries to an arc, which knows them only as bytes, and parses its answers.
// Thread: the Runtime's.

#include <functional>

#include "daemon/arc/arcs.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// Proposes in an arc led here, and starts the work that the answer says is left to do: TreeService::propose.
using Propose = std::function<awaitable<Result<wire::Answer>>(ArcNumber, wire::Operation)>;

/// Stamps the time if the operation has none, commits, parses the answer.
awaitable<Result<wire::Answer>> propose(Runtime& runtime, Arcs& arcs, ArcNumber arc, wire::Operation operation,
                                        Duration within = kAnswerWithin, Time expires = Time::max());
/// An answer on which something is destroyed needs a majority's own records (proto/tree/lifetime/claims.h), and is
/// `busy` without them.
awaitable<Result<wire::QueryAnswer>> ask(Arcs& arcs, ArcNumber arc, wire::Query query, Duration within = kAnswerWithin,
                                         Arcs::Confirmed confirmed = Arcs::Confirmed::now);

/// Tries again when something changes in the arc, for a moment, while the answer is `locked`: that costs less than to
/// begin all of a transaction anew.
awaitable<Result<wire::Answer>> while_locked(Runtime& runtime, Arcs& arcs, ArcNumber arc,
                                             std::function<awaitable<Result<wire::Answer>>()> attempt);

}  // namespace chordfs
