#include "tools/cli/frame/known_nodes.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>

namespace chordfs::cli {
namespace {

constexpr std::size_t kKnownNodesMax = 16;

std::filesystem::path file_of_nodes(const Keyring& keyring, const Uuid& ring) {
  return keyring.file_of(ring).replace_extension(".nodes");
}

std::vector<Endpoint> read_nodes(const Keyring& keyring, const Uuid& ring) {
  std::string line;
  std::getline(std::ifstream(file_of_nodes(keyring, ring)), line);
  return parse_endpoints(line).value_or(std::vector<Endpoint>());
}

}  // namespace

void remember_nodes(const Keyring& keyring, const Uuid& ring, std::vector<Endpoint> nodes) {
  if (nodes.size() > kKnownNodesMax) nodes.resize(kKnownNodesMax);
  std::ranges::sort(nodes);
  std::error_code failed;
  if (!std::filesystem::exists(keyring.file_of(ring), failed) || nodes == read_nodes(keyring, ring)) return;
  const auto file = file_of_nodes(keyring, ring);
  const auto temporary = fmt::format("{}.{}.new", file.string(), getpid());
  std::ofstream out(temporary);
  out << text_of(nodes) << '\n';
  out.close();
  std::filesystem::permissions(temporary, std::filesystem::perms::owner_read | std::filesystem::perms::owner_write,
                               failed);
  if (out) std::filesystem::rename(temporary, file, failed);
  if (!out || failed) std::filesystem::remove(temporary, failed);
}

std::optional<KnownRing> known_ring(const Keyring& keyring, const std::vector<Endpoint>& local) {
  const auto rings = keyring.rings();
  std::vector<KnownRing> found;
  for (const auto& ring : rings) {
    auto nodes = read_nodes(keyring, ring);
    const bool has_local = std::ranges::find_first_of(nodes, local) != nodes.end();
    if (!nodes.empty() && (has_local || rings.size() == 1)) found.push_back({.ring = ring, .nodes = std::move(nodes)});
  }
  if (found.size() != 1) return std::nullopt;
  return std::move(found.front());
}

}  // namespace chordfs::cli
