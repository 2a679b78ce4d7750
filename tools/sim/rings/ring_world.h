#pragma once
// RingWorld: a virtual world of whole nodes: each host runs Node over a simulated disk that lives through its deaths,
// and after every step the invariants that only an omniscient can check are checked: those of Raft (arc_watch.h); and,
// where the faults are such that Zave's theorem holds, hers.
//
//   RingWorld ring({.seed = 7});
//   ring.found();
//   ring.add_node({0});
//   std::string wrong = ring.settle(60s);  // Empty: one ordered ring, every arc at its owner and nowhere else.
//
// Cost: Zave's invariant is evaluated in full only after steps in which some node's ring state changed, which the nodes
// themselves tell (RingConfig::on_change), or in which a node died or started.
// Not checked: C6 (lists carried by messages under way), and therefore C17: one that such a list skips looks like a
// principal until the list arrives. tests/daemon/ring checks both.
//
// Owner: the scenario. Thread: the world's. Errors: violations() collects, the first matters most; nothing throws.
// Limits: kViolationsMax violations are kept.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/node/node.h"
#include "daemon/ring/invariant.h"
#include "proto/client/ring_client.h"
#include "tools/sim/rings/arc_watch.h"
#include "tools/sim/rings/block_watch.h"
#include "tools/sim/rings/stranger.h"
#include "tools/sim/rings/transaction_watch.h"
#include "tools/sim/world/disk.h"
#include "tools/sim/world/world.h"

namespace chordfs {

struct RingWorldOptions {
  std::uint64_t seed = default_seed();
  int arc_bits = 4;
  std::uint64_t entries_max = kEntriesMax;
  int positions = 2;
  int replicas = 3;
  bool relaxed = false;
  std::uint32_t level = kLevelCurrent;  ///< kLevelFirst: as a ring that older versions made.
  Duration evict_after = 3s;
  Duration sweep_every = 5s;
  Duration quarantine = 0s;  ///< A quarantine would hide wrong deletions from checkers that look only at files.
  Duration compare_every = kCompareReplicasEvery;
  /// A little longer than an orphan waits for its purge, so that the trash is passed through in every scenario.
  Duration keep_deleted = 14s;
  SimDiskOptions disk = {};
  bool check_ring = false;        ///< Zave's invariant; only for failures that her theorem allows.
  bool clock_rates = false;       ///< Nodes' clocks run at 0.8 to 1.25 of the world's.
  std::size_t further_disks = 0;  ///< Each node has so many, at further_disk(0) and so on. Only that one is an SSD.
  std::size_t zones = 0;          ///< Nodes take turns in so many zones.
  std::function<void(std::size_t, NodeConfig&)> configure = nullptr;  ///< This is called at each start of a node.
};

inline std::string further_disk(std::size_t number) {
  return "/disk" + std::to_string(number);
}

class RingWorld {
 public:
  static constexpr std::size_t kViolationsMax = 20;
  using Index = std::size_t;

  explicit RingWorld(RingWorldOptions options);
  ~RingWorld();
  RingWorld(const RingWorld&) = delete;

  /// Returns another ring in this world, whose lifetime is that of this one. Blocks are no longer watched.
  RingWorld& add_second_ring(RingWorldOptions options);
  /// The addresses of this ring's nodes begin with this.
  std::string network_name() const { return own_world_ ? "10.0." : "10.1."; }
  /// Returns an address for a client of this ring, or nothing if the default one will do.
  std::optional<Endpoint> client_address() const;

  World& world() { return world_; }
  const RingWorldOptions& options() const { return options_; }
  ArcMap map() const { return ArcMap(options_.arc_bits); }

  // ---- What happens to nodes. ----

