#pragma once
// The ClusterMap lists every node of a ring, whether it answers or not. Every report and every check of a command reads
// it. Its source is the roster of arc 0; a ring that is not upgraded has none, and is mapped from its statuses alone.
// Pure; any thread.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "proto/base/clock.h"
#include "proto/cluster/failure_domains.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/layout.h"
#include "proto/wire/rpc.pb.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

struct ClusterNode {
  enum class State : std::uint8_t { in, leaving, out };

  std::string identity = {};
  Endpoint at = {};
  std::string host = {}, zone = {};
  State state = State::in;
  bool answers = false;
  bool is_fenced = false;    ///< `chordfs recover` has given it up.
  bool is_replaced = false;  ///< Another node has had its address, as after the replacement of its first disk.
  bool has_failed_disk = false;
  std::optional<Duration> maintenance_left = {};
  std::optional<Duration> stalled_for = {};  ///< Its first disk hangs, so it counts as not answering.
  Duration out_for = {};                     ///< A node that is out has been silent for so long.

  /// Its disks can hold `weight` bytes of blocks. The other two are 0 unless it answers. Nodes that share a filesystem
  /// have a part of it each.
  std::uint64_t weight = 0, total = 0, free = 0;
  TagSpaces tags = {};  ///< The same three for its disks of each tag.
};

struct ClusterMap {
  using Bytes = std::function<std::uint64_t(const ClusterNode&)>;

  /// No node counts as answering. `now` is the wall clock.
  static ClusterMap of(const wire::Roster& roster, std::int64_t now);

  /// Takes the newest roster among the statuses, and adds what the nodes say of themselves.
  static ClusterMap of(const std::vector<wire::Status>& statuses);

  ClusterNode* find(std::string_view identity);
  const ClusterNode* find(std::string_view identity) const;

  /// Returns the map of the nodes that get new blocks.
  ClusterMap members() const;
  std::size_t count_answering() const;

  /// Returns the map as a ring of only this class would have it: without the nodes that lack its disks.
  ClusterMap for_class(ClassNumber number) const;
  /// The default class always counts as having data, because the metadata has its replicas.
  bool has_data(ClassNumber number) const {
    return number == kDefaultClass || listed_class(classes, number).has_data();
  }

  /// Returns true if a node or a disk is missing that may come back.
  bool lacks_capacity() const;

  FailureDomains domains(std::size_t shards) const;

  /// Returns how many bytes of files fit on the nodes. Without the write quorum of a code, blocks are stored as
  /// replicas.
  std::uint64_t what_fits(Layout in_layout, const Bytes& bytes) const;

  std::vector<ClusterNode> nodes = {};
  std::size_t replicas = 1;
  Layout layout = {};
  std::uint64_t roster = 0;  ///< The number of the roster, or 0.
  StorageClasses classes = {};
};

/// These two follow the nodes that know the latest settings. There are 0 replicas if no node says.
int replicas_in(const std::vector<wire::Status>& statuses);
Layout layout_in(const std::vector<wire::Status>& statuses);
/// Follows the node that knows the latest roster. A class has data if that or any node says so.
StorageClasses classes_in(const std::vector<wire::Status>& statuses);

/// Returns what a node has of a class. It has no `trash_bytes` while there is only the default class.
wire::ClassUsage usage_in(const wire::BlockStatus& blocks, ClassNumber number);
inline bool has_blocks(const wire::ClassUsage& usage) {
  return usage.blocks() + usage.missing() > 0;
}

struct RingSpace {
  std::uint64_t bytes_total = 0, bytes_free = 0, inodes = 0;
};

/// Returns the usable space of the nodes that answer, as `df` shows it. The trash counts as free, because it gives way.
RingSpace space_of(const std::vector<wire::Status>& statuses, ClassNumber number = kDefaultClass);

}  // namespace chordfs
