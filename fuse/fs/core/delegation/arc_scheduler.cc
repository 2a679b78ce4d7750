#include "fuse/fs/core/delegation/arc_scheduler.h"

#include <algorithm>
#include <tuple>

#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {
namespace {

/// Slices shrink so that all waiting arcs get a turn within this time.
constexpr Duration kRoundTime = 400ms, kSliceMin = 4ms;
/// A slice is at most so much of the time in which a batch fills.
TUNABLE(int, kSlicePercent, 100, 0);
/// Each further arc costs a log entry, and a mount's thread is busy with fewer programs.
constexpr std::size_t kArcsPerTurnMax = 4;
/// With 0 all changes may be grouped, also outside a turn.
TUNABLE(std::size_t, kArcsPerSharedTurnMin, 2, 0);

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
  turn_ = Turn{{arc}};
  if (!timer_) check_later();
}

void ArcScheduler::remove_caller(ArcNumber arc) {
  --flows_.at(arc).callers;
  note_admitted(arc);
}

void ArcScheduler::note_admitted(ArcNumber arc) {
  if (!is_in_turn(arc)) return;
  flows_.at(arc).last_admitted = runtime_.now();
  turn_->first_admitted = turn_->first_admitted.value_or(runtime_.now());
}

bool ArcScheduler::is_shared(ArcNumber arc) const {
  return (is_in_turn(arc) ? turn_->arcs.size() : 0) >= kArcsPerSharedTurnMin;
}

void ArcScheduler::note_awaited(ArcNumber arc) {
  if (const auto flow = flows_.find(arc); flow != flows_.end()) flow->second.has_awaited = true;
}

void ArcScheduler::check_later() {
  timer_ = runtime_.schedule(runtime_.now() + kJournalIdleAfter, [this] {
    timer_.reset();
    check_turn(false);
    if (turn_) check_later();
  });
}

void ArcScheduler::note_batch_sent(ArcNumber arc) {
  if (is_in_turn(arc)) check_turn(true);
}

std::vector<ArcNumber> ArcScheduler::waiting_arcs() const {
  std::vector<ArcNumber> waiting;
  for (const auto& [arc, flow] : flows_)
    if (!is_in_turn(arc) && flow.callers > 0 && !is_stalled_(arc)) waiting.push_back(arc);
  std::ranges::sort(waiting, {}, [this](ArcNumber arc) {
    return std::tuple(last_group_.contains(arc), flows_.at(arc).virtual_time, arc);
  });
  return waiting;
}

void ArcScheduler::check_turn(bool has_sent_batch) {
  if (!turn_) return;
  const auto& arcs = turn_->arcs;
  const auto now = runtime_.now();
  if (!turn_->first_admitted && !std::ranges::all_of(arcs, is_stalled_)) return;
  const auto began = turn_->first_admitted.value_or(now);
  const auto waiting = waiting_arcs();
  if (waiting.empty()) return end_contention();
  // The program may only be waiting for a processor, and a turn that ends early costs a commit.
  const auto idle_after = std::max(kJournalIdleAfter, backlog_.commit_time() / 2);
  const bool is_idle = std::ranges::all_of(arcs, [&](ArcNumber arc) {
    const auto& flow = flows_.at(arc);
    return is_stalled_(arc) || (flow.callers == 0 && now >= flow.last_admitted + idle_after);
  });
  const auto share = kRoundTime * std::ssize(arcs) / std::ssize(waiting);
  const auto slice = std::min<Duration>(std::max<Duration>(share, kSliceMin), kBatchEvery * kSlicePercent / 100);
  auto limit = has_sent_batch ? slice / 2 : slice;
  // A shared turn ends with its group, whose arcs can take nothing for a commit. It waits for a group that is late.
  if (arcs.size() > 1 && (has_sent_batch || slice == kBatchEvery)) limit = has_sent_batch ? 0ms : 2 * slice;
  const bool is_used_up = now >= began + limit;
  if (!is_used_up && !is_idle) return;
  // The one that waits may be the same program, which has gone on to another arc.
  if (!is_used_up && waiting.size() == 1) return end_contention();
  REACHED("arcs take turns at the journal");
  for (const auto arc : arcs) {
    auto& flow = flows_.at(arc);
    flow.virtual_time += std::max(flow.last_admitted, began) - began + kJournalIdleAfter;
    flow.needs_own_turn = std::exchange(flow.has_awaited, false);
  }
  next_turn(waiting);
}

void ArcScheduler::next_turn(const std::vector<ArcNumber>& waiting) {
  const auto width = std::min(kArcsPerTurnMax, (waiting.size() + turn_->arcs.size()) / 3);
  Turn next{{waiting.front()}};
  for (const auto arc : waiting)
    if (next.arcs.size() < width && may_share(arc) && may_share(waiting.front())) next.arcs.insert(arc);
  REACHED_IF(next.arcs.size() > 1, "arcs share a turn at the journal");
  virtual_time_ = std::max(virtual_time_, flows_.at(waiting.front()).virtual_time);
  last_group_ = turn_->arcs.size() > 1 ? std::move(turn_->arcs) : std::set<ArcNumber>();
  turn_ = std::move(next);
  turn_changed_.notify_all();
}

void ArcScheduler::end_contention() {
  turn_.reset();
  last_group_.clear();
  std::erase_if(flows_, [](const auto& flow) { return flow.second.callers == 0; });
  turn_changed_.notify_all();
}

}  // namespace chordfs::fs
