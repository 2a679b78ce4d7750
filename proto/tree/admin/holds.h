#pragma once
// A hold keeps a snapshot for a mirror in another ring, as in ZFS. Pure; any thread.

#include <cstdint>

#include "proto/base/result.h"
#include "proto/state/state_machine.h"
#include "proto/wire/settings.pb.h"

namespace chordfs::tree {

/// Adds or releases the hold of a change that has a `holder`. The caller stores the settings if the whole change
/// succeeds. Errors: not_permitted; exists; invalid (past a limit).
Result<void> change_hold(const Records& records, const wire::ChangeSnapshots& change, std::int64_t now,
                         wire::RingSettings& settings);

}  // namespace chordfs::tree
