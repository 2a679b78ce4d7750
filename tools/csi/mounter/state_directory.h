#pragma once
// The host directory that the roles `node` and `mounter` share. Thread: any.

#include <filesystem>
#include <string>
#include <vector>

#include "proto/base/result.h"
#include "tools/cli/frame/local_file.h"

namespace chordfs::csi {

class StateDirectory {
 public:
  /// Creates the directory, and waits until no other process has this role in it.
  static Result<StateDirectory> open(const std::filesystem::path& path, const std::string& role);

  std::string mounter_socket() const { return path_ / "mounter.sock"; }
  std::string mount_point(const std::string& name) const { return path_ / "mounts" / name; }
  /// A session belongs to one key, so a mount keeps a copy of its key for when the Secret has changed.
  std::string keys_of(const std::string& name) const { return path_ / "keys" / name; }
  std::vector<std::string> mount_names() const;
  /// Removes what a mount that has ended or died leaves behind.
  void remove_mount(const std::string& name) const;

  /// Returns this image's chordfs-mount.
  static std::string own_mount_program();
  /// Copies it to the host, where a mounter of any version finds it.
  Result<void> install_mount_program() const;
  std::string installed_mount_program() const { return path_ / "programs/current/bin/chordfs-mount"; }
  /// Returns that copy, or this image's own program if the copy cannot be run.
  std::string runnable_mount_program() const;

 private:
  StateDirectory(std::filesystem::path path, Descriptor lock) : path_(std::move(path)), lock_(std::move(lock)) {}

  std::filesystem::path path_;
  Descriptor lock_;
};

}  // namespace chordfs::csi
