#include "proto/cluster/cluster_map.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "proto/wire/times.h"

namespace chordfs {

namespace {

using NodeState = ClusterNode::State;

Duration time_between(std::int64_t from, std::int64_t to) {
  return from < to ? std::chrono::nanoseconds(static_cast<std::uint64_t>(to) - static_cast<std::uint64_t>(from))
                   : Duration();
}

/// Counts the nodes that have a directory on each filesystem of each host.
class SharedPools {
 public:
  explicit SharedPools(const std::vector<wire::Status>& statuses) {
    for (const auto& status : statuses)
      for (const auto& disk : status.blocks().disks())
        if (disk.pool() != 0 && !status.host().empty()) nodes_[{status.host(), disk.pool()}].insert(&status);
  }

  /// Gives the node its part of the space that it reports.
  void apply(const wire::Status& status, ClusterNode& node) const {
    if (const auto share = share_of(status, {})) {
      node.total = std::min(node.total, share->total());
      node.free = std::min(node.free, share->free());
      node.weight = std::min(node.weight, share->weight());
    }
    for (auto& tag : node.tags)
      if (const auto share = share_of(status, tag.tag())) {
        tag.set_total(std::min(tag.total(), share->total()));
        tag.set_free(std::min(tag.free(), share->free()));
        tag.set_weight(std::min(tag.weight(), std::max<std::uint64_t>(share->weight(), 1)));
      }
  }

 private:
  /// Returns nothing if the node shares none of its disks of this tag. The empty tag stands for all.
  std::optional<wire::TagSpace> share_of(const wire::Status& status, std::string_view tag) const {
    wire::TagSpace share;
    bool is_shared = false;
    for (const auto& disk : status.blocks().disks()) {
      if (disk.state() != "active" || (!tag.empty() && disk.tag().name() != tag)) continue;
      const auto found = nodes_.find({status.host(), disk.pool()});
      const auto sharers = found == nodes_.end() ? 1 : found->second.size();
      is_shared = is_shared || sharers > 1;
      share.set_total(share.total() + (disk.total() / sharers));
      share.set_free(share.free() + (disk.free() / sharers));
      share.set_weight(share.weight() + disk.block_bytes() + (disk.free() / sharers));
    }
    return is_shared ? std::optional(std::move(share)) : std::nullopt;
  }

