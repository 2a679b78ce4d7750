#pragma once
// Node: one member of the ring: its disk, its positions on the circle, its arcs, and one handler for every request.
// The same class runs in chordfs-node and in the simulator.
//
// Owner: the program. Thread: the Runtime's. start(), then wait for ended(); stop() before destruction, after the
// transport delivers no more requests.
// Errors of start(): wrong_ring (the directory belongs to another ring), unreachable (no peer answered), disk errors.

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/auth/key_service.h"
#include "daemon/node/background/garbage.h"
#include "daemon/node/background/ring_level.h"
#include "daemon/node/belongs.h"
#include "daemon/node/blocks/block_service.h"
#include "daemon/node/cluster/identities.h"
#include "daemon/node/cluster/lost_nodes.h"
#include "daemon/node/cluster/roster_keeper.h"
#include "daemon/node/cluster/roster_watch.h"
#include "daemon/node/cluster/store_watch.h"
#include "daemon/node/decommission.h"
#include "daemon/node/metadata/tree_service.h"
#include "daemon/node/placement/order.h"
#include "daemon/node/placement/roster_order.h"
#include "daemon/node/shared/ring_clock.h"
#include "daemon/ring/ring.h"
#include "proto/client/ring_client.h"
#include "proto/rpc/local_transport.h"
#include "proto/tree/tree.h"
#include "proto/wire/settings.h"

namespace chordfs {

class SelfCheck;

struct NodeConfig {
  Endpoint self;               ///< Where others reach this node.
  std::vector<Endpoint> join;  ///< Empty, and an empty data directory: a new ring.
  int arc_bits = ArcMap::kBitsDefault;
  int positions = 8;
  int replicas = 3;      ///< Of every arc; odd. A ring that is joined decides this, arc_bits and positions.
  bool relaxed = false;  ///< --durability relaxed; likewise.
  /// Which boot of the machine this is: when another one wrote last, what was not synced is lost. Empty: not asked.
  std::string boot;
  std::string zone;       ///< Copies go to different zones where there are enough.
  std::string host = {};  ///< Within a zone, copies go to different hosts. Without a label the node is its own.
  std::vector<std::string> further_disks = {};  ///< These are the data directories after the first.
  std::uint64_t capacity = 0;                   ///< The node stores at most so many bytes of blocks, unless this is 0.
  MemoryBudget memory = {};
  std::uint64_t open_files_max = 0;         ///< Of the process, for `chordfs doctor`.
  std::uint64_t entries_max = kEntriesMax;  ///< Of a directory in one arc; one that has more is split.
  std::uint32_t level = kLevelCurrent;      ///< With which a new ring begins.
  /// The identity of a ring that is founded; empty: drawn.
  Uuid new_ring = {};
  Founder founder = {};  ///< Of a ring that is founded.
  /// None: whoever sends a request is who the transport says, and this node lets everybody in.
  Guard* guard = nullptr;
  /// Keeps older programs from opening this node's data; before the ring's level counts here.
  std::function<Result<void>(std::uint32_t)> keep_level;
  /// Keeps a node that `chordfs recover` has given up from starting on this machine.
  std::function<Result<void>(const Uuid&)> fence = nullptr;
  Duration evict_after = 60s;                  ///< How long a node may be silent before its copies are made elsewhere.
  std::chrono::seconds maintenance_on_stop{};  ///< drain() puts the node in maintenance for so long.
  /// Pause between two searches for blocks that no file names, and for old values that no snapshot needs.
  Duration sweep_every = 600s;
  Duration quarantine{};                 ///< The files of such blocks stay for so long, if there is space.
  Duration keep_deleted = kKeepDeleted;  ///< Unless the ring's settings say otherwise.
  Duration compare_every = kCompareReplicasEvery;
  std::optional<ReplacedStore> replaced_store = {};
  std::string version = CHORDFS_VERSION;
  RingConfig ring;  ///< Periods, timeouts, on_change; identity and addresses are filled in.
};

class Node {
 public:
  Node(Runtime& runtime, Transport& transport, Disk& disk, NodeConfig config);
  ~Node();

  /// A restart may wait for its ring without a time limit, and ends with `cancelled` once `is_interrupted` says so.
  awaitable<Result<void>> start(std::function<bool()> is_interrupted = {});
  /// Call before a clean stop. The node begins its maintenance, and mounts flush what they have not sent, which may
  /// need this node's vote.
  awaitable<void> drain();
  awaitable<void> stop();

  /// Returns when the node is to end by itself: nothing if it has left the ring, or what broke. After
  /// `corrupt` its database is to be replaced (cluster/store_watch.h).
  awaitable<Result<void>> ended();

  /// What this node says of itself to whoever asks. After start().
  awaitable<Result<wire::Status>> status(wire::StatusRequest request);
  /// Asks the ring through this node. After start(); stop it before the node.
  std::unique_ptr<RingClient> make_client();

  const Ring* ring() const { return ring_.get(); }
  const Arcs* arcs() const { return arcs_.get(); }
  const BlockStore* blocks() const { return blocks_.get(); }
  const BlockService* block_service() const { return block_service_.get(); }
  const RosterWatch& roster() const { return *roster_; }
  const wire::Peer& self() const { return self_; }
  const Uuid& ring_id() const { return ring_id_; }
  /// Began this run by making a ring, by joining one, or by coming back to one.
  std::string how_started() const { return how_started_; }

