#pragma once
// A node that cannot serve an arc must refuse its requests with not_owner. After any other reply, clients keep it as
// the arc's leader. Pure; any thread.

#include <cstdint>
#include <optional>

#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// Returns the arc whose leader the request is for.
std::optional<std::uint32_t> led_arc(const wire::Request& request);

}  // namespace chordfs
