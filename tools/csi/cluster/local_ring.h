#pragma once
// These functions ask the chart's ring with this user's key, and block until it answers. Errors: unavailable.

#include <string>
#include <vector>

#include "proto/keys/keyring.h"

namespace chordfs::csi {

/// Returns a new key of the role `node`.
Result<MemberKey> enrol_node(const std::string& via, const std::string& name);

/// Fails if the first node of `via` does not answer, or if another node cannot stop because of it. That it cannot stop
/// itself counts only until Kubernetes knows that a storage pod is down, which takes 50 s after a worker's death. From
/// then on the budget is closed anyway, and Kubernetes 1.37 replaces all unready pods of a StatefulSet at once.
Result<void> check_ready(const std::string& via, const std::vector<std::string>& workers);

}  // namespace chordfs::csi
