// This part of the Journal sends changes to their arcs, and decides what is lost when one is refused.

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "fuse/fs/calls.h"
#include "fuse/fs/core/delegation/journal.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/features.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {
namespace {

constexpr Duration kResendAfter = 100ms;
/// A directory may be split again while a change follows it.
constexpr int kSplitsFollowedMax = 16;

Error lost_in_power_cut(ArcNumber arc) {
  return {Errc::io_error,
          fmt::format("unsynced changes in arc {} were lost in a power failure: write them again", arc)};
}

Error conflict(const Error& refusal) {
  return {Errc::overtaken, "it was changed elsewhere while this mount was cut off: " + refusal.text()};
}

/// Moves the steps of a later change into the batch. Returns false if they do not fit.
bool merge(wire::Part& batch, wire::Part& next) {
  // Only an arc that knows delegations gets quiet parts, and only such a one takes more steps.
  const bool quiet = batch.quiet() || next.quiet();
  const auto steps_max = quiet ? kStepsBehindMax : kStepsPerPartMax;
  if (batch.steps_size() + next.steps_size() > steps_max) return false;
  batch.set_quiet(quiet);
  const auto is_made = [&](std::uint64_t dir) {
    return std::ranges::any_of(batch.steps(), [dir](const auto& step) { return step.own().dir() == dir; });
  };
  for (const auto& owned : next.owned())
    if (std::ranges::count(batch.owned(), owned.ino(), &wire::Owned::ino) == 0 && !is_made(owned.ino()))
      *batch.add_owned() = owned;
  for (auto& step : *next.mutable_steps()) batch.mutable_steps()->Add(std::move(step));
  return true;
}

/// An inode stands for itself with an empty name.
EntryPlace entry_or_inode(const wire::Step& step) {
  return {changed_inode(step), step.has_insert() ? step.insert().name() : step.remove().name()};
}

/// Moves the steps on entries to the arcs that have these now. The inodes' arc stays first, and decides the conflicts.
wire::Transaction across_partitions(wire::Transaction change, Partitions& partitions) {
  const auto home = change.parts(0).arc();
  for (auto& step : std::exchange(*change.mutable_parts(0)->mutable_steps(), {})) {
    const auto arc = directory_of(step) != 0 ? partitions.arc_of(entry_or_inode(step)) : home;
    step_in(change, arc) = std::move(step);
  }
  return change;
}

/// If such a step is lost, another mount's newer value takes its place, and no later change depends on it.
bool sets_attribute(const wire::Step& step) {
  return step.has_set_xattr() || step.has_remove_xattr() || (step.has_set_attr() && !step.set_attr().has_size());
}

/// Collects the entries and inodes that lost changes have touched. A later change of one of them must not happen
/// either: a file that has lost its contents would otherwise be renamed over the good one. If a directory is missing
/// altogether, the arc itself refuses what happens in it.
class Dependencies {
 public:
  void add(const wire::Part& part) {
    for (const auto& step : part.steps())
      if (const auto subject = entry_or_inode(step); subject.dir != 0 && !sets_attribute(step))
        touched_.insert(subject);
  }
  bool include(const wire::Part& part) const {
    return std::ranges::any_of(part.steps(),
                               [this](const auto& step) { return touched_.contains(entry_or_inode(step)); });
  }

 private:
  std::set<EntryPlace> touched_;
};

}  // namespace

Journal::Position Journal::barrier_for(ArcNumber arc) const {
  auto barrier = std::numeric_limits<Position>::max();
  for (const auto& [number, queue] : queues_)
    if (number != arc && !queue.stalled && !queue.changes.empty())
      barrier = std::min(barrier, queue.changes.front().first());
  return barrier;
}

void Journal::dispatch() {
  auto oldest = queues_.end();
  for (auto queue = queues_.begin(); queue != queues_.end(); ++queue) {
    const auto& changes = queue->second.changes;
    if (queue->second.stalled || changes.empty()) continue;
    if (oldest == queues_.end() || changes.front().first() < oldest->second.changes.front().first()) oldest = queue;
  }
  if (oldest == queues_.end() || tasks_.stopping() || std::exchange(oldest->second.sending, true)) return;
  tasks_.spawn(kSenderTask, send(oldest->first));
}

