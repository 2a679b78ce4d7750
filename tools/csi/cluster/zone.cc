#include "tools/csi/cluster/zone.h"

#include <spdlog/spdlog.h>

#include <fstream>

#include "proto/base/text/printable.h"
#include "tools/csi/cluster/api_server.h"

namespace chordfs::csi {

std::string zone_of_worker(const std::string& worker, const std::filesystem::path& directory) {
  const auto cache = directory / "zone";
  std::string known;
  std::getline(std::ifstream(cache), known);
  const auto node = get_object("/api/v1/nodes/" + worker);
  if (!node) {
    spdlog::warn("cannot read the zone of {}, so it stays '{}': {}", printable(worker), printable(known),
                 node.error().context);
    return known;
  }
  auto zone = string_at(*node, "/metadata/labels/topology.kubernetes.io~1zone");
  if (zone != known) std::ofstream(cache) << zone << '\n';
  return zone;
}

}  // namespace chordfs::csi
