#include "proto/overview/layouts.h"

#include <algorithm>

#include "proto/client/space.h"

namespace chordfs {

namespace {
std::uint64_t codable_bytes(const wire::BlockStatus& blocks, Layout layout) {
  return layout.data < blocks.codable_bytes_size() ? blocks.codable_bytes(layout.data) : 0;
}

/// These count the bytes of blocks once, however many shards they have.
struct BlockBytes {
  double replicated = 0, coded = 0;
};

BlockBytes bytes_under(Layout layout, const std::vector<wire::Status>& statuses, std::size_t replicas) {
  const auto copies = static_cast<double>(std::clamp<std::size_t>(statuses.size(), 1, replicas));
  BlockBytes bytes;
  for (const auto& status : statuses) {
    const auto& blocks = status.blocks();
    const auto large = codable_bytes(blocks, layout);
    bytes.coded += static_cast<double>(large) / copies;
    bytes.replicated +=
        static_cast<double>(blocks.bytes() - std::min(blocks.bytes(), large + fragment_bytes(blocks))) / copies;
    for (const auto& row : blocks.fragments())
      if (const auto code = Layout::from_number(row.layout()); code && code->is_coded())
        (layout.is_coded() ? bytes.coded : bytes.replicated) +=
            static_cast<double>(row.bytes()) * code->data /
            static_cast<double>(std::min(code->width(), statuses.size()));
  }
  return bytes;
}
}  // namespace

std::uint64_t fragment_bytes(const wire::BlockStatus& blocks) {
  std::uint64_t bytes = 0;
  for (const auto& row : blocks.fragments()) bytes += row.bytes();
  return bytes;
}

std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout) {
  auto bytes = codable_bytes(blocks, layout);
  for (const auto& row : blocks.fragments()) bytes += row.layout() == layout.number() ? 0 : row.bytes();
  return bytes;
}

LayoutOutlook outlook_for(Layout layout, std::vector<wire::Status> statuses) {
  const auto replicas = static_cast<std::size_t>(std::max(replicas_in(statuses), 1));
  const auto [replicated, coded] = bytes_under(layout, statuses, replicas);
  std::erase_if(statuses, [](const auto& status) { return status.leaving(); });
  const auto copies = std::clamp<std::size_t>(statuses.size(), 1, replicas);
  const auto fits = [&](Layout one) {
    const auto weight = [](const wire::Status& status) { return status.blocks().weight(); };
    return std::max(static_cast<double>(what_fits(statuses, copies, weight, one)), 1.0);
  };
  const auto fill = replicated / fits({}) + coded / fits(layout);
  const auto overhead = static_cast<double>(layout.width()) / static_cast<double>(layout.read_quorum());
  const auto copies_per_host = ShardSpread(statuses, copies).host_limit();
  const auto shards_per_host = layout.is_coded() ? ShardSpread(statuses, layout.width()).host_limit() : copies_per_host;
  // Metadata and small blocks have replicas under every layout. They survive with one, and serve with a majority.
  const std::size_t spare = layout.is_coded() ? layout.parity : copies - 1;
  return {.layout = layout,
          .nodes = statuses.size(),
          .file_bytes = static_cast<std::uint64_t>(replicated + coded),
          .stored_bytes = static_cast<std::uint64_t>(replicated * static_cast<double>(copies) + coded * overhead),
          .usable_bytes = static_cast<std::uint64_t>(fill > 0 ? (replicated + coded) / fill : fits(layout)),
          .shards_per_host = shards_per_host,
          .nodes_survived = std::min(spare, copies - 1),
          .hosts_survived = std::min(spare / shards_per_host, (copies - 1) / copies_per_host),
          .nodes_served = std::min(spare, (copies - 1) / 2),
          .hosts_served = std::min(spare / shards_per_host, (copies - 1) / 2 / copies_per_host)};
}

}  // namespace chordfs
