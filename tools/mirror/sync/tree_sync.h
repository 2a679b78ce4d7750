#pragma once
// sync_tree() changes a copy of one snapshot into a copy of another (../README.md, "A round"). After an interruption it
// is called again with the same arguments, and goes on. Thread: the Runtime's. Errors: they name the path.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"
#include "tools/mirror/sync/transfer.h"

namespace chordfs::mirror {

/// With more changed names, the whole tree is compared, which needs no memory.
TUNABLE(std::size_t, kMirrorChangesMax, 500'000, 4);

struct SyncTask {
  Client& source;
  /// These are of one directory of `source`, in either order. If `older` is empty, everything is copied.
  wire::Snapshot older, newer;
  RingClient& client;
  FileSystem& files;
  wire::Snapshot copy;  ///< This snapshot of the directory to change equals `older`.
  bool walks = false;   ///< The source's index of changes is not used.
};

/// The hashes of the names that a sync may have changed, by the path of their directory. Nothing: they are too many.
using SyncedNames = std::optional<std::map<std::string, std::set<std::uint64_t>>>;
struct Synced {
  SyncedNames names;
  bool has_broken_names = false;  ///< The source has some (../broken_names.h), and its index misses their changes.
  bool has_skipped = false;       ///< Local snapshots were in the way of an entry. Only a walk meets it again.
};
awaitable<Result<Synced>> sync_tree(SyncTask task, Transfer& transfer);

}  // namespace chordfs::mirror
