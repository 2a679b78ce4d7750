#pragma once
// A VolumeStore keeps the volumes of containers as sub-directories of one directory on a mounted ring.
//
// All state is in that directory, so every host that mounts it has the same volumes, and the plugin may be restarted at
// any time. `.in-use/VOLUME/` has a name for each use of a volume, so that no host removes it meanwhile. These are
// hard links to the lock file, because a full quota would refuse any new file.
// Thread: one; every call but find() and check_answers() blocks for as long as the mount does.
// Errors: one line for the user of the container engine.

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "proto/base/result.h"
#include "tools/cli/volumes/known_volumes.h"
#include "tools/cli/volumes/volume_layout.h"

namespace chordfs::cli {

class VolumeStore {
 public:
  explicit VolumeStore(std::filesystem::path directory, KnownVolumes known = KnownVolumes())
      : directory_(std::move(directory)), known_(std::move(known)) {}

  /// Fails unless the directory is on a ring. Otherwise containers would write to the disk below a missing mount.
  Result<void> check_mounted() const;
  /// Like check_mounted(), but gives up before Docker does. On a hard mount, a request that the engine has reported as
  /// failed would otherwise act when the ring is back.
  Result<void> check_answers() const;
  /// Succeeds if the volume exists with this size, because the engine of each host creates it.
  Result<void> create(const std::string& name, const VolumeOptions& options) const;
  Result<void> remove(const std::string& name) const;
  Result<std::filesystem::path> path_of(const std::string& name) const;
  /// Like path_of(), but a known volume is also found while the ring does not answer or is not mounted. Docker takes
  /// any error or timeout here for "no such volume", and creates an empty local one with that name.
  Result<std::filesystem::path> find(const std::string& name) const;
  Result<std::vector<std::string>> list() const;
  const std::filesystem::path& directory() const { return directory_; }
  /// Brings the known volumes up to date with what other hosts have created and removed.
  Result<void> refresh_known() const;
  /// `user` is the engine's mount ID. Uses are counted, because `docker cp` repeats the ID of a running container.
  Result<std::filesystem::path> begin_use(const std::string& name, const std::string& user) const;
  Result<void> end_use(const std::string& name, const std::string& user) const;

 private:
  Result<void> prepare(const std::filesystem::path& path, const VolumeOptions& options) const;
  std::filesystem::path uses_of(const std::string& name) const { return directory_ / ".in-use" / name; }
  /// Returns false if the use with this number exists already.
  Result<bool> link_use(const std::string& name, const std::string& user_name, std::uint64_t number) const;
  Result<void> add_use(const std::string& name, const std::string& user_name) const;
  /// Removes this host's uses of earlier boots, whose containers have ended, and converts those of version 0.4.
  Result<void> refresh_own_uses(const std::string& name) const;
  Result<void> check_unused(const std::string& name) const;

  std::filesystem::path directory_;
  KnownVolumes known_;
};

}  // namespace chordfs::cli
