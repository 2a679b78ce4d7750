#pragma once
// Arcs: every arc this node has a part in: its replica and its records. What is above (daemon/node) proposes
// operations and reads; what comes from other nodes' Arcs arrives here through the node's one handler.
//
// Owner: the node. Thread: the Runtime's. create() or recover(), start(); stop() before destruction.
// Errors: not_owner when this node does not lead the arc (hint() may know who does); busy when it leads but is not
// ready soon; timed_out when members are slow, or leadership was lost meanwhile (unknown whether it
// happened); disk errors; cancelled.
// The rules that keep an arc from being lost or forked, and the mistakes M1 to M15 that comments cite: DESIGN.md.

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/arc/applier.h"
#include "daemon/arc/arc.h"
#include "daemon/arc/arc.pb.h"
#include "daemon/arc/consistency_checker.h"
#include "daemon/arc/log_writer.h"
#include "daemon/arc/membership/seeker.h"
#include "daemon/arc/membership/view_changer.h"
#include "daemon/arc/messenger.h"
#include "daemon/arc/news/condition_news.h"
#include "daemon/arc/news/news_log.h"
#include "daemon/arc/news/node_news.h"
#include "daemon/arc/quiescence.h"
#include "daemon/arc/replica_blocks.h"
#include "daemon/arc/room_watch.h"
#include "daemon/arc/snapshots.h"
#include "daemon/arc/stall_watch.h"
#include "daemon/store/blocks/block_store.h"
#include "daemon/store/memory_budget.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/health/peer_health.h"
#include "proto/rpc/transport.h"
#include "proto/state/state_machine.h"

namespace chordfs {

/// A node answers a request within this time, if only with "not yet". A client waits a little longer
/// (kClientCallTimeout), and then takes the node for dead. If a client says that it waits longer, the node may take
/// more time, too: daemon/node/node_requests.cc.
inline constexpr Duration kAnswerWithin = 700ms;

/// For so long after a majority has said that this node leads and grants leases, no other leader changes anything that
/// may be leased: it waits for kLeaseTicks, which is longer by far more than clocks differ.
inline constexpr Duration kSureFor = 2 * kRaftTick;
static_assert(4 * kSureFor < kLeaseTicks * kRaftTick);

class Arcs {
 public:
  using Desired = ViewChanger::Desired;
  struct Hooks {
    /// One call to another node, with this ring's identity filled in.
    std::function<awaitable<Result<Reply>>(wire::Peer, Request, Duration)> call;
    std::function<void(Endpoint, Request)> post;
    /// Asks the ring which nodes should hold the arc. `Replicas`: members that the leader still counts on. They are not
    /// taken for absent where the ring does not see them.
    std::function<awaitable<std::optional<Desired>>(ArcNumber, Replicas)> desired;
    /// Looks for a node in the ring. If the node answers, met() is called with its address.
    std::function<awaitable<void>(Uuid)> find;
    /// This node began to lead an arc and is ready.
    std::function<void(ArcNumber)> began_to_lead;
    /// An operation of an arc led here was applied after its proposer had given up.
    std::function<void(ArcNumber)> answer_lost;
    /// A node was lost, and others have made the copies that it shared with this one.
    std::function<void(const Uuid&, const Endpoint&, Duration silent_for)> lost;
    std::function<ReplicaBlocks&()> replica_blocks;
    /// Returns true if all nodes have feature::kCrossChecks.
    std::function<bool()> can_cross_check = [] { return false; };
    /// The disk failed for good: the node must stop.
    std::function<void(Error)> fatal;
    /// Such a node leads no arc that another can lead, and is not replaced while it is silent.
    std::function<bool(const Uuid&)> is_in_maintenance = [](const Uuid&) { return false; };
    /// Returns true if the silent member is to be replaced. `is_overdue`: it has been silent here for `evict_after`.
    std::function<bool(const Uuid&, bool is_overdue)> is_evicted;
    /// The first disk has hung, or works again.
    std::function<void(bool)> set_offline = [](bool) {};
  };
  struct Options {
    wire::Peer self;
    Duration evict_after = 60s;
    RaftOptions raft;  ///< Among them `relaxed`, the ring's durability.
    std::size_t log_memory = MemoryBudget().logs();
    Duration compare_every = kCompareReplicasEvery;
  };

