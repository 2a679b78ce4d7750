#include "fuse/fs/core/delegation/arc_scheduler.h"

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {
namespace {

/// Slices shrink so that all waiting arcs get a turn within this time.
constexpr Duration kRoundTime = 400ms, kSliceMin = 4ms;
/// A slice is at most so much of the time in which a batch fills.
TUNABLE(int, kSlicePercent, 100, 0);

}  // namespace

ArcScheduler::~ArcScheduler() {
  if (timer_) runtime_.cancel(*timer_);
}

bool ArcScheduler::try_admit(ArcNumber arc) {
  if (!has_turn(arc)) {
    const auto flow = flows_.find(arc);
    return flow == flows_.end() || (flow->second.callers == 0 && flow->second.virtual_time <= virtual_time_);
  }
  note_admitted(arc);
  return true;
}

awaitable<void> ArcScheduler::wait_for_turn(ArcNumber arc, Duration limit) {
  if (has_turn(arc)) co_return;
  const auto waiting = waits_for(runtime_, co_await asio::this_coro::cancellation_state,
                                 [] { return "the journal, which takes changes of other directories first"; });
  co_await turn_changed_.wait_for(runtime_, limit);
}

void ArcScheduler::add_caller(ArcNumber arc) {
  auto& flow = flows_.try_emplace(arc, 0, Duration::min()).first->second;
  ++flow.callers;
  // An arc that has paused is one slice ahead of the busy ones.
  flow.virtual_time = std::max(flow.virtual_time, virtual_time_ - kBatchEvery);
  if (turn_) return;
  turn_ = Turn{arc};
  if (!timer_) check_later();
}

void ArcScheduler::remove_caller(ArcNumber arc) {
  --flows_.at(arc).callers;
  note_admitted(arc);
}

void ArcScheduler::note_admitted(ArcNumber arc) {
  if (!turn_ || turn_->arc != arc) return;
  turn_->last_admitted = runtime_.now();
  turn_->first_admitted = turn_->first_admitted.value_or(turn_->last_admitted);
}

void ArcScheduler::check_later() {
  timer_ = runtime_.schedule(runtime_.now() + kJournalIdleAfter, [this] {
    timer_.reset();
    check_turn(false);
    if (turn_) check_later();
  });
}

void ArcScheduler::note_batch_sent(ArcNumber arc) {
  if (turn_ && turn_->arc == arc) check_turn(true);
}

void ArcScheduler::check_turn(bool has_sent_batch) {
  if (!turn_) return;
  const auto turn = *turn_;
  const auto now = runtime_.now();
  const bool is_stalled = is_stalled_(turn.arc);
  if (!turn.first_admitted && !is_stalled) return;
  auto next = flows_.end();
  int waiting = 0;
  for (auto flow = flows_.begin(); flow != flows_.end(); ++flow) {
    if (flow->first == turn.arc || flow->second.callers == 0 || is_stalled_(flow->first)) continue;
    ++waiting;
    if (next == flows_.end() || flow->second.virtual_time < next->second.virtual_time) next = flow;
  }
  auto& current = flows_.at(turn.arc);
  // The program may only be waiting for a processor, and a turn that ends early costs a commit.
  const auto idle_after = std::max(kJournalIdleAfter, backlog_.commit_time() / 2);
  const bool is_idle = is_stalled || (current.callers == 0 && now >= turn.last_admitted + idle_after);
  if (waiting == 0) return end_contention();
  const auto began = turn.first_admitted.value_or(now);
  const auto slice = std::min(std::max(kRoundTime / waiting, kSliceMin), kBatchEvery * kSlicePercent / 100);
  const bool is_used_up = now >= began + (has_sent_batch ? slice / 2 : slice);
  if (!is_used_up && !is_idle) return;
  // The one that waits may be the same program, which has gone on to another arc.
  if (!is_used_up && waiting == 1) return end_contention();
  REACHED("arcs take turns at the journal");
  current.virtual_time += std::max(turn.last_admitted, began) - began + kJournalIdleAfter;
  virtual_time_ = std::max(virtual_time_, next->second.virtual_time);
  turn_ = Turn{next->first};
  turn_changed_.notify_all();
}

void ArcScheduler::end_contention() {
  turn_.reset();
  std::erase_if(flows_, [](const auto& flow) { return flow.second.callers == 0; });
  turn_changed_.notify_all();
}

}  // namespace chordfs::fs
