#pragma once
// These functions say what a node takes from its machine when nothing else is named. They block on the disk.

#include <filesystem>
#include <string>

namespace chordfs {

/// Returns the label of this machine as a failure domain: its name, and a hash of its machine-id(5), because cloned
/// machines often share one of the two.
std::string label_of_host();

/// Returns where the node keeps its keys: with its user's other keys, or else inside the data directory if that is the
/// only place that it can write to, as in a container with a read-only root.
std::filesystem::path directory_of_keys(const std::filesystem::path& data);

}  // namespace chordfs
