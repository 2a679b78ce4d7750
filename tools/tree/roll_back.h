#pragma once
// Makes a directory of today what a directory of a snapshot is: names, contents, owners, modes, times, extended
// attributes, flags, hard links, and the quotas of sub-directories. It checks first, and changes nothing if it could
// not finish. A file that has not changed stays; another is copied beside its place, within the ring, and renamed over
// it. What goes or is replaced goes into the trash. After an interruption it can be done again. Thread: the Runtime's.
// Errors: those of plan_roll_back() and of FileSystem, with the path.

#include "proto/wire/settings.pb.h"
#include "tools/tree/roll_back_plan.h"
#include "tools/tree/undo.h"

namespace chordfs::cli {

struct RolledBack {
  std::uint64_t copied = 0, removed = 0, unchanged = 0;
};

/// `undo` gets the removal of unfinished copies, and the return of quotas that were lifted. If `snapshot` is
/// given, its schedule does not remove it meanwhile (snapshot_pin.h).
awaitable<Result<RolledBack>> roll_back(FileSystem& files, Undo& undo, wire::Attr then, RollBackTarget target,
                                        wire::Snapshot snapshot = {});

}  // namespace chordfs::cli