  Arcs(Runtime& runtime, PeerHealth& health, Disk& disk, BlockStore& blocks,
       std::shared_ptr<const StateMachine> machine, Options options, Hooks hooks);
  ~Arcs();

  /// A new ring: every arc begins here, with what the state machine puts into it.
  awaitable<Result<void>> create(ArcMap map);
  /// Call it before recover() if the machine has lost its power, and with it what was not synced: the replicas here may
  /// have forgotten what they acknowledged.
  awaitable<Result<void>> doubt();
  /// Reads this node's replicas from its disk.
  awaitable<Result<void>> recover(ArcMap map);
  void start();
  awaitable<void> stop();
  /// This node takes nothing new and wants to be replaced everywhere.
  void leave(Leave how);
  /// Returns for how long a write to the first disk has hung, once this node has withdrawn from the ring for it.
  Duration offline_for() const { return is_offline_ ? stalls_.stall() : Duration(); }
  void ring_changed();
  /// A slow node leads no arc that another can lead.
  void set_slow(bool is_slow);

  const Uuid& self() const { return self_; }
  ArcPtr find(ArcNumber arc) const;
  bool leads(ArcNumber arc) const;
  /// The answer of a node that does not lead the arc.
  Error not_owner(ArcNumber arc) const;
  /// All arcs that this node has to do with, also where its replica is being made, or has been removed.
  const std::map<ArcNumber, ArcPtr>& parts() const { return arcs_; }
  /// The arcs with a replica here.
  std::vector<ArcPtr> all() const;
  /// Arcs that a leaving node has not got rid of yet: replicas, or blocks that others may lack.
  std::size_t parts_left() const;

  /// Commits one operation and returns the state machine's answer to it. `term`: only while this node leads in it.
  /// `purpose`: growth, if it makes the records larger; disk_full where most members have no room for that.
  /// `expires`: from then on it is refused (busy) unless it is in the log already.
  awaitable<Result<std::string>> propose(ArcNumber arc, std::string operation, EntryKind kind = EntryKind::synced,
                                         std::optional<std::uint64_t> term = {}, Duration within = kAnswerWithin,
                                         Room purpose = Room::upkeep, Time expires = Time::max());
  /// Everything that was acknowledged in the arc before the call is synced on a majority when it returns.
  awaitable<Result<void>> sync(ArcNumber arc);
  /// Compares what a client has seen of a relaxed arc with its log. Call it before the client's request is carried out.
  awaitable<Result<wire::Verified>> verify(ArcNumber arc, wire::Verify request);
  /// Call this after the request. It fails if the leader's term has ended meanwhile.
  Result<void> update_commit(ArcNumber arc, wire::Verified& verified) const;
  /// When a majority said that this node leads.
  enum class Confirmed {
    now,     ///< After the query came.
    lately,  ///< Less than kSureFor before. Only for what a new leader does not change before leases have run out.
  };
  /// Linearizable: sees everything that was acknowledged before the call.
  awaitable<Result<std::string>> query(ArcNumber arc, std::string query, Duration within = kAnswerWithin,
                                       Confirmed confirmed = Confirmed::now);
  /// Call this after query(). Returns true if a majority, with this node, confirms the answer from its own records, and
  /// false if it fails because a replica contradicts. The followers may have applied later entries.
  using Confirms = std::function<bool(const wire::QueryAnswer&)>;
  awaitable<Result<bool>> cross_check(ArcNumber arc, wire::Query question, Confirms confirms, Duration within);
  /// A follower contradicts an answer that later entries have not changed.
  void report_divergence(ArcNumber arc);
  bool can_cross_check() const { return hooks_.can_cross_check(); }
  /// Answers from this node's replica as it is, without asking any other.
  awaitable<Result<Reply>> query_locally(ArcNumber arc, wire::Query query);
  awaitable<Result<Reply>> query_as_follower(wire::ArcQuery request, Duration within);
  /// What the arc's Raft has to send leaves now, and not with the next heartbeats.
  void hurry(const ArcPtr& arc) { touch(arc); }
  /// The arc's Raft needs heartbeats, also if it was quiesced.
  void wake(const ArcPtr& arc) { quiescence_.wake(*arc); }
  /// Waits a moment for an arc that this node leads to be ready.
  awaitable<Result<void>> wait_until_ready(ArcNumber arc);
  /// Asks the arc's leader for the committed view and its index.
  awaitable<std::optional<std::pair<ArcView, std::uint64_t>>> ask_view(ArcNumber arc);
  /// Calls the node at the address that it has given last.
  awaitable<Result<Reply>> call_node(wire::Peer to, Request request, Duration timeout) const {
    return hooks_.call(latest_address(std::move(to)), std::move(request), timeout);
  }

