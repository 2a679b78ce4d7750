#pragma once
// The requests that earlier servers of a mount have read and not answered (KEEPER.md). Thread: the Runtime's.

#include <linux/fuse.h>

#include <cstdint>
#include <map>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"

namespace chordfs::mount {

/// In the order in which the kernel has made them.
using Unanswered = std::map<CallNumber, fs::Memo>;

/// `crashes`: of the last servers, one soon after the other. A request that was under way at two of them may be their
/// cause: it is answered with EIO here.
Unanswered find_unanswered(fs::Memos& memos, int device, std::uint32_t crashes);

/// Of the request in a memo.
fuse_in_header header_in(const fs::Memo& memo);
/// The kernel expects an answer to such a request.
bool is_call(std::uint32_t opcode);
/// Answers past libfuse. Returns 0, or the errno with which the kernel refuses the answer.
int answer_with_error(int device, CallNumber call, int error);
/// The mount is gone, or was aborted.
bool connection_dead(int device);

}  // namespace chordfs::mount
