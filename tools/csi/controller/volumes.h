#pragma once
// The controller's calls on volumes. Each may be repeated, and interrupted at any point. Thread: the Runtime's.

#include "tools/csi/controller/volume_directory.h"
#include "tools/csi/protocol/capability.h"

namespace chordfs::csi {

/// With a source this lasts as long as the copy. A repeat skips the files that were copied.
awaitable<Result<v1::CreateVolumeResponse>> create_volume(VolumeDirectory& directory, v1::CreateVolumeRequest request);
/// Only moves the volume into kDeletedVolumes. Once this has returned, mounts refuse to write there.
awaitable<Result<v1::DeleteVolumeResponse>> delete_volume(VolumeDirectory& directory, v1::DeleteVolumeRequest request);
awaitable<Result<v1::ControllerExpandVolumeResponse>> expand_volume(VolumeDirectory& directory,
                                                                    v1::ControllerExpandVolumeRequest request);
awaitable<Result<v1::ValidateVolumeCapabilitiesResponse>> validate_volume(
    VolumeDirectory& directory, v1::ValidateVolumeCapabilitiesRequest request);

/// Deletes the unfinished volumes that no call has worked on for a day.
awaitable<Result<void>> discard_abandoned_volumes(VolumeDirectory& directory);
/// Empties the deleted volumes into the trash. The directory of one that has snapshots stays.
awaitable<Result<void>> purge_deleted_volumes(VolumeDirectory& directory);

}  // namespace chordfs::csi
