#pragma once
// The controller's calls on snapshots. Each may be repeated, and interrupted at any point. Thread: the Runtime's.

#include <string>

#include "tools/csi/controller/volume_directory.h"
#include "tools/csi/protocol/capability.h"

namespace chordfs::csi {

awaitable<Result<v1::CreateSnapshotResponse>> create_snapshot(VolumeDirectory& directory,
                                                              v1::CreateSnapshotRequest request);
awaitable<Result<v1::DeleteSnapshotResponse>> delete_snapshot(VolumeDirectory& directory,
                                                              v1::DeleteSnapshotRequest request);
awaitable<Result<v1::ListSnapshotsResponse>> list_snapshot_page(VolumeDirectory& directory,
                                                                v1::ListSnapshotsRequest request);

/// Finds also a snapshot of a deleted volume, and one that `chordfs snapshot` has taken. Errors: wrong_ring, not_found.
awaitable<Result<wire::Snapshot>> locate_snapshot(VolumeDirectory& directory, SnapshotId id);
/// Returns the quota that the snapshot's volume had. Errors: not_found.
awaitable<Result<wire::Amount>> quota_in(Client& client, wire::Snapshot snapshot);
/// Returns the size of a claim into which the snapshot can be restored, or 0 if that is unknown.
awaitable<Result<std::int64_t>> restore_size(VolumeDirectory& directory, wire::Snapshot snapshot);
/// Takes the snapshot unless it exists. Errors: too_big at the ring's limit.
awaitable<Result<wire::Snapshot>> ensure_snapshot(VolumeDirectory& directory, Ino dir, std::string name);
/// Succeeds if there is no such snapshot.
awaitable<Result<void>> drop_snapshot(RingClient& client, Ino dir, std::string name);

}  // namespace chordfs::csi