  /// The first node of the ring, serving when this returns.
  Index found();
  /// Starts a further one, which joins through these. Whenever it ends by itself it is started again, as by systemd,
  /// until it has left.
  Index add_node(std::vector<Index> via);
  /// The node hands everything over and ends for good; asked again until it has, also across its crashes.
  enum class Force : bool { no, yes };
  void leave(Index index, Force force = Force::yes);
  /// `chordfs leave --cancel`, asked for until the node stays or has left.
  void cancel_leave(Index index) { slots_.at(index)->is_to_stay = slots_.at(index)->leaving; }
  /// `chordfs upgrade`, asked for until it is done.
  void upgrade();
  bool upgraded() const { return upgraded_; }
  /// For the judges: `chordfs replicas` is about to be run.
  void expect_replicas(int replicas) {
    replicas_ = replicas;
    replicas_set_min_ = std::min(replicas_set_min_, replicas);
  }
  /// Groups may become as small as this though nobody leaves.
  int replicas_set_min() const { return replicas_set_min_; }
  /// Unless it runs already or has left. `via`: the peer on its command line, instead of the one before.
  void restart(Index index, std::optional<Index> via = {});
  /// Its host is down, and gets another address, which nobody has had.
  void move(Index index);
  /// Both hosts are down, and each gets the other's address.
  void swap(Index one, Index other);
  /// Its host is down, and comes back at the same address with an empty disk: a new node, which joins through `via`.
  enum class Disks : std::uint8_t { all, first, records };
  void wipe(Index index, Index via, Disks disks = Disks::all);
  /// Dies for good, without having left; nobody asks for it any more.
  void abandon(Index index);
  /// Whether a node of another ring may take an address now: nobody is about to learn from a door which ring this is.
  bool may_lend() const;
  /// This host is down. A node of another ring stands there until the host dies; may_lend().
  void lend(Index index, std::vector<Index> via);
  bool lent(Index index) const { return slots_.at(index)->lent; }
  bool is_any_lent() const;
  SimDisk& disk(Index index) { return *slots_.at(index)->disk; }
  /// How often this disk was replaced by an empty one.
  std::uint64_t wipes(Index index) const { return slots_.at(index)->wipes; }
  enum class Rot : std::uint8_t {
    flipped_bit,    ///< The record fails its own checksum.
    damaged_table,  ///< The database cannot read it.
    extra_record,   ///< Its arc has a further record with a sound checksum. Only a digest shows that.
  };
  /// Damages what the node reads under this key of its disk.
  void rot(Index index, const std::string& key, Rot kind);
  /// From now on this node may stop because its disk fails.
  void forgive_disk(Index index) { slots_.at(index)->disk_forgiven = true; }

  // ---- What is so. ----

  /// Distinct nodes clockwise from the arc's point: who should hold it.
  std::vector<Index> holders(ArcNumber arc) const;

  /// Returns the newest placement table that a running node knows, or null.
  TablePtr table(TableId id) const;
  /// Returns the storage classes of the newest roster that a running node knows.
  StorageClasses classes() const;
  /// Returns the nodes that serve, stay, and have a working disk with this tag. An empty tag stands for any.
  std::vector<Index> nodes_with_tag(std::string_view tag) const;
  /// Returns the nodes that should hold the block.
  std::vector<Index> holders(const BlockName& block) const;
  /// Returns nothing if no disk has this identity any more.
  std::optional<Index> index_of(const wire::Peer& node) const;
  std::size_t node_count() const { return slots_.size(); }
  SimHost& host(Index index) { return *slots_.at(index)->host; }
  Index index_of(const SimHost& host) const;
  /// Null while it is down or has not got far enough to have layers.
  const Node* node(Index index) const;
  bool serving(Index index) const;
  bool leaving(Index index) const { return slots_.at(index)->leaving; }
  bool is_forced_to_leave(Index index) const { return leaving(index) && slots_.at(index)->force == Force::yes; }
  bool gone(Index index) const { return slots_.at(index)->gone; }
  /// Somebody has not joined yet, or is to leave and has not left.
  bool comes_or_goes() const;
  /// Those that have not left: whom faults may strike.
  std::vector<SimHost*> members();
  std::vector<Index> serving_nodes() const;
  SimHost* leader_of(ArcNumber arc);
  /// Of our ring.
  std::vector<Endpoint> endpoints() const;
  /// A client that does not know yet which ring it is for holds this.
  class Connecting {
   public:
    explicit Connecting(RingWorld& ring) : ring_(ring) { ++ring_.connecting_; }
    ~Connecting() { --ring_.connecting_; }
    Connecting(const Connecting&) = delete;

   private:
    RingWorld& ring_;
  };

