#pragma once
// The source of a snapshot is verified first. A copy of wrong records would outvote the last sound replica, and a
// replica on a full disk erases its records before it has the new ones. Thread: the Runtime's.

#include <functional>

#include "daemon/arc/arc.h"
#include "proto/base/task.h"
#include "proto/rpc/transport.h"

namespace chordfs {

using CallReplica = std::function<awaitable<Result<Reply>>(Replica, Request, Duration)>;

struct SourceCalls {
  Runtime& runtime;
  TaskGroup& tasks;  ///< A call that is no longer needed runs on here.
  CallReplica call;
};

/// Asks a replica for the digest of its records, at a log index that the others are likely to choose too.
Request digest_request(ArcNumber arc);

/// Has the leader run verify_source(), and waits while `is_wanted`. A version before 0.5 only reads its records.
awaitable<Result<void>> ask_to_verify_source(SourceCalls calls, ArcNumber arc, Replica leader,
                                             std::function<bool()> is_wanted);

/// Errors: corrupt, if this leader cannot read its records, or a member contradicts its digest and none confirms it.
awaitable<Result<void>> verify_source(SourceCalls calls, ArcPtr arc);

}  // namespace chordfs
