#include "fuse/mount/page_cache/stalled_read_ahead.h"

#include <utility>

namespace chordfs::mount {

namespace {
/// With the time that it takes to notice an outage, this outlasts a failover.
constexpr Duration kReadAheadStalledAfter = 1s;
}  // namespace

StalledReadAhead::Waiting::Waiting(StalledReadAhead& owner, std::function<void()> fail)
    : owner_(owner), fail_(std::move(fail)), since_(owner.runtime_.now()) {
  owner.waiting_.push_back(*this);
  if (owner.waiting_.size() >= owner.stalled_min_ && !std::exchange(owner.is_watching_, true))
    owner.tasks_.spawn("fail stalled read-ahead", owner.watch());
}

StalledReadAhead::Waiting::~Waiting() {
  if (is_linked()) owner_.waiting_.erase(owner_.waiting_.iterator_to(*this));
}

awaitable<void> StalledReadAhead::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> StalledReadAhead::watch() {
  while (waiting_.size() >= stalled_min_) {
    const auto stalled_before = runtime_.now();
    co_await runtime_.sleep(kReadAheadStalledAfter);
    if (waiting_.size() < stalled_min_ || !has_outage_()) continue;
    while (!waiting_.empty() && waiting_.front().since_ <= stalled_before) {
      const auto& oldest = waiting_.front();
      waiting_.pop_front();
      oldest.fail_();
    }
  }
  is_watching_ = false;
}

}  // namespace chordfs::mount