 private:
  awaitable<Result<Belongs>> load_identity(std::function<bool()> is_interrupted);
  awaitable<Result<Uuid>> new_identity(std::function<bool()> is_interrupted);
  RingClient& joining_client();
  /// What a restart needs to find its ring again; written only when it has changed.
  awaitable<Result<void>> save_ring();
  awaitable<Result<void>> enter_ring(const Belongs& identity, std::function<bool()> is_interrupted);
  awaitable<Result<void>> look_at_boot(const Belongs& identity);
  awaitable<Result<void>> keep_level(std::uint32_t level);
  awaitable<Result<void>> keep_admission(wire::Admission admission);
  awaitable<Result<void>> put_boot(std::string boot);
  void make_ring(const wire::RingInfo& info);
  void make_layers();
  void make_block_service();
  void make_roster();
  /// Does nothing until the node serves, and its ring has feature::kPlacement.
  void start_roster();
  /// Returns the paths that are no disks of other nodes.
  awaitable<Result<std::vector<std::string>>> adopt_named_disks(std::vector<std::string> paths, Uuid self);
  awaitable<Result<void>> add_disks(std::vector<std::string> paths);
  void settings_changed();
  void roster_changed();
  awaitable<void> hand_over_for_stop();
  bool is_fenced(const Uuid& node) const { return lost_.is_fenced(node) || fenced_by_roster_.contains(node); }
  bool has_left() const { return decommission_ && decommission_->has_left(); }

  awaitable<Reply> handle(Request request, Sender sender);
  /// Passes a wire::Relay on, or carries it out if it has been passed on.
  awaitable<Reply> relay(Request request, Sender sender);
  bool is_in_ring(const Endpoint& node) const;
  awaitable<Reply> ping(Request request);
  awaitable<Result<Reply>> dispatch(Request request, Sender sender);
  /// Carries out the request only if the arc's log still has what the client relies on.
  awaitable<Result<Reply>> dispatch_verified(ArcNumber arc, Request request, Sender sender);
  awaitable<Result<Reply>> dispatch_arcs(Request request, Sender sender);
  awaitable<Result<Reply>> operation(wire::ArcOperation request, Sender sender, Duration within);
  /// Another node has a roster, so the ring was upgraded, perhaps while this node was away.
  void heard_of_roster(std::uint64_t number);
  void check_level(std::uint64_t roster);
  awaitable<Result<void>> add_arcs_in_turn(wire::Status& status, const wire::StatusRequest& request);
  /// Adds the page of the lists by arc that the request asks for.
  void add_arcs(wire::Status& status, const wire::StatusRequest& request) const;
  void add_lost_nodes(wire::Status& status) const;
  void add_work(wire::NodeWork& work) const;
  awaitable<Result<void>> forget(wire::ForgetNode request);
  void receive(const wire::RaftFrame& frame);
  /// Returns true, and tells the node to stop, if `chordfs recover` has given it up.
  bool turn_away_fenced(const Uuid& node, const Endpoint& at);
  awaitable<std::optional<Arcs::Desired>> desired(ArcNumber arc, Replicas members);
  bool follows_roster() const { return supports(level_.level(), feature::kRosterPlacement) && roster_->is_current(); }
  std::optional<std::vector<Candidate>> candidates_by_roster(ArcNumber arc, const Replicas& members);
  /// Adds the nodes that Chord names to `listed`.
  awaitable<std::optional<std::vector<Candidate>>> candidates_by_chord(ArcNumber arc, Replicas members,
                                                                       Replicas& listed);
  bool is_evicted(const Uuid& node, bool is_overdue) const;
  awaitable<Result<Reply>> call(wire::Peer to, Request request, Duration timeout);
  void post(Endpoint to, Request request);
  void post_to_others(const Request& request);
  awaitable<void> save_peers();
  void fail(Error error);

  Runtime& runtime_;
  RoutingTransport routing_;
  LocalTransport transport_;
  Disk& disk_;
  NodeConfig config_;
  wire::Peer self_;
  Uuid ring_id_;
  ArcMap map_;
  std::string how_started_;
  std::optional<std::set<std::string>> saved_peers_;
  std::unique_ptr<BlockStore> blocks_;
  std::unique_ptr<RingClient> client_, joining_client_;
  std::unique_ptr<Ring> ring_;
  std::unique_ptr<Arcs> arcs_;
  std::unique_ptr<Order> order_;
  std::unique_ptr<SettingsWatch> settings_;
  std::unique_ptr<RosterWatch> roster_;
  std::unique_ptr<RosterKeeper> roster_keeper_;
  std::optional<RosterOrder> roster_order_;  ///< This is made from each roster when it is first needed.
  std::unique_ptr<SelfCheck> self_check_;
  std::unique_ptr<BlockService> block_service_;
  std::unique_ptr<TreeService> trees_;
  std::unique_ptr<Garbage> garbage_;
  std::unique_ptr<Decommission> decommission_;
  std::unique_ptr<StoreWatch> store_watch_;
  RingLevel level_;
  KeyService keys_;
  LostNodes lost_;
  std::set<Uuid> fenced_by_roster_;  ///< This node may have been away during `chordfs recover`.
  RingClock clock_{runtime_};
  Identities identities_{runtime_};
  bool serving_ = false;
  bool boot_noted_ = false, is_roster_started_ = false;
  OneShot<Result<void>> ended_;
  Semaphore one_status_{1};
  Time next_status_at_{};
  std::size_t chained_bytes_ = 0;  ///< This node is sending these for other coordinators.
  TaskGroup tasks_;
};

}  // namespace chordfs
