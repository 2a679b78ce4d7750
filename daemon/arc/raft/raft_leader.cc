// Raft: what a leader does: spreads its log, commits, confirms that it leads, changes views, hands over.
#include <algorithm>

#include "daemon/arc/raft/raft.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr std::size_t kInFlightMax = 4U << 20;
/// If heartbeats overtake entries, the follower rejects them, and the leader rewinds and resends in a loop. After half
/// this many rewinds the leader stops pipelining, and from this many on it pauses. Each tick takes one rewind off.
constexpr int kRewindsMax = 8, kRewindPauseTicksMax = 30;
/// Large entries count as several rewinds, so that their copies cannot fill a slow link.
constexpr std::size_t kBytesPerRewind = 4096;
/// The longest pause between two offers of leadership, in election timeouts.
constexpr int kOfferPauseMax = 5;
/// A damaged leader waits so long for a sound voter that is silent, and then serves what it can.
constexpr int kSuccessorSilenceTicks = 100;

/// The first rewind causes no pause, because the entries were probably lost.
int with_rewind(int rewinds, std::size_t bytes) {
  return std::min(rewinds + 1 + static_cast<int>(bytes / kBytesPerRewind),
                  rewinds == 0 ? kRewindsMax - 1 : kRewindsMax + kRewindPauseTicksMax);
}
}  // namespace

Raft::Progress& Raft::progress_of(const Replica& member) {
  auto [found, fresh] = progress_.try_emplace(key(member));
  if (fresh) found->second.next = log_.last() + 1;
  return found->second;
}

const Raft::Progress* Raft::progress(const Replica& member) const {
  auto found = progress_.find(key(member));
  return found == progress_.end() ? nullptr : &found->second;
}

bool Raft::live(const Replica& member) const {
  if (member == self_) return true;
  const auto* known = progress(member);
  return known != nullptr && known->silent < kLiveTicks;
}

std::uint64_t Raft::needed_after() const {
  auto least = log_.last();
  for (const auto& [member, progress] : progress_)
    if (!progress.snapshot) least = std::min(least, progress.match);
  return least;
}

bool Raft::heard_majority() const {
  return leads() && majority(view(), [this](const Replica& voter) {
           if (voter == self_) return true;
           const auto* known = progress(voter);
           return known != nullptr && known->silent <= 2 * options_.heartbeat + 1;
         });
}

/// The leader speaks to a member only once the entry that added it is committed: until then the entry may come to
/// nothing (M9). After a restart commit_ may be too low. But if a later view stands in the log, the entry was
/// committed: no view is appended before.
bool Raft::may_contact(const Replica& member) const {
  const auto added = member.generation.index;
  return member.node != self_.node && (added <= commit_ || added < log_.view_index() || planted(Defect::early_contact));
}

void Raft::tick_leader(bool counts_silence) {
  for (auto& [member, progress] : progress_) {
    if (counts_silence) ++progress.silent;
    progress.rewinds = std::max(progress.rewinds - 1, 0);
  }
  if (options_.relaxed && !transfer_) {
    // The last change is not synced yet. An empty entry that must be synced follows it, and takes it along.
    if (log_.last() > log_.base() && may_be_late(log_.at(log_.last()).kind)) propose_sync();
  }
  if (transfer_rest_ > 0) --transfer_rest_;
  if (lease_pause_ > 0) --lease_pause_;
  if (transfer_ && ++transfer_ticks_ > options_.election) {
    // The member has not taken over in time. Clients wait during each such attempt, so the pauses between them grow.
    REACHED("leadership transfer times out");
    transfer_.reset();
    transfer_rest_ = transfer_pause_;
    transfer_pause_ = std::min(2 * transfer_pause_, kOfferPauseMax * options_.election);
  }
  if (++since_check_ >= options_.election) {
    since_check_ = 0;
    // Check-quorum: a leader that no majority answers steps down.
    auto heard = [&](const Replica& voter) {
      if (voter == self_) return true;
      const auto* known = progress(voter);
      return known != nullptr && known->silent <= options_.election;
    };
    if (!majority(view(), heard)) return become_follower(hard_.term, std::nullopt);
  }
  if (++since_heartbeat_ >= options_.heartbeat) {
    since_heartbeat_ = 0;
    if (rounds_wanted_ > rounds_started_) ++rounds_started_;
    broadcast(true);
  }
}

bool Raft::lease() {
  if (!ready() || transfer_ || lease_pause_ > 0) return false;
  leasing_ = true;
  since_leases_ = 0;
  return true;
}

std::uint64_t Raft::request_round() {
  rounds_wanted_ = rounds_started_ + 1;
  return rounds_wanted_;
}

std::uint64_t Raft::confirmed_round() const {
  if (!leads()) return 0;
  return reached_by_majority(view(), [&](const Replica& voter) {
    if (voter == self_) return rounds_wanted_;
    const auto* known = progress(voter);
    return known == nullptr ? 0 : known->round;
  });
}

