#pragma once
// The command line of chordfs-node. Start-up only; errors are one line for the person who typed it.

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "daemon/node/transactions/splitter.h"
#include "daemon/store/memory_budget.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"
#include "proto/id/id.h"
#include "proto/rpc/transport.h"

namespace chordfs {

struct NodeOptions {
  Endpoint self;    ///< Others reach the node here.
  Endpoint listen;  ///< This differs from `self` behind NAT or a port mapping.
  std::vector<Endpoint> peers;
  std::vector<std::string> web_names;
  std::string service_file;     ///< This is the file of options if systemd runs the node, and otherwise empty.
  std::optional<Endpoint> web;  ///< Where it shows its page and metrics; nothing: nowhere.
  std::filesystem::path data;
  std::vector<std::string> further_disks;  ///< These are the other data directories, as absolute paths.
  std::uint64_t capacity = 0;
  MemoryBudget memory;
  std::filesystem::path notes;  ///< Where it is noted what was served from which data directory.
  std::string ring;             ///< --ring, as parse_ring gives it; empty: any.
  bool new_ring = false;
  bool new_ring_key = false;
  bool no_rejoin = false;
  bool plain = false;                     ///< Calls a ring without keys, though this user has a key of another.
  std::string command;                    ///< This command line, for a shell.
  std::vector<std::string> of_new_rings;  ///< Options that were given and that only a new ring takes.
  int arc_bits = ArcMap::kBitsDefault;
  int positions = 8;
  int replicas = 3;
  bool relaxed = false;
  std::string zone, host;
  std::uint64_t entries_max = kEntriesMax;
  Duration join_wait = 30s;  ///< For a PEER that does not answer yet.
  Duration evict_after = 60s;
  std::chrono::seconds maintenance_on_stop{};
  Duration sweep_every = 600s;
  Duration quarantine = std::chrono::days(7);
  bool verbose = false;
};

/// The options, or the exit code after usage, version or an error was printed.
std::expected<NodeOptions, int> parse_options(int argc, char** argv);

}  // namespace chordfs
