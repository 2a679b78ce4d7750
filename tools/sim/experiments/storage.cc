// Blocks under a year of churn: what is moved, what is lost, and how evenly blocks and arcs are spread.
//
// The production planner makes every placement table. The rest is a model: a bucket is a number of bytes, a transfer
// takes its time on the link of the node that receives it, and messages take none.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "daemon/node/placement/order.h"
#include "daemon/node/planner/planner.h"
#include "tools/sim/experiments/experiment.h"
#include "tools/sim/experiments/static_ring.h"
#include "tools/sim/world/world.h"

namespace chordfs {

namespace {
constexpr Duration kDay = 24h;
constexpr Duration kEvictAfter = 60s;       // chordfs-node --evict-after
constexpr Duration kReplacedAfter = 1h;     // Mean, exponential.
constexpr Duration kLifetime = 120 * kDay;  // Mean, exponential.
constexpr Duration kBucketTransfer = 40s;   // A bucket has 4 GB, and a node receives 100 MB/s.
constexpr std::uint64_t kNodeWeight = 8'000'000'000'000;
constexpr std::array kPositions = {1, 2, 4, 8, 16, 64};

struct StoreSetting {
  std::uint64_t seed;
  std::size_t nodes;
  ArcNumber arcs;
  std::size_t replicas;
};

class Store {
 public:
  explicit Store(const StoreSetting& setting)
      : fewest(setting.replicas),
        setting_(setting),
        world_({.seed = setting.seed, .trace_lines = 1}),
        buckets_(std::size_t{setting.arcs} * kBuckets) {
    roster_.set_replicas(static_cast<std::uint32_t>(setting.replicas));
    while (nodes_.size() < setting.nodes) join();
    for (ArcNumber arc = 0; arc < setting.arcs; ++arc) tables_.push_back({.id = arc});
    plan_tables();
    for (auto& bucket : buckets_) bucket.copies = bucket.holders;
  }

  void run(int days, Progress& progress) {
    for (int day = 0; day < days; ++day, progress.step()) world_.run_for(kDay);
  }

  /// Returns the chance that as many nodes as there are replicas, drawn at random, are the holders of some bucket.
  double fatal_share() const {
    std::set<std::set<std::size_t>> fatal;
    for (const auto& bucket : buckets_) fatal.emplace(bucket.holders.begin(), bucket.holders.end());
    auto share = static_cast<double>(fatal.size());
    for (std::size_t i = 0; i < std::min(setting_.replicas, setting_.nodes); ++i)
      share *= static_cast<double>(i + 1) / static_cast<double>(roster_.nodes_size() - static_cast<int>(i));
    return share;
  }

  /// Returns how many buckets each holder has.
  Sample balance() const {
    std::map<std::size_t, double> held;
    for (const auto& bucket : buckets_)
      for (const auto node : bucket.holders) ++held[node];
    Sample sample;
    for (const auto& [node, count] : held) sample.add(count);
    return sample;
  }

  std::size_t ends = 0, leaves = 0, lost = 0;
  std::size_t fewest;           ///< No bucket ever had fewer replicas.
  double moved = 0, least = 0;  ///< Replicas of buckets.
  Sample thin_for;              ///< Seconds, for each time that a bucket had too few replicas.

 private:
  using Nodes = std::vector<std::size_t>;  ///< These are indices of nodes_.
  struct Node {
    bool is_alive = true, is_receiving = false;
    std::vector<std::size_t> to_fetch;  ///< The last bucket is the most urgent.
  };
  struct BucketState {
    Nodes holders;
    Nodes copies;  ///< These nodes are alive and have all its blocks. Former holders are among them.
    std::optional<Time> thin_since;

    bool is_on(std::size_t node) const { return std::ranges::count(copies, node) > 0; }
    bool is_missing_on(std::size_t node) const { return std::ranges::count(holders, node) > 0 && !is_on(node); }
  };

  void join() {
    const auto node = nodes_.size();
    nodes_.emplace_back();
    auto& listed = *roster_.add_nodes();
    *listed.mutable_peer() = to_peer(StaticRing::identity(setting_.seed, node), StaticRing::endpoint(node));
    listed.set_weight(kNodeWeight);
    node_of_[listed.peer().node()] = node;
    world_.after(world_.rng().exponential(kLifetime), [this, node] { end(node); });
  }

