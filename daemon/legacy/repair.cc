// What a replica does by itself: voters compare with one another now and then.

#include <algorithm>

#include "daemon/legacy/replicator.h"

namespace chordfs {

namespace {
constexpr Duration kSoon = 500ms;

}  // namespace

void Replicator::changed(ArcNumber arc) {
  auto members = members_of(arc);
  std::erase_if(debts_, [&](const auto& entry) {
    return entry.first.first == arc && !entry.second.running &&
           (!members || std::ranges::none_of(members->view.everybody(),
                                             [&](const Replica& one) { return key(one) == entry.first.second; }));
  });
  if (!members) abandon_run(arc);
  if (members && members->leads) resume_settling(arc, *members);
  auto& due = due_[arc];
  due.again = due.running;
  due.term = members ? members->term : 0;
  due.compared.clear();
  due.pause = kRetryFirst;
  due.at = runtime_.now() + Duration(static_cast<std::int64_t>(runtime_.below(kSoon.count())));
  wake_.notify_all();
}

bool Replicator::may_lack_blocks(ArcNumber arc) const {
  const auto members = members_of(arc);
  if (!members || !members->view.votes(members->self)) return false;
  if (majority(members->view, [&](const Replica& one) { return one == members->self; })) return false;
  const auto due = due_.find(arc);
  return due == due_.end() || due->second.complete_in != members->term;
}

awaitable<void> Replicator::compare_when_due() {
  for (;;) {
    auto now = runtime_.now();
    auto next = now + kCompareEvery;
    std::vector<ArcNumber> ready;
    for (auto& [arc, due] : due_) {
      if (due.running) continue;
      if (due.at > now) {
        next = std::min(next, due.at);
        continue;
      }
      due.running = true;
      ready.push_back(arc);
    }
    for (auto arc : ready) tasks_.spawn("compare an arc", compare_own(arc));
    if (ready.empty()) co_await wake_.wait_for(runtime_, next - now);
  }
}

awaitable<void> Replicator::compare_own(ArcNumber arc) {
  auto members = members_of(arc);
  if (!members || !members->view.votes(members->self)) {
    due_.erase(arc);  // changed() brings it back.
    co_return;
  }
  bool all = true, has_room = true;
  for (const auto& other : members->view.all_voters()) {
    if (other == members->self || due_[arc].compared.contains(key(other))) continue;
    auto compared = co_await compare_with(arc, 0, members->self, other);
    all &= compared.has_value();
    auto& due = due_[arc];
    if (compared && !due.again) due.compared.insert(key(other));
    const auto is_compared = [&](const Replica& one) {
      return one == members->self || due.compared.contains(key(one));
    };
    has_room = has_room && compared.code() != Errc::disk_full;
    if (!has_room)
      due.complete_in = 0;
    else if (majority(members->view, is_compared))
      due.complete_in = due.term;
  }
  auto& due = due_[arc];
  due.running = false;
  if (!std::exchange(due.again, false)) {
    if (all) due.compared.clear();
    due.at = runtime_.now() + runtime_.jitter(all ? kCompareEvery : due.pause);
    due.pause = all ? kRetryFirst : std::min(2 * due.pause, kRetryLast);
  }
  wake_.notify_all();
}

}  // namespace chordfs