void Raft::broadcast(bool heartbeat) {
  bool round = false;
  // One round at a time: reads that come during it share the next one.
  if (rounds_wanted_ > rounds_started_ && confirmed_round() >= rounds_started_) {
    ++rounds_started_;
    round = true;
  }
  // Not everybody(): that copies all members, and this runs at every flush.
  auto speak = [&](const Replica& member) {
    if (may_contact(member)) send_append(member, progress_of(member), heartbeat || round);
  };
  std::ranges::for_each(view().voters, speak);
  for (const auto& old : view().old_voters)
    if (std::ranges::count(view().voters, old) == 0) speak(old);
  std::ranges::for_each(view().learners, speak);
}

void Raft::send_append(const Replica& to, Progress& progress, bool heartbeat) {
  wire::RaftMessage message;
  message.set_kind(wire::RaftMessage::APPEND);
  message.set_commit(commit_);
  message.set_round(rounds_started_);
  message.set_leasing(leasing_);
  message.set_matched(progress.match);
  const auto previous = progress.next - 1;
  const auto previous_term = log_.term_at(previous);
  if (!previous_term) {
    progress.snapshot = true;
    if (!heartbeat) return;
    REACHED("leader offers a snapshot");
    const auto index = log_.base();
    message.set_kind(wire::RaftMessage::SNAPSHOT);
    message.set_log_index(index);
    message.set_log_term(log_.base_term());
    return send(to, std::move(message));
  }
  progress.snapshot = false;
  message.set_log_index(previous);
  message.set_log_term(*previous_term);
  const bool is_held_back =
      progress.rewinds >= kRewindsMax || (progress.rewinds >= kRewindsMax / 2 && !progress.sent.empty());
  REACHED_IF(is_held_back, "leader backs off from a member that refuses entries");
  const bool paused =
      progress.probing ? progress.waiting && !heartbeat : progress.in_flight >= kInFlightMax || is_held_back;
  std::size_t bytes = 0;
  // A learner gets committed entries only. Otherwise it could be the only live member with some entry. Once a joint
  // view asks for its vote, it would refuse all others, and nobody could be elected (M12).
  const auto upto = view().votes(to) ? log_.last() : commit_;
  // While the leader looks for the point up to which the logs agree, empty messages are enough.
  if (!paused && !progress.probing)
    while (progress.next <= upto && bytes < kAppendBytesMax &&
           static_cast<std::size_t>(message.entries_size()) < kAppendEntriesMax) {
      const auto* entry = entry_to_send(progress.next);
      if (entry == nullptr || (bytes > 0 && entry->payload.size() > kAppendBytesMax)) break;
      ++progress.next;
      auto& sent = *message.add_entries();
      sent.set_term(entry->term);
      sent.set_kind(static_cast<std::uint32_t>(entry->kind));
      sent.set_payload(entry->payload);
      bytes += entry->payload.size();
    }
  // Of two members the nearer one goes first, because the quorum may need it.
  if (!paused && !progress.probing && progress.next <= log_.evicted())
    wanted_entries_ = std::max(wanted_entries_, progress.next);
  REACHED_IF(static_cast<std::size_t>(message.entries_size()) >= kAppendEntriesMax, "append message is full");
  if (message.entries_size() == 0 && !heartbeat && (paused || !progress.probing)) return;
  if (message.entries_size() > 0) {
    progress.in_flight += bytes;
    progress.sent.emplace_back(progress.next - 1, bytes);
  }
  if (progress.probing) progress.waiting = true;
  send(to, std::move(message));
}

const LogEntry* Raft::entry_to_send(std::uint64_t index) const {
  if (index > log_.evicted()) return &log_.at(index);
  const auto& [first, entries] = supplied_;
  if (index < first || index - first >= entries.size()) return nullptr;
  return log_.matches(index, entries[index - first].term) ? &entries[index - first] : nullptr;
}

void Raft::on_append_reply(const Replica& from, const wire::RaftMessage& message) {
  if (!leads() || !view().has(from)) return;
  auto& progress = progress_of(from);
  progress.silent = 0;
  progress.damaged = message.damaged();
  progress.round = std::max(progress.round, std::min(message.round(), rounds_started_));
  if (message.log_index() > log_.last()) return;
  if (message.reject()) {
    // Outdated: the refusal is not for the last message, or the member has acknowledged that point since.
    const auto refused = message.log_term();
    if (refused <= progress.match || (progress.probing && refused != progress.next - 1)) return;
    REACHED("leader probes an earlier entry");
    progress.next = std::max(progress.match + 1, std::min(message.log_index() + 1, refused));
    if (!std::exchange(progress.probing, true)) progress.rewinds = with_rewind(progress.rewinds, progress.in_flight);
    // Only now may the next message go: if each answer led to one, duplicates would breed (M3).
    progress.waiting = false;
    progress.in_flight = 0;
    progress.sent.clear();
    return;
  }
  const auto index = message.log_index();
  if (index > progress.match) {
    progress.match = index;
    progress.rewinds = std::min(progress.rewinds, kRewindsMax - 1);
  }
  if (progress.match == log_.last()) progress.rewinds = 0;
  while (!progress.sent.empty() && progress.sent.front().first <= progress.match) {
    progress.in_flight -= progress.sent.front().second;
    progress.sent.pop_front();
  }
  if (progress.match + 1 > progress.next) progress.next = progress.match + 1;
  // The member has accepted a message, so the point is found up to which the logs agree.
  if (progress.probing && progress.next >= log_.base() + 1) progress.probing = progress.waiting = false;
  advance_commit();
  if (transfer_ && *transfer_ == from.node) transfer(from.node);
}