  void end(std::size_t node) {
    ++ends;
    for (const auto& bucket : buckets_) least += bucket.is_on(node) ? 1 : 0;
    world_.after(world_.rng().exponential(kReplacedAfter), [this] {
      join();
      replan();
    });
    if (world_.rng().chance(0.5)) {
      ++leaves;
      retire(node, wire::Roster::LEAVING);
      return;
    }
    nodes_[node].is_alive = false;
    for (auto& bucket : buckets_) {
      if (std::erase(bucket.copies, node) == 0) continue;
      fewest = std::min(fewest, bucket.copies.size());
      if (bucket.copies.empty()) ++lost;
      if (bucket.copies.size() < setting_.replicas && !bucket.thin_since) bucket.thin_since = world_.now();
    }
    world_.after(kEvictAfter, [this, node] { retire(node, wire::Roster::OUT); });
  }

  /// No node comes back, so the roster drops it once the tables know its last state.
  void retire(std::size_t node, wire::Roster::State state) {
    auto& listed = *roster_.mutable_nodes();
    const auto entry = std::ranges::find(listed, node, [this](const auto& one) { return node_of(one.peer()); });
    entry->set_state(state);
    replan();
    listed.erase(entry);
  }

  std::size_t node_of(const wire::Peer& peer) const { return node_of_.at(peer.node()); }

  void plan_tables() {
    roster_.set_number(roster_.number() + 1);
    for (auto& table : tables_) {
      const auto buckets = std::span(buckets_).subspan(std::size_t{table.id.arc()} * kBuckets, kBuckets);
      drop_empty_formers(table, buckets);
      table = plan(table, roster_, setting_.arcs);
      const auto nodes = nodes_of(table);
      for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
        buckets[bucket].holders.clear();
        for (const auto index : table.rows[bucket].holders()) buckets[bucket].holders.push_back(nodes[index]);
      }
    }
  }

  Nodes nodes_of(const PlacementTable& table) const {
    Nodes nodes;
    for (const auto& node : table.nodes) nodes.push_back(node_of(node.peer()));
    return nodes;
  }

  /// This stands in for the reports of the nodes.
  void drop_empty_formers(PlacementTable& table, std::span<const BucketState> buckets) const {
    const auto nodes = nodes_of(table);
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
      auto& row = table.rows[bucket];
      std::vector formers(row.formers().begin(), row.formers().end());
      if (std::erase_if(formers, [&](NodeIndex index) { return !buckets[bucket].is_on(nodes[index]); }) > 0)
        row = BucketRow(row.holders(), formers, {}, row.min_copies());
    }
  }

  void replan() {
    plan_tables();
    for (auto& node : nodes_) node.to_fetch.clear();
    for (std::size_t bucket = 0; bucket < buckets_.size(); ++bucket) {
      release(buckets_[bucket]);
      for (const auto node : buckets_[bucket].holders)
        if (!buckets_[bucket].is_on(node)) nodes_[node].to_fetch.push_back(bucket);
    }
    for (std::size_t node = 0; node < nodes_.size(); ++node) {
      std::ranges::sort(nodes_[node].to_fetch, std::greater(),
                        [this](std::size_t bucket) { return std::pair(buckets_[bucket].copies.size(), bucket); });
      fetch_next(node);
    }
  }

  void fetch_next(std::size_t node) {
    auto& [is_alive, is_receiving, to_fetch] = nodes_[node];
    while (!to_fetch.empty() && buckets_[to_fetch.back()].is_on(node)) to_fetch.pop_back();
    if (!is_alive || is_receiving || to_fetch.empty()) return;
    is_receiving = true;
    world_.after(kBucketTransfer, [this, node, bucket = to_fetch.back()] {
      ++moved;
      nodes_[node].is_receiving = false;
      if (nodes_[node].is_alive && buckets_[bucket].is_missing_on(node)) store(buckets_[bucket], node);
      fetch_next(node);
    });
  }

  void store(BucketState& bucket, std::size_t node) {
    bucket.copies.push_back(node);
    if (bucket.thin_since && bucket.copies.size() >= setting_.replicas)
      thin_for.add(std::chrono::duration<double>(world_.now() - *std::exchange(bucket.thin_since, {})).count());
    release(bucket);
  }

  /// Former holders delete their blocks only when all holders have them.
  static void release(BucketState& bucket) {
    if (std::ranges::all_of(bucket.holders, [&](std::size_t node) { return bucket.is_on(node); }))
      bucket.copies = bucket.holders;
  }

  const StoreSetting setting_;
  World world_;
  wire::Roster roster_;
  std::vector<Node> nodes_;  ///< It keeps those that have ended.
  std::map<std::string, std::size_t> node_of_;
  std::vector<PlacementTable> tables_;
  std::vector<BucketState> buckets_;
};