awaitable<void> Journal::let_batch_fill(ArcNumber arc) {
  auto& runtime = client_.runtime();
  const auto is_batch_full = [&] {
    int steps = 0;
    return std::ranges::any_of(queues_.at(arc).changes, [&](const Change& change) {
      steps += change.transaction.parts(0).steps_size();
      return steps >= kStepsBehindMax;
    });
  };
  // A change of another arc ends the batch, so waiting would add nothing to it.
  while (waiting_ == 0 && barrier_for(arc) > end_ && !is_batch_full()) {
    const auto until = std::min(last_batch_at_ + kBatchEvery, queues_.at(arc).changes.back().since + kJournalIdleAfter);
    if (runtime.now() >= until) break;
    co_await awaited_.wait_for(runtime, until - runtime.now());
  }
  last_batch_at_ = runtime.now();
}

awaitable<void> Journal::send(ArcNumber arc) {
  auto& queue = queues_.at(arc);
  auto& runtime = client_.runtime();
  const AtEnd ended([this] { progress_.notify_all(); });
  while (!queue.changes.empty() && queue.changes.front().first() < barrier_for(arc)) {
    const auto begun = runtime.now();
    if (const auto pending = queue.changes.front().pending; pending && !planted(Defect::commit_before_blocks))
      co_await pending->wait();
    co_await let_batch_fill(arc);
    if (waiting_ == 0) hooks_.last_call();
    while (runtime.now() < held_until_) co_await runtime.sleep(held_until_ - runtime.now());
    const auto bytes_with_blocks = queue.bytes;
    if (!queue.begins_with_lost()) batch_first(queue, barrier_for(arc));
    const auto bytes = queue.changes.front().bytes + bytes_with_blocks - queue.bytes;
    const auto sent_at = runtime.now();
    backlog_.note_sending(queue.changes.front().position);
    if (queue.changes.size() == 1) scheduler_.note_batch_sent(arc);
    const auto answer = co_await send_first(queue);
    queue.stalled = false;
    queue.timeouts = 0;
    if (answer) {
      REACHED_IF(queue.changes.front().transaction.parts(0).replay(), "journal is replayed");
      backlog_.measure_commit(runtime.now() - sent_at);
      backlog_.measure_transfer(bytes, runtime.now() - begun);
      queue.bytes -= queue.changes.front().bytes;
      queue.changes.pop_front();
      if (answer->no_room()) hooks_.no_room();
    } else if (answer.code() == Errc::session_closed || answer.code() == Errc::cancelled) {
      lose_all(arc, answer.error());
    } else if (queue.begins_with_lost()) {
      lose_rolled_back(arc);
    } else if (answer.code() == Errc::overtaken && !queue.changes.front().transaction.parts(0).replay()) {
      replay_first(arc);
    } else if (queue.changes.front().members.empty()) {
      lose_first(arc, queue.changes.front().transaction.parts(0).replay() ? conflict(answer.error()) : answer.error());
    } else {
      split_first(queue);
    }
    backlog_.remove(arc, sent(arc));
    check_invariants(arc);
    progress_.notify_all();
  }
  queue.sending = false;
  if (queue.changes.empty()) queues_.erase(arc);
  dispatch();
}

bool Journal::settle_blocks(Queue& queue, Change& change) {
  if (!change.pending) return true;
  const bool hurries = planted(Defect::commit_before_blocks);
  if (!change.pending->has_ended() && !hurries) return false;
  const auto pending = std::move(change.pending);
  if (pending->are_stored() || hurries) {
    change.bytes -= pending->bytes();
    queue.bytes -= pending->bytes();
    return true;
  }
  change.transaction = pending->without_blocks(std::move(change.transaction));
  hooks_.blocks_failed(change.transaction.parts(0).steps(0).commit().ino());
  return true;
}