  std::map<std::pair<std::string, std::uint64_t>, std::set<const wire::Status*>> nodes_;
};

/// Without a roster each node remembers whom it has replaced in its arcs.
void add_lost_nodes(ClusterMap& map, const wire::Status& status) {
  for (const auto& lost : status.lost()) {
    const auto silence = time_between(lost.heard(), status.clock());
    auto* node = map.find(lost.peer().node());
    if (node == nullptr)
      node = &map.nodes.emplace_back(ClusterNode{
          .identity = lost.peer().node(), .at = endpoint_of(lost.peer()), .state = NodeState::out, .out_for = silence});
    if (node->answers) continue;
    node->out_for = std::min(node->out_for, silence);
    node->is_fenced = node->is_fenced || lost.fenced();
  }
}

void take_status(ClusterNode& node, const wire::Status& status) {
  node.identity = status.peer().node();
  node.at = endpoint_of(status.peer());
  node.host = status.host();
  node.zone = status.zone();
  if (status.stalled_milliseconds() > 0) {
    node.stalled_for = wire::from_milliseconds(status.stalled_milliseconds());
    return;
  }
  node.answers = true;
  node.is_replaced = false;
  // Only the roster takes an evicted node back: it may answer this machine, and reach no other node.
  if (node.state != NodeState::out) node.state = status.leaving() ? NodeState::leaving : NodeState::in;
  node.has_failed_disk =
      std::ranges::any_of(status.blocks().disks(), [](const auto& disk) { return !disk.failure().empty(); });
  node.weight = status.blocks().weight();
  node.total = status.disk_total();
  node.free = status.disk_free();
  node.tags = status.blocks().tags();
}

}  // namespace

ClusterMap ClusterMap::of(const wire::Roster& roster, std::int64_t now) {
  ClusterMap map{.replicas = std::max<std::size_t>(roster.replicas(), 1),
                 .layout = Layout::from_number(roster.layout()).value_or(Layout()),
                 .roster = roster.number(),
                 .classes = roster.classes()};
  for (const auto& listed : roster.nodes()) {
    if (listed.state() == wire::Roster::FORGOTTEN && !listed.is_reported()) continue;
    auto& node = map.nodes.emplace_back(ClusterNode{.identity = listed.peer().node(),
                                                    .at = endpoint_of(listed.peer()),
                                                    .host = listed.host(),
                                                    .zone = listed.zone(),
                                                    .is_fenced = listed.fenced(),
                                                    .is_replaced = listed.is_replaced(),
                                                    .has_failed_disk = listed.has_failed_disk(),
                                                    .weight = listed.weight(),
                                                    .tags = listed.tags()});
    if (listed.state() == wire::Roster::LEAVING) {
      node.state = NodeState::leaving;
    } else if (listed.state() != wire::Roster::IN) {
      node.state = NodeState::out;
      node.out_for = time_between(listed.heard() != 0 ? listed.heard() : listed.since(), now);
    }
    if (listed.maintenance_until() != 0) node.maintenance_left = time_between(now, listed.maintenance_until());
  }
  return map;
}

ClusterMap ClusterMap::of(const std::vector<wire::Status>& statuses) {
  const auto newest = std::ranges::max_element(statuses, {}, [](const auto& one) { return one.roster().number(); });
  auto map = newest == statuses.end() ? ClusterMap() : of(newest->roster(), newest->clock());
  map.replicas = static_cast<std::size_t>(std::max(replicas_in(statuses), 1));
  map.layout = layout_in(statuses);
  map.classes = classes_in(statuses);

  std::map<std::string, std::size_t> listed;
  for (const auto& node : map.nodes) listed.emplace(node.identity, listed.size());
  const SharedPools pools(statuses);
  for (const auto& status : statuses) {
    const auto found = listed.find(status.peer().node());
    auto& node = found == listed.end() ? map.nodes.emplace_back() : map.nodes[found->second];
    take_status(node, status);
    pools.apply(status, node);
  }
  if (map.roster == 0)
    for (const auto& status : statuses) add_lost_nodes(map, status);
  // A ring without a roster, or with one that an older version keeps, does not remember this.
  for (auto& node : map.nodes) {
    const auto has_address = [&](const ClusterNode& other) { return other.answers && other.at == node.at; };
    if (!node.answers && std::ranges::any_of(map.nodes, has_address)) node.is_replaced = true;
  }
  return map;
}

ClusterNode* ClusterMap::find(std::string_view identity) {
  const auto found = std::ranges::find(nodes, identity, &ClusterNode::identity);
  return found == nodes.end() ? nullptr : &*found;
}

const ClusterNode* ClusterMap::find(std::string_view identity) const {
  const auto found = std::ranges::find(nodes, identity, &ClusterNode::identity);
  return found == nodes.end() ? nullptr : &*found;
}

ClusterMap ClusterMap::members() const {
  auto map = *this;
  std::erase_if(map.nodes, [](const ClusterNode& node) { return node.state != NodeState::in; });
  return map;
}

std::size_t ClusterMap::count_answering() const {
  return static_cast<std::size_t>(std::ranges::count_if(nodes, &ClusterNode::answers));
}

ClusterMap ClusterMap::for_class(ClassNumber number) const {
  ClusterMap map{.nodes = nodes, .replicas = replicas, .layout = layout, .roster = roster};
  const auto& wanted = listed_class(classes, number);
  if (wanted.replicas() != 0) {
    map.replicas = wanted.replicas();
    map.layout = Layout::from_number(wanted.layout()).value_or(Layout());
  }
  if (wanted.tag().empty()) return map;
  for (auto& node : map.nodes) {
    const auto* found = find_tag(node.tags, wanted.tag());
    const auto& space = found == nullptr ? wire::TagSpace::default_instance() : *found;
    node.weight = space.weight();
    node.total = space.total();
    node.free = space.free();
  }
  std::erase_if(map.nodes, [](const ClusterNode& node) { return node.weight == 0; });
  return map;
}

bool ClusterMap::lacks_capacity() const {
  return std::ranges::any_of(nodes, [](const ClusterNode& node) {
    return node.state == NodeState::out ? !node.is_fenced && !node.is_replaced : node.has_failed_disk;
  });
}

FailureDomains ClusterMap::domains(std::size_t shards) const {
  std::vector<FailureDomains::Labels> labels;
  labels.reserve(nodes.size());
  for (const auto& node : nodes) labels.push_back({node.host, node.zone});
  return {labels, shards};
}

std::uint64_t ClusterMap::what_fits(Layout in_layout, const Bytes& bytes) const {
  std::vector<std::uint64_t> sizes(nodes.size());
  std::ranges::transform(nodes, sizes.begin(), bytes);
  if (!in_layout.is_coded() || nodes.size() < in_layout.write_quorum()) return domains(replicas).bytes_per_shard(sizes);
  return domains(in_layout.width()).bytes_per_shard(sizes) * in_layout.data;
}

int replicas_in(const std::vector<wire::Status>& statuses) {
  std::pair<std::uint64_t, std::uint32_t> latest;
  for (const auto& status : statuses) latest = std::max(latest, {status.settings(), status.replicas()});
  return static_cast<int>(std::min<std::uint32_t>(latest.second, 99));
}

Layout layout_in(const std::vector<wire::Status>& statuses) {
  const auto latest = std::ranges::max_element(statuses, {}, &wire::Status::settings);
  return latest == statuses.end() ? Layout() : Layout::from_number(latest->blocks().layout()).value_or(Layout());
}

StorageClasses classes_in(const std::vector<wire::Status>& statuses) {
  const auto latest =
      std::ranges::max_element(statuses, {}, [](const auto& one) { return one.blocks().classes_roster(); });
  auto classes = latest == statuses.end() ? StorageClasses() : latest->blocks().classes();
  for (const auto& status : statuses)
    for (int number = 0; number < std::min(classes.size(), status.blocks().usage_size()); ++number)
      if (has_blocks(status.blocks().usage(number))) classes[number].set_has_data(true);
  return classes;
}

wire::ClassUsage usage_in(const wire::BlockStatus& blocks, ClassNumber number) {
  if (std::cmp_less(number, blocks.usage_size())) return blocks.usage(static_cast<int>(number));
  wire::ClassUsage usage;
  if (number != kDefaultClass) return usage;
  usage.set_blocks(blocks.blocks());
  usage.set_bytes(blocks.bytes());
  usage.set_missing(blocks.missing());
  *usage.mutable_fragments() = blocks.fragments();
  *usage.mutable_codable_bytes() = blocks.codable_bytes();
  return usage;
}

RingSpace space_of(const std::vector<wire::Status>& statuses, ClassNumber number) {
  const auto whole = ClusterMap::of(statuses);
  RingSpace space;
  std::uint64_t trash = 0;
  for (const auto& status : statuses) {
    space.inodes += status.files_total();
    if (class_tag(whole.classes, number).empty()) {
      trash += status.trash_bytes();
      continue;
    }
    for (ClassNumber other = 0; other < count_classes(whole.classes); ++other)
      trash += covers_disks(whole.classes, number, other) ? usage_in(status.blocks(), other).trash_bytes() : 0;
  }
  auto map = whole.for_class(number);
  std::erase_if(map.nodes, [](const ClusterNode& node) { return !node.answers || node.state == NodeState::out; });
  space.bytes_total = map.what_fits(map.layout, &ClusterNode::total);
  space.bytes_free = std::min(map.what_fits(map.layout, &ClusterNode::free) + trash, space.bytes_total);
  return space;
}

}  // namespace chordfs
