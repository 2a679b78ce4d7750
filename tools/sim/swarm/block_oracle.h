#pragma once
// BlockOracle watches every file that a simulated disk writes or erases, and every configuration of an arc (W5 to W8 of
// tests/sim/INVARIANTS.md). A block is needed while a file or a snapshot names it in the records of its arc's leader.
// Owner: the swarm, until the world ends. Thread: the world's. Errors: to RingWorld::violation.

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tools/sim/swarm/oracle/model.h"

namespace chordfs::swarm {

class BlockOracle {
 public:
  BlockOracle(RingWorld& ring, Model& model);
  ~BlockOracle() { ring_.watch_files(nullptr); }
  BlockOracle(const BlockOracle&) = delete;

  /// The ring's layout is about to change. From now on a block may be as redundant as this one makes it.
  void expect_layout(Layout layout);
  /// Until resume(), a needed block may be lost. Those that are lost then are excused.
  void suspend() { is_suspended_ = true; }
  void resume();
  /// This node's disk may fail to erase a file. Only the node's next scrub finds that one.
  void excuse_garbage(RingWorld::Index node) { failing_.insert(node); }

  /// Returns the blocks that were stored last, the newest first.
  const std::deque<std::string>& latest() const { return latest_; }
  /// Returns true if every needed block is as redundant as it should be.
  bool is_fully_redundant();
  /// Returns how many further nodes every needed block survives without these; less than 0 if one does not.
  int least_margin(const std::vector<RingWorld::Index>& without);

  enum class Keeps { needed, nothing };
  /// Returns a block that lies on some disk although the ring should not keep it.
  std::optional<std::string> find_garbage(Keeps keeps);

 private:
  struct Copy {
    RingWorld::Index node = 0;
    BlockName name;
  };
  struct Block {
    std::uint32_t length = 0, crc = 0;
    std::map<std::string, BlockName> files;
  };
  struct ArcState {
    std::uint64_t term = 0, view_index = 0;
    std::set<Uuid> voters;
  };

  void written(const std::string& file, const Bytes& contents);
  void erased(RingWorld::Index node, const std::string& file, const Bytes& contents);
  void look_at_leaders();
  void check_needed_blocks();
  void check_dead_blocks(ArcNumber arc, const RecordView& disk);

  /// Returns the disk of the arc's newest leader, if that has applied all that was committed before its term.
  std::shared_ptr<const RecordView> leader_records(ArcNumber arc) const;
  std::optional<bool> is_needed(const std::string& block) const;
  /// Returns nothing while an arc has no such leader.
  std::optional<std::set<std::string>> needed_blocks() const;
  void add_needed(ArcNumber arc, const RecordView& disk, std::set<std::string>& blocks) const;
  std::vector<Copy> sound_copies(const std::string& block) const;
  int promised_margin() const;

  RingWorld& ring_;
  Model& model_;
  std::map<std::string, Block> blocks_;
  std::deque<std::string> latest_;
  std::set<std::string> excused_;
  std::set<RingWorld::Index> failing_;
  std::vector<ArcState> arcs_;
  int parity_min_ = kReplicasMax;
  bool is_suspended_ = false;
};

}  // namespace chordfs::swarm
