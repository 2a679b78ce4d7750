#include "fuse/fs/core/abandoned_calls.h"

#include <algorithm>
#include <boost/asio/this_coro.hpp>

namespace chordfs::fs {

awaitable<void> AbandonedCalls::serve(CallNumber number, awaitable<void> task) {
  Call call;
  call.number = number;
  call.task = (co_await asio::this_coro::cancellation_state).slot();
  running_.push_back(call);
  co_await std::move(task);
}

Time AbandonedCalls::abandon(CallNumber number) {
  auto live_until = Time::min();
  const auto call = std::ranges::find(running_, number, &Call::number);
  if (call == running_.end()) return live_until;
  abandoned_.splice(abandoned_.end(), running_, call);
  // The second pass finds the commits that carry the writes which the first has withdrawn.
  for (int pass = 0; pass < 2; ++pass)
    for (const auto& change : waiting_) live_until = std::max(live_until, change.withdraw_());
  return live_until;
}

bool AbandonedCalls::contains(CallNumber number) const {
  return std::ranges::count(abandoned_, number, &Call::number) > 0;
}

std::function<bool()> AbandonedCalls::test_for(const asio::cancellation_state& coroutine) const {
  return [this, task = coroutine.slot()] { return std::ranges::count(abandoned_, task, &Call::task) > 0; };
}

}  // namespace chordfs::fs
