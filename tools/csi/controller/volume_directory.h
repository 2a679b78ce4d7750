#pragma once
// A VolumeDirectory is one call's view of the directory that holds the volumes and the controller's state
// (../README.md). Its locks last until the FileSystem stops. Thread: the Runtime's. Errors: those of FileSystem.

#include <optional>
#include <string>

#include "fuse/fs/filesystem.h"
#include "tools/cli/access/csi_layout.h"
#include "tools/csi/protocol/ids.h"
#include "tools/csi/protocol/state.pb.h"

namespace chordfs::csi {

using cli::kDeletedVolumes;
using cli::kSnapshotRecords;
using cli::kVolumeRecords;

/// Takes the names from the parameters that the sidecars add with --extra-create-metadata.
Claim claim_in(const google::protobuf::Map<std::string, std::string>& parameters);

class VolumeDirectory {
 public:
  VolumeDirectory(RingClient& client, FileSystem& files, std::string path, Semaphore& copy_slots)
      : client_(client), files_(files), path_(std::move(path)), copy_slots_(copy_slots) {}
  awaitable<Result<void>> open();

  RingClient& client() const { return client_; }
  FileSystem& files() const { return files_; }
  Ino ino() const { return ino_; }
  const std::string& path() const { return path_; }
  VolumeId id_of(std::string path) const { return {.ring = client_.ring().brief(), .path = std::move(path)}; }

  /// Returns the volume's path in this ring. Errors: those of VolumeId::parse(), and wrong_ring.
  awaitable<Result<std::string>> locate(std::string volume_id);
  /// Follows no symbolic link. Errors: not_found, not_directory.
  awaitable<Result<wire::Attr>> resolve(std::string path);
  /// Records this ring and those that the directory was mirrored from, so that their IDs stay valid in every copy.
  awaitable<Result<void>> record_rings();
  /// Returns a private sub-directory, and creates it if it is missing.
  awaitable<Result<Ino>> folder(std::string name);

  /// These exclude the calls of all controllers, and do not wait. Errors: busy.
  awaitable<Result<void>> lock_volume(std::string name, wire::FileLock::Type type);
  awaitable<Result<void>> lock_snapshot(std::string name, wire::FileLock::Type type);
  /// Fails if an outage has cost this call its locks.
  awaitable<Result<void>> confirm_locks();
  awaitable<Semaphore::Hold> turn_to_copy() { return copy_slots_.acquire(); }

  awaitable<Result<std::optional<Record>>> read_record(std::string folder_name, std::string name);
  awaitable<Result<void>> write_record(std::string folder_name, std::string name, Record record);
  awaitable<Result<void>> replace_record(std::string folder_name, std::string name, Record record);
  awaitable<Result<void>> erase_record(std::string folder_name, std::string name);

 private:
  awaitable<Result<wire::Attr>> find_or_make(std::string name, NewObject object);
  awaitable<Result<void>> lock(std::string key, wire::FileLock::Type type, std::string what);

  RingClient& client_;
  FileSystem& files_;
  const std::string path_;
  Semaphore& copy_slots_;
  Ino ino_ = 0;
  std::optional<Handle> lock_file_;
};

}  // namespace chordfs::csi
