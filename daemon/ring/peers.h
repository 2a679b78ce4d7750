#pragma once
// Nodes once met, remembered so that a restarted node finds its ring again and separated rings find each other; and
// nodes that just failed to answer, so that not each of our positions waits for the same timeout. Pure: `now` comes in.

#include <boost/multi_index/member.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index/sequenced_index.hpp>
#include <boost/multi_index_container.hpp>
#include <map>
#include <vector>

#include "proto/client/lookup.h"

namespace chordfs {

/// Limits: kPeersMax entries. When full, a peer met in person replaces the one not heard of for longest.
class Peers {
 public:
  static constexpr std::size_t kPeersMax = 256;
  struct Peer {
    Uuid node;
    Endpoint at;
    bool certain = false;  ///< It said so itself, and has answered there since.
  };

  explicit Peers(const Uuid& self) : self_(self) {}

  /// It spoke to us: its address is certain, and it is alive.
  void met(const Uuid& node, const Endpoint& at);
  /// Someone else named it: what it said itself is better, as long as it answers there.
  void heard_of(const Uuid& node, const Endpoint& at);
  void forget(const Uuid& node);
  /// Latest heard of first.
  std::vector<Peer> list() const { return {peers_.begin(), peers_.end()}; }
  /// The first of those, at most so many, who are not suspected. Every lookup asks for them.
  std::vector<Peer> latest(std::size_t most, Time now) const;

  /// It does not answer there. Elsewhere it may: nodes move.
  void unanswered(const Uuid& node, const Endpoint& at);
  /// The same, and until then it is not waited for again.
  void suspect(const Uuid& node, const Endpoint& at, Time until);
  bool suspected(const Uuid& node, const Endpoint& at, Time now) const {
    auto found = suspects_.find(node);
    return found != suspects_.end() && found->second.until > now && found->second.at == at;
  }
  void clear_old_suspicions(Time now);
  /// Counts addresses that were new. Not those of nodes that replace others in a full list: there are always more.
  std::uint64_t changes() const { return changes_; }

 private:
  using Nodes = boost::multi_index::ordered_unique<boost::multi_index::member<Peer, Uuid, &Peer::node>>;
  Uuid self_;
  std::uint64_t changes_ = 1;
  /// Latest heard of first, and by node.
  boost::multi_index_container<Peer, boost::multi_index::indexed_by<boost::multi_index::sequenced<>, Nodes>> peers_;
  struct Suspicion {
    Endpoint at;
    Time until;
  };
  std::map<Uuid, Suspicion> suspects_;
};

}  // namespace chordfs
