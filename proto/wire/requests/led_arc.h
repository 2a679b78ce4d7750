#pragma once
// Some requests are for the leader of an arc. Pure; any thread.

#include <cstdint>
#include <optional>

#include "proto/base/result.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// Returns the arc whose leader the request is for.
std::optional<std::uint32_t> led_arc(const wire::Request& request);

/// Returns the error of a node that serves nothing. A request for a leader gets not_owner, because after any other
/// reply clients keep the node as the arc's leader.
Error refusal_while_down(const wire::Request& request, Error reason);

}  // namespace chordfs