/// Returns of how many arcs each node is one of the three members.
Sample arcs_held(std::uint64_t seed, std::size_t nodes, int positions, const ArcMap& map) {
  constexpr int kMembers = 3;
  std::map<Id, Position> circle;
  std::map<std::string, double> held;
  for (std::size_t node = 0; node < nodes; ++node) {
    const Uuid uuid = StaticRing::identity(seed, node);
    held[uuid.bytes()] = 0;
    for (std::uint32_t index = 0; std::cmp_less(index, positions); ++index)
      circle[position_id(uuid, index)] = {position_id(uuid, index), uuid, index, StaticRing::endpoint(node)};
  }
  Links links;
  auto previous = circle.rbegin()->first;
  for (const auto& [id, position] : circle) links[std::exchange(previous, id)] = position;
  for (ArcNumber arc = 0; arc < map.count(); ++arc) {
    std::vector<Candidate> candidates;
    std::set<Uuid> met;
    for (const auto& position : follow(links, map.point(arc), kMembers + kOrderSpare).positions)
      if (met.insert(position.node).second) candidates.push_back({.peer = to_peer(position.node, position.at)});
    for (const auto& peer : choose(candidates, kMembers)) ++held[peer.node()];
  }
  Sample sample;
  for (const auto& [node, count] : held) sample.add(count);
  return sample;
}
}  // namespace

void run_storage(const ExperimentOptions& options, Report& report) {
  // Every arc is planned again for each change of the roster, so the cost grows with arcs times nodes squared.
  const std::size_t nodes = options.nodes.value_or(options.quick ? 30 : 100);
  const int days = options.quick ? 90 : 365;
  const ArcNumber arcs = options.quick ? 16 : 64;
  report.say(fmt::format(
      "{} days. Lifetimes of nodes are exponential, {} days on average. Half of the nodes leave, half die with their "
      "disks, and an empty one joins after {} hour on average. {} arcs have {} buckets of 4 GB each. A node receives "
      "100 MB/s, and a dead one is evicted after {} s.",
      days, kLifetime / kDay, kReplacedAfter / 1h, arcs, kBuckets, kEvictAfter / 1s));
  report.say(
      "moved: bytes copied over bytes stored (all replicas). least: what ended with its node, copied once; to move it "
      "away and then to the new node is twice that. thin_share: the share of time that a bucket had too few replicas; "
      "thin_p99: for how many seconds at a time. fewest: replicas that a bucket had at worst. lost: buckets.");
  report.say(
      "fatal: the chance of losing blocks if as many nodes as there are replicas die together. fullest: the most "
      "buckets on a node at the end, over the mean. The rows of balance count the arcs whose metadata a node has.");
  report.say("Tolerance: nothing lost; moved not above 2.5 times the least.");
  Progress progress("storage", 2.0 * days);
  for (const std::size_t replicas : {3U, 5U}) {
    Store store({options.seed, nodes, arcs, replicas});
    const double fatal = store.fatal_share(), buckets = double{kBuckets} * arcs;
    store.run(days, progress);
    const double stored = buckets * static_cast<double>(replicas);
    const double thin_seconds = store.thin_for.mean() * static_cast<double>(store.thin_for.size());
    const auto held = store.balance();
    auto& row = report.row(fmt::format("chordfs, {} replicas", replicas), nodes);
    row["ends"] = store.ends;
    row["leaves"] = store.leaves;
    row["moved"] = rounded(store.moved / stored);
    row["least"] = rounded(store.least / stored);
    row["ratio"] = rounded(store.moved / std::max(store.least, 1.0));
    row["thin_share"] = rounded(thin_seconds / buckets / std::chrono::duration<double>(days * kDay).count(), 7);
    row["thin_p99"] = rounded(store.thin_for.percentile(99), 0);
    row["thin_max"] = rounded(store.thin_for.max(), 0);
    row["fewest"] = store.fewest;
    row["lost"] = store.lost;
    row["fatal"] = rounded(fatal, 5);
    row["fullest"] = rounded(held.max() / held.mean(), 3);
    report.must(store.lost == 0, fmt::format("{} buckets lost with {} replicas", store.lost, replicas));
    report.must(store.moved <= 2.5 * store.least, "more is moved than should be");
  }
  const std::size_t members = options.nodes.value_or(options.quick ? 100 : 1000);
  const ArcMap map(options.quick ? 11 : 15);
  for (const int positions : kPositions) {
    const auto held = arcs_held(options.seed, members, positions, map);
    auto& row = report.row("balance", members);
    row["positions"] = positions;
    row["arcs"] = map.count();
    row["mean"] = rounded(held.mean());
    row["p1"] = rounded(held.percentile(1) / held.mean(), 3);
    row["p99"] = rounded(held.percentile(99) / held.mean(), 3);
    row["max"] = rounded(held.max() / held.mean(), 3);
  }
}

}  // namespace chordfs
