#include "proto/wire/block_shards.h"

#include <algorithm>
#include <bitset>

namespace chordfs {

namespace {

/// A node may have several fragments of a block while slots move, and its loss takes them all. So the margin counts
/// pairs of a node and a slot that share neither: a maximum matching, found by augmenting paths.
class SlotMatching {
 public:
  SlotMatching(const BlockShards& block, Layout layout) : block_(block), layout_(layout) {
    node_of_.fill(PlacementTable::kNobody);
  }

  bool add(std::size_t slot) {
    visited_.reset();
    return augment(slot);
  }

 private:
  // NOLINTNEXTLINE(misc-no-recursion): each slot is visited once.
  bool augment(std::size_t slot) {
    visited_.set(slot);
    for (const auto& one : block_.shards) {
      if (!one.is_sound || one.shard.layout != layout_ || one.shard.slot != slot) continue;
      const auto rival = static_cast<std::size_t>(std::ranges::find(node_of_, one.node) - node_of_.begin());
      if (rival < node_of_.size() && (visited_[rival] || !augment(rival))) continue;
      node_of_.at(slot) = one.node;
      return true;
    }
    return false;
  }

  const BlockShards& block_;
  const Layout layout_;
  std::array<NodeIndex, kFragmentsMax> node_of_{};
  std::bitset<kFragmentsMax> visited_;
};

boost::container::small_vector<Layout, 4> layouts_of(const BlockShards& block) {
  boost::container::small_vector<Layout, 4> layouts;
  for (const auto& one : block.shards)
    if (std::ranges::count(layouts, one.shard.layout) == 0) layouts.push_back(one.shard.layout);
  std::ranges::sort(layouts);
  return layouts;
}

}  // namespace

std::optional<StoredShard> StoredShard::parse(NodeIndex node, const wire::BucketsReply::Block& listed) {
  const auto shard = Shard::from_number(listed.shard());
  if (!shard || listed.length() > kBlockBytesMax) return std::nullopt;
  return StoredShard{.node = node,
                     .shard = *shard,
                     .length = listed.length(),
                     .is_sound = !listed.missing(),
                     .is_being_put = listed.is_being_put()};
}

wire::Request inventory_request(const PlacementTable& table, NodeIndex node, std::string block) {
  wire::Request request;
  auto& get = *request.mutable_get_block();
  get.set_table(table.id.number());
  get.set_block(std::move(block));
  get.set_to(table.nodes[node].peer().node());
  get.set_here(true);
  get.set_inventory(true);
  return request;
}

std::vector<StoredShard> inventory_in(const wire::Reply& reply, NodeIndex node) {
  std::vector<StoredShard> shards;
  for (const auto& listed : reply.block().inventory())
    if (const auto stored = StoredShard::parse(node, listed)) shards.push_back(*stored);
  return shards;
}

bool BlockShards::has(ShardPlace place) const {
  return std::ranges::any_of(
      shards, [&](const auto& one) { return one.is_sound && one.node == place.node && one.shard == place.shard; });
}

bool BlockShards::is_held_by(NodeIndex node) const {
  return std::ranges::any_of(shards, [&](const auto& one) { return one.is_sound && one.node == node; });
}

std::vector<NodeIndex> BlockShards::nodes_with(Shard shard) const {
  std::vector<NodeIndex> nodes;
  for (const auto& one : shards)
    if (one.is_sound && one.shard == shard) nodes.push_back(one.node);
  return nodes;
}

bool BlockShards::has_fragments() const {
  return std::ranges::any_of(shards, &Shard::is_fragment, &StoredShard::shard);
}

std::uint32_t BlockShards::length() const {
  std::uint32_t longest = 0;
  for (const auto& one : shards) {
    if (!one.is_sound) continue;
    if (!one.shard.is_fragment()) return one.length;
    const auto without_last_page = one.length - std::min<std::uint32_t>(one.length, kPageBytes);
    longest = std::max(longest, without_last_page * one.shard.layout.data + 1);
  }
  return longest;
}

bool BlockShards::lengths_differ() const {
  return std::ranges::any_of(shards, [this](const auto& one) {
    return one.is_sound && std::ranges::any_of(shards, [&](const auto& other) {
             return other.is_sound && other.shard.layout == one.shard.layout && other.length != one.length;
           });
  });
}

int BlockShards::margin(Layout layout) const {
  std::bitset<kFragmentsMax> slots;
  int count = 0;
  for (const auto& one : shards) {
    if (!one.is_sound || one.shard.layout != layout) continue;
    slots.set(one.shard.slot);
    ++count;
  }
  if (!layout.is_coded()) return count - 1;
  if (slots.count() < layout.data) return -1;
  SlotMatching matching(*this, layout);
  int pairs = 0;
  for (std::size_t slot = 0; slot < layout.width(); ++slot) pairs += matching.add(slot) ? 1 : 0;
  return std::max(pairs - layout.data, 0);
}

int BlockShards::margin() const {
  int best = -1;
  for (const auto layout : layouts_of(*this)) best = std::max(best, margin(layout));
  return best;
}

bool BlockShards::has_full_margin(const PlacementTable& table, Layout layout) const {
  return margin(layout) >= (layout.is_coded() ? layout.parity : std::ssize(table.rows.at(bucket).holders()) - 1);
}

Layout BlockShards::wanted_layout(const PlacementTable& table) const {
  const bool has_it = std::ranges::any_of(shards, [&](const auto& one) { return one.shard.layout == table.layout; });
  return has_it ? table.layout : table.layout_for(length());
}

std::optional<Layout> BlockShards::other_layout(Layout wanted) const {
  std::optional<Layout> best;
  for (const auto layout : layouts_of(*this))
    if (layout != wanted && margin(layout) > (best ? margin(*best) : -1)) best = layout;
  return best;
}

Layout BlockShards::present_layout(const PlacementTable& table) const {
  const auto wanted = wanted_layout(table);
  return has_full_margin(table, wanted) ? wanted : other_layout(wanted).value_or(wanted);
}

std::vector<ShardPlace> BlockShards::lacking(const PlacementTable& table, Layout layout) const {
  auto places = table.places(bucket, layout);
  std::erase_if(places, [this](ShardPlace place) { return has(place); });
  return places;
}

}  // namespace chordfs
