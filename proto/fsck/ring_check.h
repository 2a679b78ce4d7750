#pragma once
// check_ring() is the fsck behind `chordfs verify`. It runs on a ring in use: whatever looks wrong is confirmed before
// it is reported. It changes nothing, except that nodes replace the bad replicas that their scrub finds, and
// restore the quarantined ones that a file names.
//
// Thread: the Runtime's. The client must be connected, and needs no session.
// Errors: cancelled, not_permitted, and that of a ring of which no node answers. What else fails becomes a finding.
// Limits: memory grows with the number of directories and of findings.

#include <functional>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/fsck/finding.h"

namespace chordfs::fsck {

enum class Depth {
  metadata,  ///< No block is read. So a block that all its holders have lost is not found.
  blocks
};

enum class Phase { scrub, replicas, records, paths };

struct Options {
  Depth depth = Depth::blocks;
  bool with_paths = true;
  /// The scrub counts bytes, the search for paths counts findings, and the other phases count arcs.
  std::function<void(Phase, std::uint64_t done, std::uint64_t total)> progress = [](Phase, auto, auto) {};
};

/// A directory entry and an inode, of which only one knows the other.
struct BrokenLink {
  std::uint64_t dir = 0, hash = 0, ino = 0;
  std::string name = {};  ///< It is empty if the entry is missing.
  wire::FileType type = wire::FILE_NONE;
  bool is_linked = false;  ///< The inode exists, and counts some name.
};

struct Report {
  std::size_t arcs = 0, copies = 0, filling = 0;  ///< Copies that are being filled are not compared.
  std::uint64_t blocks = 0, block_bytes = 0;      ///< These count every replica.
  std::uint64_t inodes = 0, entries = 0, extents = 0;
  std::uint64_t restored = 0;  ///< So many replicas were taken out of quarantines.
  std::vector<Finding> findings = {};
  std::vector<BrokenLink> broken_links = {};  ///< Each is among the findings too.
  /// These sentences say what was left out although the ring is healthy, as with nodes of an older version.
  std::vector<std::string> unchecked = {};
};

awaitable<Result<Report>> check_ring(RingClient& client, Options options = {});

}  // namespace chordfs::fsck
