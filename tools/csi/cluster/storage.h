#pragma once
// The role `storage` is the main container of a storage pod (../README.md).

#include <string>
#include <vector>

#include "proto/base/result.h"

namespace chordfs::csi {

struct StorageOptions {
  std::string worker;
  std::vector<std::string> workers;  ///< Each is NAME or NAME=ADDRESS.
  std::string host_address;          ///< This worker's address, unless `workers` has one.
  std::string via;
  std::string disk;
  std::string notes;  ///< A directory of the host that is not on that disk.
  std::vector<std::string> node_arguments;
};

/// Founds or joins the ring, and then executes chordfs-node. Returns only if that cannot succeed.
Error run_storage(const StorageOptions& options);

}  // namespace chordfs::csi