  /// An arc led here may grow: most members have room for that, and this disk also for data, which is refused first.
  bool has_room(ArcNumber arc) const;
  /// Of this node, a moment ago. All zeros until it was looked at.
  const DiskSpace& disk_space() const { return room_.space(); }
  /// Who leads the arc, as far as this node knows.
  std::optional<wire::Peer> hint(ArcNumber arc) const;
  /// How long ago a majority of the arc's voters was known to live. Nothing: this node cannot tell.
  std::optional<Duration> majority_heard(ArcNumber arc) const;

  // ---- From other nodes. ----

  void receive(const wire::RaftFrame& frame);
  /// The node has said that it listens there.
  void met(const Uuid& node, const Endpoint& at) { messenger_.met(node, at, runtime_.now()); }
  /// Returns the same node with the address that it has given last.
  wire::Peer latest_address(wire::Peer peer) const { return messenger_.now(std::move(peer)); }
  /// When a Raft message last came from the node.
  Time last_heard(const Uuid& node) const { return messenger_.last_heard(node); }
  /// The process there has died: what Transport::on_death tells.
  void died(const Endpoint& at);
  awaitable<Result<Reply>> page(wire::ArcPageRequest request) { return snapshots_.page(std::move(request)); }
  Result<Reply> view(const wire::ArcViewRequest& request) const;
  Result<Reply> take_over(const wire::TakeOver& request);
  /// For `chordfs verify`.
  awaitable<Result<Reply>> hash(wire::ArcHashRequest request);
  void add_status(wire::Status& status, ArcRange range = {}) const;
  /// What graphs show of it.
  void add_work(wire::NodeWork& work) const;

  /// Logs what was found, and keeps it for add_damage().
  void report_damage(std::string what);
  void add_damage(wire::MetadataDamage& damage) const;
  /// Returns why a replica's log cannot be trusted. No snapshot repairs that.
  const std::optional<Error>& log_fault() const { return log_fault_; }

 private:
  void make_replica(const ArcPtr& arc, Raft::Start start);
  awaitable<Result<void>> recover_arc(ArcNumber arc);
  /// Waits until this node is ready to serve an arc that it leads.
  awaitable<Result<ArcPtr>> begin(ArcNumber arc, Time until);
  /// The log waits for room.
  bool is_full() const { return writer_.full() || applier_.full(); }
  /// What the node's disk has room for, as far as it matters for the log: growth, upkeep or none.
  Room room_of(const Uuid& node) const;
  /// disk_full: no majority of the members has room for this. busy: a majority has, but this node has not, and another
  /// one is to lead.
  Result<void> check_room(const Arc& arc, Room purpose) const;

