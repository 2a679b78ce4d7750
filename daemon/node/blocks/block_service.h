#pragma once
// The BlockService answers a node's requests about blocks, and owns the background work on them. An arc that has a
// placement table is served by the classes of this folder. Until then its members keep its blocks (LegacyBlocks).
//
// Owner: Node. Thread: the Runtime's. Call start(), and stop() before destruction.
// Errors: bad_message; not_owner; those of the classes that it calls.

#include <functional>
#include <string>

#include "daemon/arc/arcs.h"
#include "daemon/legacy/legacy_blocks.h"
#include "daemon/node/blocks/block_finder.h"
#include "daemon/node/blocks/block_writer.h"
#include "daemon/node/blocks/fetcher.h"
#include "daemon/node/blocks/table_keeper.h"
#include "daemon/node/shared/settings_watch.h"
#include "daemon/store/upkeep/disk_balancer.h"
#include "daemon/store/upkeep/scrubber.h"

namespace chordfs {

class BlockService {
 public:
  struct Options {
    wire::Peer self;
    std::string zone, host;
    Duration evict_after{};
    bool is_upgraded = false;  ///< The ring's level has feature::kPlacement.
    std::function<bool()> may_have_classes;
    std::function<std::uint64_t(ClassNumber)> trash_bytes;
    BlockPeers::Hooks network;
  };

  BlockService(RingClient& client, Arcs& arcs, BlockStore& store, const SettingsWatch& settings, RosterWatch& roster,
               Options options);
  void start();
  awaitable<void> stop();
  /// The ring's level has reached feature::kPlacement.
  void upgrade();
  void settings_changed();
  void roster_changed();

  /// These are for the node's heartbeats.
  wire::Roster::Node describe_self();
  wire::NodeSpace describe_space() const;
  ClassSet report_nearly_full();

  LegacyBlocks& legacy() { return legacy_; }
  bool is_upgraded() const { return options_.is_upgraded; }
  const TableCache& tables() const { return tables_; }
  bool is_just_deleted(TableId id, const std::string& block) const;

  // ---- Requests (block_requests.cc) ----

  awaitable<Result<Reply>> put(wire::PutBlock put, Bytes contents);
  awaitable<Result<Reply>> get(wire::GetBlock get);
  awaitable<Result<Reply>> drop(wire::DropBlock drop);
  awaitable<Result<Reply>> buckets(wire::BucketsRequest request);
  awaitable<Result<Reply>> scrub(wire::ScrubRequest request);
  awaitable<Result<Reply>> change_disk(wire::DiskRequest request);
  Result<void> report(wire::PlacementReport report) { return table_keeper_.report(std::move(report)); }
  void receive(const wire::PlacementNews& news);

  awaitable<void> wait_for_stragglers() { return writer_.wait_for_stragglers(); }
  /// `status` must have its arcs.
  void add_status(wire::Status& status, const wire::StatusRequest& request, ArcRange range) const;

  /// Returns true if the disks of the class are nearly full, here and in much of the ring, although no node or disk is
  /// missing.
  bool is_ring_nearly_full(ClassNumber number);
  /// Returns true if the disks of the class are nearly full here or in much of the ring, or those of the metadata are.
  bool is_short_of_space(ClassNumber number) const;

  /// While the node leaves, the planners move its buckets to others.
  void set_leave(Leave how);
  const std::string& leave_obstacle() const { return surveyor_.leave_obstacle(); }
  /// Returns true if no table lists this node, and it has no blocks.
  bool has_handed_over() const;
  /// Returns the tags of the classes that it has not handed over.
  std::set<std::string> tags_in_use() const;
  /// Takes no more blocks, and waits a few seconds for the roster to drop this node. Call it after has_handed_over().
  awaitable<void> say_farewell();

 private:
  ClassNumber count_classes() const { return std::max(store_.count_classes(), classes_needed_); }
  bool is_nearly_full(ClassNumber number) const;
  bool has_handed_over(ClassNumber number) const;
  TagSpaces describe_tags() const;
  void add_store_status(wire::BlockStatus& status) const;
  void count_nodes_on_disk();
  void start_placement();
  BlockCustody custody(ArcNumber arc) const;
  void table_changed(TableId id, const TablePtr& before);

  Result<void> check(TableId id, std::string_view block) const;
  Error await_class(TableId id);
  Result<void> check_disks(const PlacementTable& table);
  /// Returns what refuses a change of this node's disks that leaves a class too few nodes or too little space.
  awaitable<Result<Disks::Veto>> veto_for_classes(wire::DiskRequest::Kind kind, bool force);
  awaitable<Result<Reply>> put_shard(wire::PutBlock put, Bytes contents);
  awaitable<Result<Reply>> put_for_client(wire::PutBlock put, Bytes contents);
  awaitable<Result<Reply>> put_with(TablePtr table, wire::PutBlock put, Bytes contents);
  awaitable<Result<Reply>> forward(TablePtr table, wire::PutBlock put, Bytes contents);
  awaitable<Result<Bytes>> read_source(wire::GetBlock get);
  awaitable<Result<Reply>> inventory(TableId id, std::string block);
  awaitable<Result<Reply>> read_range(wire::GetBlock get);
  awaitable<Result<void>> drop_everywhere(TableId id, std::vector<std::string> blocks, Disposal disposal);
  /// Reads from this node's replica, or from a data fragment that has the whole range.
  awaitable<Result<BlockPart>> read_locally(wire::GetBlock get);
  awaitable<Result<BlockPart>> read_anywhere(wire::GetBlock get);
  awaitable<Result<BlockPart>> rebuild(BlockName fragment, std::uint64_t version, Priority priority);
  awaitable<Result<void>> check_parity(BlockName fragment, BlockPart stored);
  void add_sums(const PlacementTable& table, const Buckets& buckets, wire::BucketsReply& reply) const;
  /// Adds the table to a reply, or to an error that ends the client's attempt, unless the client has `version`.
  Result<Reply> with_table(Result<Reply> reply, TableId id, std::uint64_t version, bool is_direct) const;

  Runtime& runtime_;
  RingClient& client_;
  Arcs& arcs_;
  BlockStore& store_;
  const SettingsWatch& settings_;
  Options options_;
  wire::Roster::State state_ = wire::Roster::IN;
  std::uint64_t weight_ = 0;
  bool is_started_ = false;
  ClassSet said_nearly_full_;
  ClassNumber classes_needed_ = 1;
  TableCache tables_;
  LegacyBlocks legacy_;
  BlockPeers peers_;
  RosterWatch& roster_;
  TableKeeper table_keeper_;
  BlockFinder finder_;
  Deleter deleter_;
  Surveyor surveyor_;
  Fetcher fetcher_;
  BlockWriter writer_;
  Scrubber scrubber_;
  DiskBalancer balancer_;
};

}  // namespace chordfs
