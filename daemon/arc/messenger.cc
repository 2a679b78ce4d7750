#include "daemon/arc/messenger.h"

#include "daemon/arc/arc.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
/// Well below the cap of a frame's header.
constexpr std::size_t kFrameBytesMax = 2U << 20;
constexpr std::size_t kNodesMax = 4096;
}  // namespace

void Messenger::add(Raft::Outgoing message) {
  const auto node = message.to.node;
  auto& waiting = waiting_[node];
  waiting.at = address_of(message.to);
  const auto bytes = message.message.ByteSizeLong();
  if (waiting.bytes + bytes > kFrameBytesMax && waiting.bytes > 0) send(node, waiting);
  *waiting.frame.add_messages() = std::move(message.message);
  waiting.bytes += bytes;
}

void Messenger::send(const Uuid& to, Waiting& waiting) {
  *waiting.frame.mutable_from() = self_;
  waiting.frame.set_to(to.bytes());
  waiting.frame.set_leaving(leaving_);
  waiting.frame.set_keeps_voters(keeps_voters_);
  waiting.frame.set_is_slow(is_slow_);
  waiting.frame.set_full(room_ == Room::none);
  waiting.frame.set_no_growth(room_ > Room::growth);
  waiting.frame.set_sync_milliseconds(wire::milliseconds_of(sync_time_));
  if (sequences_.size() >= kNodesMax && !sequences_.contains(to)) sequences_.clear();
  waiting.frame.set_sequence(sequences_.try_emplace(to, first_sequence_).first->second++);
  Request request;
  *request.header.mutable_raft() = std::exchange(waiting.frame, {});
  waiting.bytes = 0;
  if (waiting.at.port != 0) post_(waiting.at, std::move(request));
}

void Messenger::flush() {
  for (auto& [node, waiting] : std::exchange(waiting_, {})) send(node, waiting);
}

void Messenger::greet_all() {
  for (const auto& [node, known] : nodes_) waiting_[node].at = known.at;
  flush();
}

void Messenger::greet(const Uuid& node) {
  auto& waiting = waiting_[node];
  if (const auto known = nodes_.find(node); known != nodes_.end()) waiting.at = known->second.at;
}

void Messenger::tell_woken(const Uuid& node, ArcNumber arc) {
  greet(node);
  waiting_[node].frame.add_woken(arc);
}

bool Messenger::heard(const Uuid& node, const wire::RaftFrame& frame, Time now) {
  if (nodes_.size() >= kNodesMax && !nodes_.contains(node)) nodes_.clear();
  met(node, endpoint_of(frame.from()), now);
  auto& known = nodes_[node];
  known.leaving = frame.leaving();
  known.keeps_voters = frame.keeps_voters();
  known.room = frame.full() ? Room::none : frame.no_growth() ? Room::upkeep : Room::growth;
  known.sync_time = wire::from_milliseconds(frame.sync_milliseconds());
  known.is_slow = frame.is_slow();
  if (now - known.heard >= RaftOptions().election * kRaftTick) known.steady_since = now;
  known.heard = now;
  return std::exchange(known.sequence, frame.sequence()) + 1 == frame.sequence() || frame.sequence() == 0;
}

void Messenger::met(const Uuid& node, const Endpoint& at, Time now) {
  if (nodes_.size() >= kNodesMax && !nodes_.contains(node)) return;
  auto& known = nodes_[node];
  if (known.at.port == 0) known.first_met = now;
  known.moved = known.moved || (known.at.port != 0 && known.at != at);
  known.at = at;
}

bool Messenger::has_moved(const Uuid& node) const {
  auto known = nodes_.find(node);
  return known != nodes_.end() && known->second.moved;
}

wire::Peer Messenger::now(wire::Peer peer) const {
  Uuid node;
  if (!Uuid::parse(peer.node(), node)) return peer;
  if (auto known = nodes_.find(node); known != nodes_.end())
    return peer_of({.node = node, .at = {}, .generation = {}}, known->second.at);
  return peer;
}

Endpoint Messenger::address_of(const Replica& replica) const {
  auto known = nodes_.find(replica.node);
  return known == nodes_.end() ? replica.at : known->second.at;
}

bool Messenger::is_leaving(const Uuid& node) const {
  if (node.bytes() == self_.node()) return leaving_;
  auto known = nodes_.find(node);
  return known != nodes_.end() && known->second.leaving;
}

bool Messenger::is_forced_to_leave(const Uuid& node) const {
  return is_leaving(node) && !(node.bytes() == self_.node() ? keeps_voters_ : nodes_.at(node).keeps_voters);
}

Room Messenger::room_of(const Uuid& node) const {
  auto known = nodes_.find(node);
  return known == nodes_.end() ? Room::growth : known->second.room;
}

Duration Messenger::sync_time_of(const Uuid& node) const {
  if (node.bytes() == self_.node()) return sync_time_;
  const auto known = nodes_.find(node);
  return known == nodes_.end() ? Duration() : known->second.sync_time;
}

bool Messenger::is_slow(const Uuid& node) const {
  if (node.bytes() == self_.node()) return is_slow_;
  const auto known = nodes_.find(node);
  return known != nodes_.end() && known->second.is_slow;
}

Duration Messenger::steady_for(const Uuid& node) const {
  const auto known = nodes_.find(node);
  return known == nodes_.end() ? Duration() : known->second.heard - known->second.steady_since;
}

Time Messenger::silent_since(const Uuid& node, Time started) const {
  const auto known = nodes_.find(node);
  return known == nodes_.end() ? started : std::max({started, known->second.first_met, known->second.heard});
}

Time Messenger::last_heard(const Uuid& node) const {
  auto known = nodes_.find(node);
  return known == nodes_.end() ? Time{} : known->second.heard;
}

}  // namespace chordfs
