#pragma once
// A cluster cannot edit its IDs, so after a mirror's promotion they still name the former primary. These functions tell
// such an ID from one of an unrelated ring (../README.md). Thread: the Runtime's.

#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"
#include "tools/csi/protocol/ids.h"
#include "tools/csi/protocol/state.pb.h"

namespace chordfs::csi {

/// Returns the path in this ring that the ID stands for, which need not exist. Errors: wrong_ring; those of FileSystem.
awaitable<Result<std::string>> local_path(RingClient& client, FileSystem& files, VolumeId id);
/// Returns the rings that this directory was mirrored from, with their whole identities and its paths there.
awaitable<Result<std::vector<VolumeId>>> former_places(RingClient& client, std::string path);
/// Returns a number that changes with each promotion of this directory, and is 0 before the first.
awaitable<Result<std::int64_t>> last_promotion(RingClient& client, std::string path);

std::optional<Record> parse_record(const std::string& json);

}  // namespace chordfs::csi
