#pragma once
// TableNodes lists the nodes that a placement table names. The tables of all arcs name much the same ones, so caches
// share the entries through a TableNodePool. Entries never change. Thread: any for a list, the owner's for a pool.

#include <boost/iterator/indirect_iterator.hpp>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "proto/wire/placement.pb.h"

namespace chordfs {

class TableNodes {
 public:
  using Node = wire::Placement::Node;

  std::size_t size() const { return nodes_.size(); }
  const Node& operator[](std::size_t index) const { return *nodes_[index]; }
  auto begin() const { return boost::make_indirect_iterator(nodes_.begin()); }
  auto end() const { return boost::make_indirect_iterator(nodes_.end()); }

  /// An index of size() appends.
  void put(std::size_t index, const wire::Peer& peer, wire::Roster::State state = wire::Roster::IN,
           bool is_ineligible = false) {
    auto node = std::make_shared<Node>();
    *node->mutable_peer() = peer;
    node->set_state(state);
    node->set_is_ineligible(is_ineligible);
    (index == size() ? nodes_.emplace_back() : nodes_.at(index)) = std::move(node);
  }
  void add(const wire::Peer& peer, wire::Roster::State state = wire::Roster::IN) { put(size(), peer, state); }
  void add(const Node& node) { put(size(), node.peer(), node.state(), node.is_ineligible()); }

 private:
  friend class TableNodePool;
  std::vector<std::shared_ptr<const Node>> nodes_;
};

class TableNodePool {
 public:
  void share(TableNodes& list) {
    if (pool_.size() >= kEntriesMax) pool_.clear();
    for (auto& node : list.nodes_) node = pool_.try_emplace(node->SerializeAsString(), node).first->second;
    list.nodes_.shrink_to_fit();
  }

 private:
  /// Each address and state that a node has had is an entry.
  static constexpr std::size_t kEntriesMax = 16'384;
  std::unordered_map<std::string, std::shared_ptr<const TableNodes::Node>> pool_;
};

}  // namespace chordfs
