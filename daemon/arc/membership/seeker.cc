#include "daemon/arc/membership/seeker.h"

#include <algorithm>

namespace chordfs {

awaitable<void> Seeker::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> Seeker::rounds() {
  for (;;) {
    co_await runtime_.sleep(kSeekPause);
    const auto silent = hooks_.silent();
    std::erase_if(sought_, [&](const auto& one) { return !one.second.now && !silent.contains(one.first); });
    auto under_way =
        static_cast<std::size_t>(std::ranges::count_if(sought_, [](const auto& one) { return one.second.now; }));
    for (const auto& node : silent) {
      auto& one = sought_[node];
      if (one.now || runtime_.now() < one.next || under_way >= kSeeksMax) continue;
      one.now = true;
      ++under_way;
      tasks_.spawn("seek a member", seek(node));
    }
  }
}

awaitable<void> Seeker::seek(Uuid node) {
  co_await hooks_.find(node);
  auto& one = sought_[node];
  one.now = false;
  one.next = runtime_.now() + runtime_.jitter(one.pause);
  one.pause = std::min(one.pause * 2, kSeekPauseMax);
}

}  // namespace chordfs
