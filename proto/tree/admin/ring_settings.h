#pragma once
// The ring's settings, one record of arc 0. Whoever changes them puts all of them, and says which they replace.
// Pure functions over records; any thread. Errors: stale; those of check_settings().

#include "proto/tree/records/state.h"

namespace chordfs::tree {

wire::RingSettings get_settings(const Records& records, const wire::GetSettings& query);
wire::Answer put_ring_settings(State& state, const wire::PutSettings& operation);

}  // namespace chordfs::tree
