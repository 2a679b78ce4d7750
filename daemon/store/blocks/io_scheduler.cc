#include "daemon/store/blocks/io_scheduler.h"

#include <algorithm>

#include "proto/base/at_end.h"

namespace chordfs {

IoScheduler::Turn::Turn(IoScheduler& scheduler, Priority priority)
    : scheduler_(&scheduler), priority_(priority), began_(scheduler.runtime_.now()) {
  ++(priority == Priority::user ? scheduler.users_ : scheduler.running_);
}

IoScheduler::Turn::~Turn() {
  if (scheduler_ == nullptr) return;
  const auto now = scheduler_->runtime_.now();
  if (priority_ == Priority::user) {
    scheduler_->used_at_ = now;
    if (--scheduler_->users_ > 0) return;
  } else {
    --scheduler_->running_;
    const auto next = began_ + (now - began_) * 100 * scheduler_->nodes_ / share_of_time(priority_);
    if (scheduler_->is_in_use()) scheduler_->paused_until_ = std::max(scheduler_->paused_until_, next);
  }
  scheduler_->changed_.notify_all();
}

awaitable<Result<IoScheduler::Turn>> IoScheduler::turn(Priority priority) {
  if (priority == Priority::user) co_return Turn(*this, priority);
  if (waiting_.size() >= kWaitingMax) co_return Error{Errc::busy, "too much background I/O is queued for the disk"};
  const auto ticket = waiting_.emplace(priority, ++last_ticket_).first;
  const AtEnd leave([&] {
    waiting_.erase(ticket);
    changed_.notify_all();
  });
  for (const auto asked = runtime_.now();;) {
    const bool in_use = is_in_use();
    const auto not_before = !in_use ? asked : std::max(paused_until_, users_ > 0 ? asked + kYieldMax : asked);
    const bool is_next = ticket == waiting_.begin() && running_ < (in_use ? 1 : kRunningWhenIdle);
    if (is_next && runtime_.now() >= not_before) co_return Turn(*this, priority);
    const auto limit = is_next ? std::min<Duration>(not_before - runtime_.now(), kUseLasts) : kUseLasts;
    co_await changed_.wait_for(runtime_, limit);
  }
}

void RateLimit::set(std::uint64_t bytes_per_second) {
  if (std::exchange(bytes_per_second_, bytes_per_second) != bytes_per_second) free_at_ = {};
}

awaitable<Result<void>> RateLimit::take(std::uint64_t bytes) {
  constexpr Duration kBurst = 100ms;
  if (bytes_per_second_ == 0) co_return Result<void>();
  const auto now = runtime_.now();
  const auto start = std::max(free_at_, now - kBurst);
  if (start > now + kWaitMax)
    co_return Error{Errc::busy, "repair is at the speed limit that chordfs repair-rate has set"};
  const std::chrono::duration<double> takes(static_cast<double>(bytes) / static_cast<double>(bytes_per_second_));
  free_at_ = start + std::chrono::duration_cast<Duration>(takes);
  if (start > now) co_await runtime_.sleep(start - now);
  co_return Result<void>();
}

}  // namespace chordfs