  awaitable<Result<Reply>> call_replica(const Replica& to, Request request, Duration timeout);
  /// Answers from this node's replica as it is.
  awaitable<Result<std::string>> read_records(ArcPtr arc, std::string query);

  // arcs_cross_check.cc
  struct Poll;
  awaitable<void> ask_voter(std::shared_ptr<Poll> poll, Replica voter, Request request, Duration within);

  // arcs_damage.cc
  /// The replica is to be refilled. Records that pass their checksums are still right.
  void mark_damaged(const ArcPtr& arc, const Error& why);
  /// The same, but the replica is of no use until then.
  void mark_broken(const ArcPtr& arc, const Error& why);
  /// Returns the error for a client, which tries again unless no replica could do better.
  Error read_failed(const ArcPtr& arc, Error error);

  // arcs_drive.cc
  awaitable<void> tick();
  awaitable<void> drive();
  void touch(const ArcPtr& arc);
  void flush(const ArcPtr& arc);
  awaitable<void> supply_entries(ArcPtr arc, std::uint64_t first);
  void look_at_role(const ArcPtr& arc);
  void fail_waiting(Arc& arc, const Error& error);

  // arcs_replicas.cc: replicas that come and go
  void step(const Uuid& from, const wire::RaftMessage& message);
  awaitable<void> adopt(ArcPtr arc, Generation generation, wire::RaftMessage message, Uuid from);
  awaitable<void> remove(ArcPtr arc);
  awaitable<void> roll_back(ArcPtr arc);
  awaitable<Result<void>> erase(ArcPtr arc, disk::ArcReplica replica, bool anew);
  awaitable<void> retire(ArcPtr arc);
  void retire_late_blocks(const ArcPtr& arc);
  awaitable<Result<void>> hash_blocks(wire::ArcHashRequest request, wire::ArcHash& hash);
  awaitable<void> ask_if_member(ArcPtr arc);
  void check_membership(const ArcPtr& arc);
  /// Members that should have said something lately, and have not.
  std::set<Uuid> silent_members() const;
  void note_unheard_followers(const Raft& raft);
  void note_eviction(const Replica& member);
  void tell_news();
  void watch_first_disk();

  Runtime& runtime_;
  PeerHealth& health_;
  Disk& disk_;
  BlockStore& blocks_;
  std::shared_ptr<const StateMachine> machine_;
  Options options_;
  Uuid self_;
  Hooks hooks_;
  ArcMap map_;
  Messenger messenger_;
  NewsLog news_log_;
  RoomWatch room_;
  StallWatch stalls_;
  LogWriter writer_;
  Applier applier_;
  Snapshots snapshots_;
  Seeker seeker_;
  ViewChanger changer_;
  ConsistencyChecker checker_;
  NodeNews news_;
  std::set<Uuid> silent_before_;  ///< At the last look for news.
  ConditionNews conditions_;
  std::uint64_t elections_ = 0;  ///< In which this node became a leader.
  std::map<ArcNumber, ArcPtr> arcs_;
  Quiescence quiescence_{arcs_, messenger_, [this](const ArcPtr& arc) { touch(arc); }};
  std::set<ArcNumber> staged_;  ///< At the start these arcs had staged records.
  std::vector<ArcPtr> queued_;
  Signal queue_;
  bool greets_ = false;   ///< The messenger has frames to flush, even if no arc is queued.
  bool started_ = false;  ///< Before start() messages are ignored (M13).
  bool is_offline_ = false;
  std::map<ArcNumber, Time> divergence_quiet_until_;
  Time started_at_{};
  std::optional<Time> rolled_back_at_;
  std::optional<Error> log_fault_;
  std::string latest_damage_;
  Time latest_damage_at_{};
  std::uint64_t damages_found_ = 0;
  Semaphore digests_{1};  ///< Queries must not queue behind digests for the threads that read the disk.
  TaskGroup tasks_;
};

}  // namespace chordfs
