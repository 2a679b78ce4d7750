#pragma once
// BlockWatch: the omniscient judge of blocks in a world of whole nodes. It hears what clients are told and looks at the
// simulated disks:
//   I23 whoever is told that a block is stored: then a majority of each set of voters has it on disk.
//   P1  the same with a placement table: then a quorum of nodes has it on disk.
//   I19 without a table, who is about to vote holds every block that was acknowledged and not dropped since; and of
//   those who are to
//       vote, a majority does.
// It also spoils copies, and says whether they were mended.
// A disk that was wiped since is no witness, for or against.
//
// Owner: RingWorld. Thread: the world's. Errors: to RingWorld::violation.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/arc/raft/view.h"
#include "daemon/store/blocks/block_file.h"
#include "proto/id/id.h"
#include "proto/wire/placement_table.h"
#include "tools/sim/world/network.h"

namespace chordfs {

class RingWorld;

class BlockWatch final : public NetworkWatch {
 public:
  explicit BlockWatch(RingWorld& ring) : ring_(ring) {}

  bool wants_reply_to(const Request& request) const override;
  void request_arrived(const SimHost& at, const Request& request) override;
  void served(const SimHost& at, const wire::Request& asked, const Reply& reply) override;
  /// The node still knows what it has dropped, and nobody else may.
  void dies(std::size_t node);

  /// A leader has just appended this joint view.
  void joint_begins(ArcNumber arc, const ArcView& view);

  /// Inverts a bit of some block on this node's disk.
  void spoil(std::size_t node);
  /// The copy on this disk is what was written. Looked at only where anything was spoilt.
  bool whole(std::size_t node, const BlockName& name) const;
  bool whole(std::size_t node, ArcNumber arc, const std::string& block) const { return whole(node, {arc, block}); }
  /// Returns how many other nodes have a sound replica of this block file.
  std::size_t sound_elsewhere(std::size_t node, const std::string& file) const;
  static bool is_whole(const BlockName& name, const Bytes& file);

  std::uint64_t acknowledged() const { return acknowledgements_; }

 private:
  struct Spoilt {
    std::size_t node = 0;
    std::string file;
    Bytes before;
  };
  /// Who votes alone has the one copy that counts, and of that nothing is promised: others may drop theirs.
  void unspoil(ArcNumber arc, const Replica& alone);
  void check_epoch(const SimHost& at, const wire::PutBlock& put);
  bool has_coded_quorum(const std::string& block, std::size_t wiped) const;
  void check_quorum(std::size_t node, const PlacementTable& table, const std::string& block);
  bool was_spoilt(TableId table, const std::string& block) const;
  bool dropped_at(std::size_t node, TableId table, const std::string& block) const;
  bool dropped_anywhere(TableId table, const std::string& block) const;
  bool file_is_whole(std::size_t node, const std::string& file) const;
  bool may_hold(ArcNumber arc, const Replica& replica, const std::string& block) const;

  RingWorld& ring_;
  std::map<TableId, std::set<std::string>> acknowledged_;
  std::set<std::string> dropped_;
  /// These replicas have arrived at a node that already knew a later epoch than their version.
  std::set<std::tuple<const SimHost*, std::string, std::uint64_t>> outdated_;
  std::set<std::tuple<const SimHost*, std::string, std::uint64_t>> in_time_;
  std::uint64_t acknowledgements_ = 0;
  std::vector<Spoilt> spoilt_;
};

}  // namespace chordfs
