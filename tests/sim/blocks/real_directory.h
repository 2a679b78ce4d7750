#pragma once
// A RealDirectory serves as a node's first or further disk.

#include <filesystem>
#include <memory>

#include "daemon/store/files/real_volume.h"
#include "daemon/store/real_disk.h"
#include "tests/daemon/store/temporary_directory.h"
#include "tests/daemon/store/test_runtime.h"

namespace chordfs {

struct RealDirectory {
  Result<void> open() { return runtime.run(volume.open("marker")); }
  Result<std::unique_ptr<RealDisk>> open_as_first() {
    return RealDisk::open(runtime, path, {.memtable_bytes = 8U << 20, .file_threads = 1});
  }
  Result<void> put() { return runtime.run(volume.put_file("00", {Bytes::copy("x")}, Room::upkeep)); }
  VolumeProbe probe() { return runtime.run(volume.probe()).value(); }

  TemporaryDirectory directory;
  const std::filesystem::path path = directory.path();
  TestRuntime runtime;
  RealVolume volume{runtime.executor(), path};
};

}  // namespace chordfs
