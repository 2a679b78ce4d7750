// This part of the Journal makes a group of batches from changes that alternate between arcs.

#include <algorithm>
#include <utility>

#include "fuse/fs/core/delegation/journal.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

bool Journal::begins_with_sibling(const Queue& queue) const {
  const auto& first = queue.changes.front();
  return first.is_logged || (first.may_group && !queue.sending && !backlog_.is_group_open(first.position));
}

Journal::Position Journal::end_of_group(ArcNumber arc) {
  std::map<Position, std::pair<Queue*, Change*>> candidates;
  auto end = end_ + 1;
  for (auto& [number, queue] : queues_) {
    if (queue.stalled || queue.first_unlogged() == nullptr) continue;
    const auto& first = queue.changes.front();
    // What has been sent, refused or rolled back stays as it is.
    if ((queue.sending && number != arc) || first.seq != 0 || !first.members.empty() ||
        first.transaction.parts(0).replay() || first.position <= std::max(queue.singly_until, queue.lost_until)) {
      end = std::min(end, queue.first_unlogged()->first());
      continue;
    }
    for (auto& change : queue.changes) candidates.try_emplace(change.position, &queue, &change);
  }
  // The group as a whole keeps the limits of one batch, so each arc's changes fit into one.
  ArcSet arcs;
  Backlog::Size size;
  for (const auto& [position, candidate] : candidates) {
    auto& [queue, change] = candidate;
    if (position >= end || !change->may_group || !settle_blocks(*queue, *change)) return std::min(position, end);
    auto& part = *change->transaction.mutable_parts(0);
    arcs.insert(part.arc());
    size.steps += part.steps_size();
    size.bytes += change->bytes;
    if (std::ssize(arcs) > kArcsPerGroupMax || size.steps > kStepsBehindMax || size.bytes > kBatchBytesMax)
      return position;
  }
  return end;
}

bool Journal::form_group(ArcNumber arc) {
  if (!queues_.at(arc).changes.front().may_group) return false;
  const auto end = end_of_group(arc);
  std::vector<Queue*> members;
  for (auto& [number, queue] : queues_)
    if (!queue.stalled && !queue.changes.empty() && !queue.begins_with_logged() && queue.changes.front().first() < end)
      members.push_back(&queue);
  if (members.size() < 2 || std::ranges::count(members, &queues_.at(arc)) == 0) return false;
  REACHED("batches of several arcs leave as a group");
  const Memos::Together together(memos_);
  std::uint64_t group = 0;
  for (auto* queue : members) {
    queue->changes.front().transaction.mutable_parts(0)->set_quiet(true);
    batch_first(*queue, end);
    auto& batch = queue->changes.front();
    batch.seq = client_.reserve_seq();
    batch.session = client_.last_session();
    group = group != 0 ? group : batch.seq;
    batch.transaction.mutable_parts(0)->set_group(group);
    write_memo(batch);
    backlog_.note_sending(batch.position);
  }
  return true;
}

std::vector<ArcNumber> Journal::siblings_of(ArcNumber arc) const {
  std::vector<ArcNumber> arcs;
  const auto& batch = queues_.at(arc).changes.front();
  if (batch.group() == 0 || batch.is_logged) return arcs;
  for (const auto& [number, queue] : queues_)
    if (number != arc && !queue.sending && !queue.changes.empty() && queue.changes.front().group() == batch.group())
      arcs.push_back(number);
  return arcs;
}

wire::Transaction Journal::with_siblings(ArcNumber arc) const {
  auto transaction = queues_.at(arc).changes.front().transaction;
  for (const auto number : siblings_of(arc)) {
    const auto& batch = queues_.at(number).changes.front();
    auto& sibling = *transaction.mutable_parts(0)->add_siblings();
    sibling.set_seq(batch.seq);
    *sibling.mutable_part() = batch.transaction.parts(0);
  }
  return transaction;
}

/// The arc has refused the batch. It is sent again like any other, so that only the changes at fault are lost.
void Journal::leave_group(Change& change) {
  REACHED("batch of a group is refused");
  change.transaction.mutable_parts(0)->clear_group();
  change.seq = 0;
  change.may_group = change.is_logged = false;
  write_memo(change);
}

}  // namespace chordfs::fs
