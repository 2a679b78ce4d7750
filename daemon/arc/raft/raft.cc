#include "daemon/arc/raft/raft.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "proto/base/check.h"
#include "proto/state/defects.h"

namespace chordfs {

std::string_view name_of(Raft::Role role) {
  switch (role) {
    case Raft::Role::follower:
      return "follower";
    case Raft::Role::pre_candidate:
      return "pre-candidate";
    case Raft::Role::candidate:
      return "candidate";
    case Raft::Role::leader:
      return "leader";
  }
  return "?";
}

Raft::Raft(Start start, std::function<std::uint64_t(std::uint64_t)> random, RaftOptions options)
    : arc_(start.arc),
      self_(std::move(start.self)),
      random_(std::move(random)),
      options_(options),
      hard_(start.hard),
      log_(std::move(start.log)),
      commit_(std::max(start.applied, log_.base())),
      durable_(log_.last()),
      passive_(start.passive),
      written_(log_.last()) {
  stable_ = std::min(start.stable.value_or(log_.base()), log_.base());
  for (auto index = log_.base() + 1; index <= commit_; ++index)
    if (!may_be_late(log_.at(index).kind)) stable_ = index;
  agreed_ = this->stable();
  reset_timer();
}

bool Raft::Write::may_be_late() const {
  return !hard && !new_base && !truncate &&
         std::ranges::all_of(entries, [](const LogEntry& entry) { return chordfs::may_be_late(entry.kind); });
}

void Raft::tick(bool counts_silence) {
  if (gone_ || fault_ || diverged_) return;
  since_leases_ = std::min(since_leases_ + 1, kLeasesForgotten);
  // Messages go on saying `leasing` for a while after the last lease was asked for. That lease rests on a round that
  // may still be on its way, and a majority must hear the word in it.
  if (since_leases_ >= kLeaseTicks) leasing_ = false;
  if (leads())
    tick_leader(counts_silence);
  else if (counts_silence || mourned_ || (role_ == Role::follower && !leader_))
    tick_follower();
}

void Raft::step(const Uuid& from_node, const wire::RaftMessage& message) {
  if (gone_ || fault_ || diverged_) return;
  const Generation to{message.to_term(), message.to_index()};
  if (to != self_.generation) return;
  Replica from{.node = from_node, .generation = {message.from_term(), message.from_index()}};
  // The view has the sender's address. If the sender is not in it, Messenger knows where the frame came from.
  if (const auto* member = view().find(from_node)) from.at = member->at;
  const auto kind = message.kind();

  // The sender was removed from the arc, and is told so. But if it was made after our last stable entry, it may belong
  // to a newer view that we have not seen.
  if (ready() && !view().has(from) && !committed_view().has(from) && from.generation.index <= stable())
    return tell_gone(from);
  if (kind == wire::RaftMessage::GONE) {
    gone_ = true;
    role_ = Role::follower;
    leader_.reset();
    return;
  }
  if (kind == wire::RaftMessage::KNOCK) return;

  if (message.term() > hard_.term) {
    const bool promise =
        kind == wire::RaftMessage::PRE_VOTE || (kind == wire::RaftMessage::PRE_VOTE_REPLY && !message.reject());
    // A voter that hears its leader does not let itself be disturbed (Ongaro 4.2.3).
    if (kind == wire::RaftMessage::VOTE && !message.transfer() && (leads() || heard_leader())) return;
    if (kind == wire::RaftMessage::PRE_VOTE_REPLY && !promise && planted(Defect::pre_vote_does_not_teach)) return;
    if (!promise) become_follower(message.term(), std::nullopt);
  } else if (message.term() < hard_.term) {
    // A member that leads or campaigns in an old term learns the newer one from this reply.
    wire::RaftMessage reply;
    if (kind == wire::RaftMessage::APPEND || kind == wire::RaftMessage::SNAPSHOT)
      reply.set_kind(wire::RaftMessage::APPEND_REPLY);
    else if (kind == wire::RaftMessage::PRE_VOTE)
      reply.set_kind(wire::RaftMessage::PRE_VOTE_REPLY);
    else if (kind == wire::RaftMessage::VOTE)
      reply.set_kind(wire::RaftMessage::VOTE_REPLY);
    else
      return;
    reply.set_reject(true);
    return send(from, std::move(reply));
  }

  switch (kind) {
    case wire::RaftMessage::PRE_VOTE:
      return on_pre_vote(from, message);
    case wire::RaftMessage::VOTE:
      return on_vote(from, message);
    case wire::RaftMessage::PRE_VOTE_REPLY:
      return on_vote_reply(from, message, true);
    case wire::RaftMessage::VOTE_REPLY:
      return on_vote_reply(from, message, false);
    case wire::RaftMessage::APPEND:
      return on_append(from, message);
    case wire::RaftMessage::SNAPSHOT:
      return on_snapshot(from, message);
    case wire::RaftMessage::APPEND_REPLY:
      return on_append_reply(from, message);
    case wire::RaftMessage::TIMEOUT_NOW:
      return on_timeout_now(message);
    default:
      return;
  }
}

void Raft::become_follower(std::uint64_t term, std::optional<Replica> leader) {
  if (term > hard_.term) {
    set_hard(term, {});
    agreed_ = stable();
    acknowledged_ = 0;
  }
  if (role_ == Role::leader) {
    progress_.clear();
    leasing_ = false;
    lease_pause_ = 0;
    transfer_.reset();
    leaderless_ = 0;
    agreed_ = stable();
    acknowledged_ = 0;
    reset_timer();
  }
  role_ = Role::follower;
  votes_.clear();
  leader_ = std::move(leader);
}

void Raft::fail(std::string why) {
  fault_ = fmt::format("arc {}: {}", arc_, why);
  become_follower(hard_.term, std::nullopt);
}

void Raft::set_damaged(bool damaged) {
  damaged_ = damaged;
  if (!damaged) wanted_snapshot_.reset();
}

void Raft::check_invariants() const {
  const auto last = log_.last();
  CHECK(log_.base() <= commit_ && commit_ <= last, "arc {}: {} is committed of {} to {}", arc_, commit_, log_.base(),
        last);
  CHECK(durable_ <= last && written_ <= last, "arc {}: {} is durable and {} written of {}", arc_, durable_, written_,
        last);
  CHECK(persisted_ + writing_.size() == writes_, "arc {}: {} of {} writes have ended", arc_, persisted_, writes_);
  if (!leads()) return;
  CHECK(leader_ == self_ && hard_.vote == self_.node && !gone_ && !fault_, "arc {}, term {}", arc_, hard_.term);
  CHECK(log_.last_term() == hard_.term, "arc {}: the log ends in term {}, not {}", arc_, log_.last_term(), hard_.term);
  for (const auto& [member, known] : progress_)
    CHECK(known.match < known.next && known.match <= last && known.round <= rounds_started_,
          "arc {}: a member has {} of {}, and gets {} next", arc_, known.match, last, known.next);
}

void Raft::set_hard(std::uint64_t term, const Uuid& vote) {
  CHECK(term != hard_.term || hard_.vote.empty(), "arc {}: a second vote in term {}", arc_, term);
  if (term > hard_.term) mourned_.reset();
  hard_ = {term, vote, hard_.doubt};
  hard_dirty_ = true;
}

void Raft::reset_timer() {
  silence_ = 0;
  timeout_ = options_.election + options_.rank_step * rank(self_) + static_cast<int>(random_(3));
}

bool Raft::append(LogEntry entry) {
  return log_.append(std::move(entry));
}

/// Holds a message back until our term and vote are on disk: after a crash this replica could contradict it.
void Raft::send(const Replica& to, wire::RaftMessage message) {
  message.set_arc(arc_);
  message.set_doubtful(in_doubt());
  message.set_damaged(damaged_ || passive_);
  if (message.term() == 0) message.set_term(hard_.term);
  message.set_from_term(self_.generation.term);
  message.set_from_index(self_.generation.index);
  message.set_to_term(to.generation.term);
  message.set_to_index(to.generation.index);
  auto after = hard_dirty_ ? writes_ + 1 : hard_write_;
  if (planted(Defect::vote_not_persisted)) after = 0;
  if (after > persisted_)
    held_.emplace_back(after, Outgoing{to, std::move(message)});
  else
    outgoing_.push_back({to, std::move(message)});
}

bool Raft::is_idle() const {
  const auto last = log_.last();
  if (since_leases_ < kLeasesForgotten || stable() != last || durable_ != last || wants_to_write() || !held_.empty() ||
      passive_ || damaged_ || gone_ || fault_ || diverged_ || mourned_ || in_doubt() || view().joint())
    return false;
  if (!leads()) return role_ == Role::follower && heard_leader();
  const auto has_caught_up = [&](const Replica& member) {
    const auto* known = progress(member);
    return member == self_ || (known != nullptr && known->match == last && !known->probing &&
                               known->round >= rounds_wanted_ && known->silent <= 2 * options_.heartbeat);
  };
  return !transfer_ && transfer_rest_ == 0 && lease_pause_ == 0 && std::ranges::all_of(view().voters, has_caught_up) &&
         std::ranges::all_of(view().learners, has_caught_up);
}

bool Raft::wants_to_write() const {
  return hard_dirty_ || base_dirty_ || truncate_ || written_ < log_.last();
}

std::optional<Raft::Write> Raft::take_write() {
  if (!wants_to_write()) return std::nullopt;
  check_invariants();
  Write write{.id = ++writes_, .new_base = std::exchange(base_dirty_, false), .truncate = truncate_};
  truncate_.reset();
  const bool hard = std::exchange(hard_dirty_, false);
  if (hard && !planted(Defect::vote_not_persisted)) write.hard = hard_;
  if (hard) hard_write_ = write.id;
  if (write.new_base) base_write_ = write.id;
  write.first = written_ + 1;
  for (auto index = write.first; index <= log_.last(); ++index) write.entries.push_back(log_.at(index));
  written_ = log_.last();
  writing_.push_back({write.id, epoch_, written_, hard});
  return write;
}

void Raft::persisted(std::uint64_t write) {
  while (!writing_.empty() && writing_.front().id <= write) {
    const auto done = writing_.front();
    writing_.pop_front();
    persisted_ = done.id;
    // If entries were taken back during this write, others may stand at their indices. The write does not make those
    // durable (M11).
    if (done.epoch == epoch_) durable_ = std::max(durable_, done.last);
  }
  while (!held_.empty() && held_.front().first <= persisted_) {
    outgoing_.push_back(std::move(held_.front().second));
    held_.pop_front();
  }
  if (fault_ || gone_ || diverged_) return;
  if (leads()) {
    advance_commit();
  } else if (role_ == Role::candidate) {
    count_votes();
  } else if (leader_ && std::min(agreed_, durable_) > acknowledged_) {
    acknowledge(*leader_, 0);
  }
}

std::vector<Raft::Outgoing> Raft::take_messages() {
  check_invariants();
  step_down_if_damaged();
  if (leads()) broadcast(false);
  supplied_ = {};
  return std::exchange(outgoing_, {});
}

std::optional<std::uint64_t> Raft::propose(std::string operation, EntryKind kind) {
  if (!leads() || transfer_ || fault_) return std::nullopt;
  append({.term = hard_.term, .kind = kind, .payload = std::move(operation)});
  return log_.last();
}

std::optional<std::uint64_t> Raft::propose_sync() {
  return propose({}, EntryKind::nothing);
}

void Raft::commit_up_to(std::uint64_t index) {
  for (auto at = std::max(commit_, log_.base()) + 1; at <= index; ++at)
    if (!may_be_late(log_.at(at).kind)) stable_ = at;
  commit_ = std::max(commit_, index);
  // An entry of the doubt's term or a later one ends the doubt: that term's leader was elected by voters that knew all
  // that this replica had acknowledged and forgotten, and now the replica has it again.
  if (hard_.doubt != 0 && log_.term_at(committed_here()).value_or(0) >= hard_.doubt) {
    hard_.doubt = 0;
    hard_dirty_ = true;
  }
}

std::uint64_t Raft::committed_here() const {
  if (planted(Defect::applied_before_commit) && leads()) return durable_;
  return std::min(commit_, durable_);
}

bool Raft::install(std::uint64_t index, std::uint64_t term, ArcView view, std::uint64_t view_index,
                   std::optional<std::uint64_t> stable, TermEnds term_ends) {
  if (index < log_.base()) return false;
  if (log_.matches(index, term) && !planted(Defect::snapshot_drops_suffix)) {
    // The entries behind the snapshot stay: this replica may have acknowledged them (M2).
    log_.cut(index);
    written_ = std::max(written_, index);
  } else {
    log_ = RaftLog(index, term, std::move(view), view_index, std::move(term_ends));
    truncate_ = 0;
    written_ = index;
    ++epoch_;
    durable_ = 0;
    agreed_ = index;
    commit_ = index;  // In a relaxed ring the replaced log may have had committed entries that the others lost.
  }
  commit_ = std::max(commit_, index);
  stable_ = std::max(stable_, std::min(stable.value_or(index), index));
  agreed_ = std::max(agreed_, index);
  base_dirty_ = true;
  return true;
}

std::optional<Replica> Raft::take_wanted_snapshot() {
  return std::exchange(wanted_snapshot_, std::nullopt);
}

}  // namespace chordfs
