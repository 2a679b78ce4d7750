#pragma once
// A session's renewal must reach an arc's leader even if the link to that one node is broken. Otherwise the leader
// would take a live mount for a dead one, and revoke its locks or close its session. Thread: the Runtime's.

#include "proto/base/task.h"
#include "proto/client/router.h"

namespace chordfs {

/// Sends a wire::AssertOpens to its arc's leader, and after kRelayAfter also through another node. Returns the first
/// answer; the other call runs on in `tasks`.
awaitable<Result<Reply>> send_renewal(Router& router, TaskGroup& tasks, Request request);

}  // namespace chordfs
