#pragma once
// The two containers of a storage pod (../README.md). Both repeat what fails, and log why they wait.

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
  std::vector<std::string> node_arguments;
};

/// Founds or joins the ring, and then executes chordfs-node. Returns only if that cannot succeed.
Error run_storage(const StorageOptions& options);

/// Fills the chart's Secrets with keys from this user's node, whenever they lack them. Returns only if that cannot
/// succeed.
Error run_secrets(const std::string& via, const std::string& volumes);

}  // namespace chordfs::csi
