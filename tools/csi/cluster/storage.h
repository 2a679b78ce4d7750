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

/// Returns the address that `workers` has for this name, or an empty string.
std::string typed_address(const std::vector<std::string>& workers, const std::string& name);

/// Founds or joins the ring, and then executes chordfs-node. Returns only if that cannot succeed.
Error run_storage(const StorageOptions& options);

}  // namespace chordfs::csi