void Journal::batch_first(Queue& queue, Position barrier) {
  auto& changes = queue.changes;
  auto& first = changes.front();
  settle_blocks(queue, first);
  // A request that may have been applied is sent again exactly as it was.
  if (first.seq != 0 || first.position <= queue.singly_until || !first.members.empty()) return;
  auto& batch = *first.transaction.mutable_parts(0);
  std::vector<Member> members{{batch.steps_size(), batch.owned(), first.position, first.bytes, first.is_awaited}};
  auto next = changes.begin() + 1;
  for (; next != changes.end() && next->position < barrier; ++next) {
    if (!settle_blocks(queue, *next) || first.bytes + next->bytes > kBatchBytesMax) break;
    auto& part = *next->transaction.mutable_parts(0);
    if (!merge(batch, part)) break;
    members.push_back(
        {part.steps_size(), std::move(*part.mutable_owned()), next->position, next->bytes, next->is_awaited});
    first.bytes += next->bytes;
    first.position = next->position;
    first.is_awaited |= next->is_awaited;
  }
  if (members.size() == 1) return;
  first.members = std::move(members);
  const Memos::Together together(memos_);
  write_memo(first);
  changes.erase(changes.begin() + 1, next);
}

void Journal::stall(Queue& queue) {
  queue.stalled = true;
  ++queue.timeouts;
  backlog_.remove(queue.changes.front().transaction.parts(0).arc(), end_);
  progress_.notify_all();
  dispatch();
}

awaitable<Result<wire::Answer>> Journal::send_first(Queue& queue) {
  const auto numbered = [&](std::uint64_t seq) {
    queue.changes.front().seq = seq;
    write_memo(queue.changes.front());
  };
  const auto check = [&]() -> Result<void> {
    if (!queue.begins_with_lost()) return {};
    return lost_in_power_cut(queue.changes.front().transaction.parts(0).arc());
  };
  auto& runtime = client_.runtime();
  queue.attempts = {[&queue](wire::Transaction& attempt) {
    if (const auto& change = queue.changes.front(); change.has_withdrawn_steps) attempt = change.transaction;
    return Result<void>();
  }};
  for (std::optional<Time> refused_since;;) {
    const auto& first = queue.changes.front();
    Sending how{.in_vain = [&] { stall(queue); },
                .numbered = numbered,
                .seq = first.seq,
                .check = check,
                .attempts = &queue.attempts,
                .is_write_back = !first.is_awaited && !is_inherited(first.first())};
    auto transaction =
        first.splits_followed > 0 ? across_partitions(first.transaction, partitions_) : first.transaction;
    auto answer = co_await client_.send(std::move(transaction), std::move(how));
    if (answer.code() == Errc::elsewhere && first.members.empty() && co_await follow_split(queue)) {
      numbered(0);
      continue;
    }
    if (answer && answer->error() != 0) co_return accepted(std::move(answer));
    if (answer.code() != Errc::disk_full && answer.code() != Errc::busy) co_return answer;
    // The arc has applied nothing of it, and may take it later.
    numbered(0);
    if (!refused_since) refused_since = runtime.now();
    co_await runtime.sleep(kResendAfter);
    if (runtime.now() < *refused_since + kClientDeadline) continue;
    refused_since = runtime.now();
    stall(queue);
  }
}

// ---- Refusals ----

awaitable<bool> Journal::follow_split(Queue& queue) {
  auto& change = queue.changes.front();
  if (++change.splits_followed > kSplitsFollowedMax) co_return false;
  REACHED("replay follows a split directory");
  auto& runtime = client_.runtime();
  const auto timer = runtime.schedule(runtime.now() + kClientDeadline, [&] { stall(queue); });
  const AtEnd cancel([&] { runtime.cancel(timer); });
  if (change.splits_followed > 1) co_await runtime.sleep(kResendAfter);
  for (;; stall(queue)) {
    const auto level = co_await client_.level_of(change.transaction.parts(0).arc());
    const auto learnt = level ? co_await partitions_.learn(change.transaction) : level.error();
    if (learnt.code() != Errc::unavailable) co_return learnt.has_value() && supports(*level, feature::kChangeCounters);
  }
}

void Journal::replay_first(ArcNumber arc) {
  auto& change = queues_.at(arc).changes.front();
  change.transaction.mutable_parts(0)->set_replay(true);
  change.seq = 0;
  write_memo(change);
  hooks_.revoked(arc);
}

