#pragma once
// A worker's zone is a label of its Node object, which the downward API does not offer.

#include <filesystem>
#include <string>

namespace chordfs::csi {

/// Returns an empty text for a worker without a zone. The last answer is kept in the directory, and stands in while
/// the API server is down.
std::string zone_of_worker(const std::string& worker, const std::filesystem::path& directory);

}  // namespace chordfs::csi
