#include "daemon/ring/peers.h"

namespace chordfs {

void Peers::met(const Uuid& node, const Endpoint& at) {
  if (node == self_) return;
  suspects_.erase(node);
  if (auto known = peers_.get<1>().find(node); known != peers_.get<1>().end()) {
    peers_.get<1>().modify(known, [&](Peer& peer) {
      changes_ += peer.at == at ? 0 : 1;
      peer.at = at;
      peer.certain = true;
    });
    peers_.relocate(peers_.begin(), peers_.project<0>(known));
    return;
  }
  if (peers_.size() >= kPeersMax)
    peers_.pop_back();
  else
    ++changes_;
  peers_.push_front({node, at, true});
}

void Peers::heard_of(const Uuid& node, const Endpoint& at) {
  if (node == self_) return;
  if (auto known = peers_.get<1>().find(node); known == peers_.get<1>().end()) {
    if (peers_.size() >= kPeersMax) return;
    ++changes_;
    peers_.push_front({node, at});
  } else if (!known->certain && known->at != at) {
    ++changes_;
    peers_.get<1>().modify(known, [&](Peer& peer) { peer.at = at; });
  }
}

void Peers::suspect(const Uuid& node, const Endpoint& at, Time until) {
  suspects_[node] = {at, until};
  unanswered(node, at);
}

void Peers::unanswered(const Uuid& node, const Endpoint& at) {
  if (auto known = peers_.get<1>().find(node); known != peers_.get<1>().end() && known->at == at)
    peers_.get<1>().modify(known, [](Peer& peer) { peer.certain = false; });
}

void Peers::forget(const Uuid& node) {
  peers_.get<1>().erase(node);
}

std::vector<Peers::Peer> Peers::latest(std::size_t most, Time now) const {
  std::vector<Peer> list;
  for (auto peer = peers_.begin(); peer != peers_.end() && list.size() < most; ++peer)
    if (!suspected(peer->node, peer->at, now)) list.push_back(*peer);
  return list;
}

void Peers::clear_old_suspicions(Time now) {
  std::erase_if(suspects_, [now](const auto& suspect) { return suspect.second.until <= now; });
}

}  // namespace chordfs