void Journal::split_first(Queue& queue) {
  const Memos::Together together(memos_);
  auto batch = std::move(queue.changes.front());
  queue.changes.pop_front();
  queue.singly_until = batch.position;
  auto& all = *batch.transaction.mutable_parts(0);
  int end = all.steps_size();
  for (auto member = batch.members.rbegin(); member != batch.members.rend(); end -= member->steps, ++member) {
    auto& change = queue.changes.emplace_front(wire::Transaction(), member->bytes, batch.since, member->position);
    auto& part = *change.transaction.add_parts();
    part.set_arc(all.arc());
    part.set_quiet(all.quiet());
    part.set_replay(all.replay());
    change.is_awaited = member->is_awaited;
    *part.mutable_owned() = std::move(member->owned);
    for (int i = end - member->steps; i < end; ++i) *part.add_steps() = std::move(*all.mutable_steps(i));
    write_memo(change);
  }
}

void Journal::note_lost(const Change& change, JournalLoss& loss) {
  lost_changes_.emplace(change.position, loss.error);
  for (const auto& member : change.members) lost_changes_.emplace(member.position, loss.error);
  // Its program has not been told of success, and the call is planned again.
  if (change.is_awaited && change.members.empty() && loss.error.code == Errc::overtaken) return;
  const auto& part = change.transaction.parts(0);
  if (std::ranges::any_of(part.steps(), changed_inode))
    for (const auto& dir : part.owned()) loss.directories.insert(dir.ino());
  for (const auto& step : part.steps()) {
    // No program misses an access time, or the end of a write delegation.
    const auto ino = changed_inode(step);
    if (ino == 0) continue;
    loss.changed.insert(ino);
    if (step.has_insert()) loss.names.push_back({ino, step.insert().name(), step.insert().ino()});
    if (step.has_remove()) loss.names.push_back({ino, step.remove().name(), step.remove().expected()});
    if (step.has_commit()) loss.written.insert(ino);
    if (is_inherited(change.position)) loss.is_inherited = true;
  }
}

void Journal::lose_first(ArcNumber arc, const Error& error) {
  const Memos::Together together(memos_);
  auto& queue = queues_.at(arc);
  JournalLoss loss{.error = error, .arc = arc};
  loss.is_attribute = std::ranges::all_of(queue.changes.front().transaction.parts(0).steps(), sets_attribute);
  Dependencies dependencies;
  std::deque<Change> kept;
  for (bool first = true; auto& change : queue.changes) {
    const auto& part = change.transaction.parts(0);
    if (std::exchange(first, false) || dependencies.include(part)) {
      dependencies.add(part);
      note_lost(change, loss);
      queue.bytes -= change.bytes;
    } else {
      kept.push_back(std::move(change));
    }
  }
  queue.changes = std::move(kept);
  hooks_.lost(loss);
}

void Journal::roll_back(const Rollback& rollback) {
  const Memos::Together together(memos_);
  const JournalLoss loss{.error = lost_in_power_cut(rollback.arc),
                         .arc = rollback.arc,
                         .changed = rollback.changed,
                         .written = rollback.written,
                         .cause = LossCause::rollback};
  if (const auto queue = queues_.find(rollback.arc); queue != queues_.end()) queue->second.lost_until = end_;
  hooks_.lost(loss);
}

void Journal::lose_rolled_back(ArcNumber arc) {
  REACHED("journal drops changes after a rollback");
  const Memos::Together together(memos_);
  auto& queue = queues_.at(arc);
  JournalLoss loss{.error = lost_in_power_cut(arc), .arc = arc, .cause = LossCause::rollback};
  for (; queue.begins_with_lost(); queue.changes.pop_front()) {
    note_lost(queue.changes.front(), loss);
    queue.bytes -= queue.changes.front().bytes;
  }
  hooks_.lost(loss);
}

void Journal::give_up(const Error& error) {
  JournalLoss loss{.error = error};
  for (const auto& [number, queue] : queues_)
    for (const auto& change : queue.changes) note_lost(change, loss);
  hooks_.lost(loss);
}

void Journal::lose_all(ArcNumber arc, const Error& error) {
  const Memos::Together together(memos_);
  JournalLoss loss{.error = error};
  for (auto& [number, queue] : queues_) {
    // A request that is in flight to another arc gets the same error by itself.
    if (number != arc && queue.sending) continue;
    for (const auto& change : queue.changes) note_lost(change, loss);
    queue.changes.clear();
    queue.bytes = 0;
    backlog_.remove(number, end_);
  }
  std::erase_if(queues_, [](const auto& one) { return !one.second.sending; });
  hooks_.lost(loss);
}

}  // namespace chordfs::fs
