#pragma once
// A PartialFailure is a link, a node or a disk that works badly while all replicas may exist. Pure; any thread.

#include <boost/json/object.hpp>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// All strings are printable.
struct PartialFailure {
  /// A kind may explain those that follow it.
  enum class Kind : std::uint8_t { slow_node, slow_disk, drops_large_packets, broken_link, slow_link };

  Kind kind = Kind::slow_node;
  std::string node;                   ///< HOST:PORT
  std::string peer = {};              ///< The other end of a link between nodes.
  std::set<std::string> mounts = {};  ///< The other ends of links from mounts.
  std::string disk = {};
  std::string text = {}, advice = {};
};

/// Returns them by kind and node. Links count only if they lead to one of `addresses`, since a mount may say anything.
std::vector<PartialFailure> partial_failures_of(const std::vector<wire::Status>& statuses,
                                                const std::set<std::string>& addresses);

std::string_view name_of(PartialFailure::Kind kind);
boost::json::object to_json(const PartialFailure& failure);

}  // namespace chordfs
