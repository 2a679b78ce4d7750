#pragma once
// These functions pack a request for a node in between, and unpack it and its reply (wire::Relay). Pure; any thread.

#include "proto/rpc/transport.h"

namespace chordfs {

/// A timeout of 0 asks for no reply.
Request wrap_for_relay(const Endpoint& to, Request request, Duration timeout);
/// Turns what the relay returned into what a direct call would have: the target's reply, unreachable or timed_out.
Result<Reply> unwrap_reply(const Endpoint& to, Result<Reply> reply);

void set_origin(wire::Relay& relay, const Sender& sender);
/// `relayed_by` sent the request here.
Sender origin_of(const wire::Relay& relay, const Sender& relayed_by);

}  // namespace chordfs
