#pragma once
// Nodes: what the nodes of a ring say of themselves, as `chordfs ring` and each node's web page show it. Pure but for
// look_at_nodes(). Thread: the Runtime's.

#include <boost/json/object.hpp>
#include <set>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/cluster/cluster_map.h"

namespace chordfs {

/// The letter of the n-th node: a to z, A to Z, 0 to 9, then '*' for all others.
char letter_of(std::size_t number);

/// Returns "down", "maintenance" or "lost".
std::string_view state_of_absent(const ClusterNode& node);

struct NodeRow {
  char letter = '?';
  std::string node;  ///< Its identity in hexadecimal.
  Endpoint at;
  std::string version, state;
  struct Point {
    std::uint32_t index = 0;
    Id id;
    double share = 0;  ///< Of the circle that it owns; 0 if it does not know its predecessor.
  };
  std::vector<Point> positions;
  std::size_t arcs = 0, copies = 0, arcs_moving = 0;  ///< That it leads; that it votes in; being filled or leaving.
  std::uint64_t blocks = 0, inodes = 0, file_bytes = 0, store_bytes = 0, free_bytes = 0;
  bool full = false;  ///< Its disk takes no more data from writers.

  std::string zone = {}, host = {};
  std::uint64_t weight = 0, block_bytes = 0;  ///< Its disks can hold so many bytes of blocks, and hold so many.
  std::vector<wire::DiskStatus> disks = {};
  bool is_in_maintenance = false;

  double fill() const { return weight == 0 ? 0 : static_cast<double>(block_bytes) / static_cast<double>(weight); }

  double share() const;
  friend bool operator==(const NodeRow& a, const NodeRow& b) { return a.node == b.node; }
};

struct RingView {
  Uuid ring;
  ArcMap arcs;
  std::vector<NodeRow> nodes;          ///< By host and port; lettered in this order.
  std::set<ArcNumber> led;             ///< By somebody.
  std::vector<ClusterNode> down = {};  ///< These do not answer, and are not forgotten.

  std::size_t arcs_served() const { return led.size(); }
};

RingView view_of(const Uuid& ring, const ArcMap& arcs, const std::vector<wire::Status>& statuses);
struct RingLook;
RingView view_of(const RingLook& look, const ArcMap& arcs);
boost::json::object to_json(const RingView& view);
boost::json::object to_json(const wire::DiskStatus& disk);
/// Asks every node.
awaitable<Result<RingView>> look_at_nodes(RingClient& client);

}  // namespace chordfs