  /// Of the whole ring, leaving out this node if one is named.
  RingSnapshot snapshot(std::optional<Index> without = {}) const;
  RingMode mode() const { return mode_; }
  /// Whether the theorem covers the sudden death of this node now (C16): nobody is left without a live successor, and
  /// an ordinary ring keeps its principals on r + 1 nodes. Nodes that are leaving count as gone already.
  bool may_fail(Index index) const;
  /// The same for a leave; afterwards the ring may be a small one.
  bool may_leave(Index index) const;

  /// What is not as it should be in a calm ring: nodes not serving, a ring that is not ideal, arcs that are not led by
  /// their Chord owner, parts in arcs and blocks anywhere else. Empty: settled.
  std::string unsettled() const;
  /// Runs until settled; what is still wrong after `limit` otherwise.
  std::string settle(Duration limit);
  /// The same for the ring alone.
  std::string settle_ring(Duration limit);

  const std::vector<std::string>& violations() const { return violations_; }
  void violation(std::string text);
  /// The last lines of the trace when the first violation was found.
  const std::string& trace_of_violation() const { return trace_of_violation_; }
  std::uint64_t ring_checks() const { return ring_checks_; }
  /// The judge of Raft.
  ArcWatch& arcs() { return arcs_; }
  /// For a world in which committed entries may be lost.
  void stop_watching_arcs() { watches_arcs_ = false; }
  using FileWatch = std::function<void(Index, FileEvent, const std::string&, const Bytes&)>;
  void watch_files(FileWatch watch) { file_watch_ = std::move(watch); }
  /// And of blocks; and of operations on several arcs.
  BlockWatch& blocks() { return blocks_; }
  TransactionWatch& transactions() { return transactions_; }

  /// "12.345678 s"
  std::string time_text() const;

 private:
  class NodeProgram;
  class Operator;
  struct Slot {
    SimHost* host = nullptr;
    std::unique_ptr<SimDisk> disk;
    std::vector<Endpoint> via;
    NodeProgram* program = nullptr;  ///< While the process lives.
    std::uint64_t wipes = 0;
    std::size_t moves = 0;
    bool disk_forgiven = false;
    bool has_damaged_store = false;  ///< The node has ended for that, and its next start tries to replace the store.
    std::uint64_t power_losses = 0;
    bool leaving = false, is_to_stay = false;
    Force force = Force::yes;
    bool gone = false;
    bool lent = false;
    std::vector<Endpoint> stranger_via;
  };

  RingWorld(RingWorldOptions options, World* shared);
  Index make_slot(std::vector<Endpoint> via);
  void ended(Index index, Result<void> how, bool had_started);
  void replace_store(Index index);
  bool has_left(const Slot& slot) const;
  void check_step();
  void check_ring();
  std::string unsettled_ring() const;
  std::string parts_text(Index index) const;
  std::vector<Index> members_of(ArcNumber arc) const;
  std::string unsettled_arc(ArcNumber arc) const;
  /// `holders` are those that each bucket should have.
  std::string unsettled_blocks(TableId id, const std::vector<Index>& nodes, std::size_t holders) const;
  std::string unsettled_class(ClassNumber number, const wire::StorageClass& wanted) const;
  /// Every member with its list, by node and index of position: what to look at when the invariant is broken.
  std::string ring_text() const;

  const RingWorldOptions options_;
  int replicas_ = options_.replicas, replicas_set_min_ = kReplicasMax + 1;
  std::vector<std::unique_ptr<Slot>> slots_;
  RingMode mode_ = RingMode::small;
  bool ring_changed_ = false;
  bool fate_changed_ = false;  ///< Somebody died or started.
  ArcWatch arcs_{*this};
  BlockWatch blocks_{*this};
  TransactionWatch transactions_{*this};
  std::vector<std::string> violations_;
  std::string trace_of_violation_;
  std::uint64_t ring_checks_ = 0;
  std::size_t connecting_ = 0;
  bool upgraded_ = false;
  bool watches_arcs_ = true;
  FileWatch file_watch_;
  SimHost* operator_ = nullptr;
  std::optional<Stranger> stranger_;
  std::unique_ptr<RingWorld> second_;
  std::unique_ptr<World> own_world_;  ///< Last: its end buries the programs, which use the rest.
  World& world_;
};

}  // namespace chordfs