void Raft::advance_commit() {
  const auto reached = reached_by_majority(view(), [&](const Replica& voter) -> std::uint64_t {
    if (voter == self_) return durable_;
    const auto* known = progress(voter);
    return known == nullptr ? 0 : known->match;
  });
  if (reached <= commit_) return;
  // Only an entry of the leader's own term is committed by counting its copies. Those before it are committed with it
  // (Raft, figure 8).
  if (log_.term_at(reached) != hard_.term && !planted(Defect::old_term_counted)) return;
  commit_up_to(reached);
  since_heartbeat_ = options_.heartbeat;  // Followers learn of it with the next tick at the latest.
  step_down_if_removed();
}

bool Raft::propose_view(ArcView next) {
  if (!ready() || transfer_ || fault_) return false;
  const bool takes_back = view().joint() && next.voters == view().old_voters && !next.joint();
  if (!view_committed() && !takes_back && !planted(Defect::append_before_joint_commits)) return false;
  const Generation fresh{hard_.term, log_.last() + 1};
  next.epoch = view().epoch;
  for (auto* set : {&next.voters, &next.old_voters, &next.learners})
    for (auto& member : *set)
      if (member.generation == Generation())
        member.generation = planted(Defect::generation_reused) ? Generation{1, 2} : fresh;
  std::string payload;
  const auto encoded = to_wire(next);
  if (!view_from(encoded)) return false;
  encoded.SerializeToString(&payload);
  append({.term = hard_.term, .kind = EntryKind::view, .payload = std::move(payload)});
  std::erase_if(progress_, [&](const auto& member) {
    return !view().has({.node = member.first.first, .at = {}, .generation = member.first.second});
  });
  return true;
}

bool Raft::transfer(const Uuid& to) {
  const auto* member = find_replica(view().voters, to);
  if (!leads() || member == nullptr || to == self_.node) return false;
  const auto* known = progress(*member);
  if (known == nullptr || !live(*member)) return false;
  if (!transfer_) {
    // Clients wait from here on until the member leads. So it must have nearly the whole log: then that takes about two
    // round trips.
    if (transfer_rest_ > 0 || known->match + 1 < commit_ || known->probing) return false;
    // All leases must have run out, too: the next leader would have to wait for that before it changes anything.
    lease_pause_ = kLeasesForgotten;
    if (since_leases_ < kLeasesForgotten) return false;
    transfer_ = to;
    transfer_ticks_ = 0;
  }
  if (*transfer_ != to || known->match != log_.last()) return false;
  send_timeout_now(*member);
  return true;
}

void Raft::send_timeout_now(const Replica& to) {
  wire::RaftMessage now;
  now.set_kind(wire::RaftMessage::TIMEOUT_NOW);
  send(to, std::move(now));
}

bool Raft::may_succeed(const Replica& voter) const {
  const auto* known = progress(voter);
  return known != nullptr && !known->damaged && !known->snapshot && known->silent < kSuccessorSilenceTicks;
}

bool Raft::is_abdicating() const {
  return damaged_ && leads() &&
         std::ranges::any_of(view().voters, [this](const Replica& one) { return may_succeed(one); });
}

/// Unlike transfer(), this does not wait for leases to run out: the next leader does.
void Raft::step_down_if_damaged() {
  if (!is_abdicating()) return;
  for (const auto& voter : view().voters) {
    if (!may_succeed(voter) || !live(voter) || progress(voter)->match != log_.last()) continue;
    REACHED("damaged leader steps down");
    send_timeout_now(voter);
    return become_follower(hard_.term, std::nullopt);
  }
}

void Raft::tell_gone(const Replica& to) {
  wire::RaftMessage gone;
  gone.set_kind(wire::RaftMessage::GONE);
  send(to, std::move(gone));
}

/// A leader that the committed view leaves out steps down, and tells the voter with the longest log to take over.
void Raft::step_down_if_removed() {
  if (!view_committed() || view().votes(self_)) return;
  REACHED("removed leader steps down");
  const Replica* best = nullptr;
  for (const auto& voter : view().voters) {
    const auto* known = progress(voter);
    if (known != nullptr && (best == nullptr || known->match > progress(*best)->match)) best = &voter;
  }
  broadcast(true);
  if (best != nullptr) send_timeout_now(*best);
  become_follower(hard_.term, std::nullopt);
}

}  // namespace chordfs
