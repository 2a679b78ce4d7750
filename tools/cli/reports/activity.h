#pragma once
// Activity: who does how much, told from what nodes and mounts have counted at several moments. Pure.

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "proto/base/clock.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs::cli {

struct Doing {
  std::string name;  ///< HOST:DIRECTORY of a mount, HOST:PORT of a node.
  double per_second = 0;
  Duration each{};                    ///< Took so long on average.
  std::string mostly;                 ///< What took most of the time.
  double read = 0, written = 0;       ///< Mounts: bytes a second, by programs.
  std::optional<Duration> sync = {};  ///< Nodes: what a sync of the log took.
};

/// The busiest first; who did nothing is left out.
struct Activity {
  std::vector<Doing> mounts, nodes;
};

/// What all nodes said at one moment.
struct Look {
  Time at{};
  std::vector<wire::Status> statuses;
};
/// Between the last look and, of each mount and node, the first that knows it.
Activity activity_over(const std::deque<Look>& looks);

}  // namespace chordfs::cli
