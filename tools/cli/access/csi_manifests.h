#pragma once
// chordfs csi manifests prints the objects that bind a ring's volumes and snapshots in a new cluster. It changes
// nothing.

#include <string>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"

namespace chordfs::cli {

struct ManifestOptions {
  std::string directory, storage_class;
};

/// Returns the exit code.
awaitable<Result<int>> print_manifests(RingClient& client, FileSystem& files, ManifestOptions options);

}  // namespace chordfs::cli
