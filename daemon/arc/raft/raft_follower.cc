// Raft: what a replica does with what its leader sends.
#include <fmt/format.h>

#include <algorithm>

#include "daemon/arc/raft/raft.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"

namespace chordfs {

/// `from` has proved to be the leader of this term.
void Raft::follow(const Replica& from) {
  if (!leader_ || !(*leader_ == from)) agreed_ = stable();
  // Messages of a dead leader may be read after the news of its death. They are valid, but no sign of life.
  if (mourned_ && *mourned_ == from) return;
  role_ = Role::follower;
  leader_ = from;
  votes_.clear();
  silence_ = leaderless_ = 0;
  hurries_ = 0;
}

/// A replica that was put back to an older copy of its disk is in doubt, as after a power cut. The higher term makes
/// the leader step down, which would go on counting on the lost entries and never send them again.
bool Raft::detect_rollback(const Replica& from, const wire::RaftMessage& message) {
  if (message.matched() <= log_.last()) return false;
  REACHED("replica finds that it was rolled back");
  rolled_back_ = true;
  become_follower(hard_.term + 1, std::nullopt);
  hard_.doubt = hard_.term;
  reject(from, message);
  return true;
}

/// Some voter has forgotten its vote. Entries with the same term and index may then differ, so this log proves nothing.
bool Raft::detect_second_leader(const Replica& from) {
  if (!leader_ || *leader_ == from) return false;
  fail(fmt::format("the nodes {} and {} both lead in Raft term {}", leader_->node.brief(), from.node.brief(),
                   hard_.term));
  return true;
}

void Raft::on_append(const Replica& from, const wire::RaftMessage& message) {
  if (detect_second_leader(from) || detect_rollback(from, message)) return;
  follow(from);
  if (damaged_ && !message.damaged()) wanted_snapshot_ = from;
  if (message.leasing()) since_leases_ = 0;
  agreed_ = std::max(agreed_, stable());
  if (message.log_index() >= log_.base() && !log_.matches(message.log_index(), message.log_term()))
    return reject(from, message);
  const bool was_synced = durable_ >= log_.last();
  if (!take_entries(message)) return;
  const auto upto = message.log_index() + static_cast<std::uint64_t>(message.entries_size());
  // A message that ends before the log's base proves nothing: the entries there are gone and cannot be compared.
  if (upto >= log_.base()) agreed_ = std::max(agreed_, std::min(upto, log_.last()));
  commit_up_to(std::min(message.commit(), agreed_));
  // The reply after the sync says all that one before it would. A follower that is still syncing older entries replies
  // at once, so that a slow disk does not look like a dead node. A relaxed ring does not wait for syncs.
  const bool replies_after_sync = !options_.relaxed && was_synced && agreed_ > durable_ && acknowledged_ >= durable_ &&
                                  message.round() == heard_round_ && !planted(Defect::ack_before_fsync);
  heard_round_ = message.round();
  if (!replies_after_sync) acknowledge(from, message.round());
}

/// False if the entries are invalid, or contradict what is committed here.
bool Raft::take_entries(const wire::RaftMessage& message) {
  auto index = message.log_index();
  for (const auto& entry : message.entries()) {
    ++index;
    if (index == log_.base() && stable() < index && entry.term() != log_.base_term()) {
      fail(fmt::format(
          "this replica is invalid: it has changes, up to log entry {}, that the other replicas lost in a power cut",
          index));
      return false;
    }
    if (index <= log_.base() || log_.matches(index, entry.term())) continue;
    if (index <= log_.last()) {
      if (index <= commit_ && options_.relaxed && index > stable_) {
        REACHED("append shows a lost entry");
        diverged_ = index;
        role_ = Role::follower;
        return false;
      }
      if (index <= commit_) {
        fail(fmt::format("this replica's log contradicts the leader's at entry {} (Raft term {} here, {} there)", index,
                         *log_.term_at(index), entry.term()));
        return false;
      }
      REACHED("follower truncates its log");
      log_.truncate(index);
      ++epoch_;
      durable_ = std::min(durable_, index - 1);
      written_ = std::min(written_, index - 1);
      agreed_ = std::min(agreed_, index - 1);
      truncate_ = std::min(truncate_.value_or(index), index);
    }
    if (entry.kind() > static_cast<std::uint32_t>(EntryKind::synced) || entry.term() < log_.last_term()) return false;
    if (!append({entry.term(), static_cast<EntryKind>(entry.kind()), entry.payload()})) return false;
  }
  return true;
}

/// Only what is on disk, even if it is known to be committed (M6).
void Raft::acknowledge(const Replica& to, std::uint64_t round) {
  acknowledged_ = planted(Defect::ack_before_fsync) ? agreed_ : std::min(agreed_, durable_);
  wire::RaftMessage reply;
  reply.set_kind(wire::RaftMessage::APPEND_REPLY);
  reply.set_log_index(acknowledged_);
  reply.set_round(round);
  send(to, std::move(reply));
}

void Raft::reject(const Replica& to, const wire::RaftMessage& message) {
  auto hint = std::min(log_.last(), message.log_index() - 1);
  while (hint > log_.base() && log_.term_at(hint).value_or(0) > message.log_term()) --hint;
  wire::RaftMessage reply;
  reply.set_kind(wire::RaftMessage::APPEND_REPLY);
  reply.set_reject(true);
  reply.set_log_index(hint);
  reply.set_log_term(message.log_index());  // Which message it refuses.
  reply.set_round(message.round());
  send(to, std::move(reply));
}

void Raft::on_snapshot(const Replica& from, const wire::RaftMessage& message) {
  if (detect_second_leader(from) || detect_rollback(from, message)) return;
  follow(from);
  if (message.leasing()) since_leases_ = 0;  // A snapshot message confirms rounds, too.
  const auto index = message.log_index();
  // A late message may name an entry before the log's base. This replica has it if it has a later one of the same term.
  const bool has_entry = index <= log_.end_of_term(message.log_term());
  if (!passive_ && (has_entry || index <= std::max(stable(), agreed_))) {
    REACHED("needless snapshot message");
    if (has_entry) {
      agreed_ = std::max(agreed_, index);
      commit_up_to(index);
    }
  } else if (!passive_ && options_.relaxed && log_.base() <= index && index <= commit_) {
    // Only this entry is known to differ. Those before it stay, because the leader may count on them.
    diverged_ = std::max(index, log_.base() + 1);
    return;
  } else {
    // install() keeps the entries after the snapshot if they agree with it.
    wanted_snapshot_ = from;
  }
  acknowledge(from, message.round());
}

}  // namespace chordfs
