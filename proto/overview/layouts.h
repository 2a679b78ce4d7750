#pragma once
// These functions tell from the nodes' statuses what a layout would store and survive on a ring, and how far a
// conversion has come. Pure.

#include <cstdint>
#include <vector>

#include "proto/wire/layout.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

struct LayoutOutlook {
  Layout layout = {};
  std::size_t nodes = 0;                           ///< So many answer and do not leave. All else is reckoned for them.
  std::uint64_t file_bytes = 0, stored_bytes = 0;  ///< The present blocks have so many bytes, and would take so many.
  std::uint64_t usable_bytes = 0;                  ///< The nodes hold so many bytes of files like the present ones.
  std::size_t shards_per_host = 0;
  /// The data survives the loss of so many, and service goes on through the loss of so many.
  std::size_t nodes_survived = 0, hosts_survived = 0, nodes_served = 0, hosts_served = 0;

  bool has_enough_nodes() const { return nodes >= layout.width(); }
  bool has_enough_hosts() const { return !layout.is_coded() || shards_per_host <= layout.parity; }
  bool has_enough_space() const { return usable_bytes >= file_bytes; }
};
LayoutOutlook outlook_for(Layout layout, std::vector<wire::Status> statuses);

std::uint64_t fragment_bytes(const wire::BlockStatus& blocks);
/// Returns the bytes of a node's shards that are to be deleted once their blocks have this layout.
std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout);

}  // namespace chordfs
