#pragma once
// A record that a replica has lost looks like one that was deleted. So an answer on which others destroy something is a
// Claim, which a majority must confirm from its own records (Arcs::cross_check). Operations need none: each replica
// decides from its own records what they delete. Pure; any thread.

#include <functional>
#include <optional>

#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

struct Claim {
  /// The other replicas answer this, at the same index of the log or at a later one.
  wire::Query question;
  /// Their answer must also have the same error code.
  std::function<bool(const wire::QueryAnswer&)> is_confirmed_by;
};

/// Returns nothing if nothing is destroyed on this answer.
std::optional<Claim> claim_of(const wire::Query& query, const wire::QueryAnswer& answer);

}  // namespace chordfs::tree
