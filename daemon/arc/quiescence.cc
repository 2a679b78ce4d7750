#include "daemon/arc/quiescence.h"

#include <algorithm>
#include <ranges>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// Nodes greet one another as often as leaders send heartbeats, and wake after two missed ones.
constexpr int kGreetingTicks = RaftOptions().heartbeat, kSilentTicksMax = 2 * kGreetingTicks + 1;
constexpr int kTicksPerCleanup = 600;
}  // namespace

bool Quiescence::tick(bool counts_silence) {
  if (++ticks_ == kTicksPerCleanup) {
    ticks_ = 0;
    const auto before = std::exchange(silent_ticks_, {});
    for (const auto& [number, arc] : arcs_)
      for (const auto& node : arc->idle_peers | std::views::keys) silent_ticks_.try_emplace(node, before.at(node));
  }
  std::vector<Uuid> silent;
  for (auto& [node, ticks] : silent_ticks_)
    if (counts_silence && ++ticks >= kSilentTicksMax) silent.push_back(node);
  for (const auto& node : silent) {
    REACHED("silent node wakes quiesced arcs");
    wake_shared(node, kSilentTicksMax - 1);
  }
  if (ticks_ % kGreetingTicks != 0) return false;
  for (const auto& node : silent_ticks_ | std::views::keys) messenger_.greet(node);
  return !silent_ticks_.empty();
}

void Quiescence::heard(const Uuid& node, const wire::RaftFrame& frame, bool is_in_sequence) {
  const auto known = silent_ticks_.find(node);
  if (known == silent_ticks_.end()) return;
  known->second = 0;
  REACHED_IF(!is_in_sequence, "lost frame wakes quiesced arcs");
  if (!is_in_sequence) return wake_shared(node, 0);
  for (const auto number : frame.woken()) {
    const auto found = arcs_.find(number);
    if (found == arcs_.end() || found->second->idle_peers.erase(node) == 0) continue;
    found->second->is_quiesced = false;
  }
}

void Quiescence::heard(Arc& arc, const Uuid& node, const wire::RaftMessage& message) {
  arc.is_quiesced = false;
  if (arc.leads()) {
    if (const auto peer = arc.idle_peers.find(node); peer != arc.idle_peers.end()) peer->second = message.idle();
  } else if (message.kind() == wire::RaftMessage::APPEND && message.idle()) {
    if (!arc.idle_peers.contains(node)) wake(arc);
    arc.idle_peers[node] = true;
    silent_ticks_.try_emplace(node, 0);
  } else {
    wake(arc);
  }
}

void Quiescence::update(Arc& arc, std::vector<Raft::Outgoing>& messages) {
  const auto& raft = *arc.raft;
  if (!raft.is_idle() || arc.applied != raft.commit() || arc.fetching || raft.leads() != arc.serves()) return wake(arc);
  if (!raft.leads() && !arc.idle_peers.contains(raft.leader()->node)) return wake(arc);
  for (auto& [to, message] : messages) {
    if (message.kind() != (raft.leads() ? wire::RaftMessage::APPEND : wire::RaftMessage::APPEND_REPLY)) continue;
    message.set_idle(true);
    arc.idle_peers.try_emplace(to.node, false);
    silent_ticks_.try_emplace(to.node, 0);
  }
  const auto has_agreed = [&](const Replica& member) {
    const auto peer = arc.idle_peers.find(member.node);
    return member == raft.self() || (peer != arc.idle_peers.end() && peer->second);
  };
  arc.is_quiesced = !raft.leads() || (std::ranges::all_of(raft.view().voters, has_agreed) &&
                                      std::ranges::all_of(raft.view().learners, has_agreed));
  REACHED_IF(arc.is_quiesced && raft.leads() && !arc.idle_peers.empty(), "idle arc quiesces");
}

void Quiescence::wake(Arc& arc) {
  arc.is_quiesced = false;
  for (const auto& node : arc.idle_peers | std::views::keys) messenger_.tell_woken(node, arc.number);
  arc.idle_peers.clear();
}

/// The replicas get the ticks that they have missed, so that a failover takes no longer for their quiescence.
void Quiescence::wake_shared(const Uuid& node, int missed_ticks) {
  for (const auto& [number, arc] : arcs_) {
    if (!arc->idle_peers.contains(node)) continue;
    for (int i = 0; i < missed_ticks && arc->is_quiesced && arc->raft && !arc->replacing; ++i) arc->raft->tick();
    wake(*arc);
    touch_(arc);
  }
  silent_ticks_.erase(node);
}

}  // namespace chordfs
