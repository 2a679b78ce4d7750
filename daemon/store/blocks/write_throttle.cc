#include "daemon/store/blocks/write_throttle.h"

#include <algorithm>

namespace chordfs {
namespace {

/// The fragments of a full block count as large, too.
constexpr std::uint64_t kLargeWriteBytes = 256U << 10;
/// More would only wait for the disk's threads, where the wait would count as a hang.
constexpr std::size_t kLargeWritesMax = 16;
constexpr Duration kThrottledSyncMin = 4ms, kStreamLasts = 10s, kContentionLasts = 5s, kStreamYieldMax = 500ms;
/// Fairness ends before a put would time out.
constexpr Duration kThrottledMax = 4s, kDrainMax = 2s;
/// Contention begins with a write that takes so many times as long as alone, and goes on at half of that.
constexpr int kDelayedFactor = 3;

}  // namespace

bool WriteThrottle::has_streams() const {
  return sync_time_ >= kThrottledSyncMin && (large_ > 0 || runtime_.now() < large_ended_at_ + kStreamYieldMax);
}

bool WriteThrottle::is_interactive(std::uint64_t session) const {
  const auto stream = streaming_until_.find(session);
  return session != 0 && (stream == streaming_until_.end() || stream->second <= runtime_.now());
}

WriteThrottle::Running WriteThrottle::begin(Write write) {
  const auto now = runtime_.now();
  if (write.bytes >= kLargeWriteBytes) {
    ++large_;
    if (streaming_until_.insert_or_assign(write.session, now + kStreamLasts).second)
      std::erase_if(streaming_until_, [now](const auto& one) { return one.second <= now; });
  }
  const Running running{.write = write, .began = now, .is_interactive = has_streams() && is_interactive(write.session)};
  if (running.is_interactive) ++interactive_;
  return running;
}

void WriteThrottle::end(const Running& running) {
  const auto now = runtime_.now();
  const auto took = now - running.began, alone = running.write.syncs * sync_time_;
  if (running.write.bytes >= kLargeWriteBytes) {
    --large_;
    large_ended_at_ = now;
    yield_until_ = now + std::min(took, kStreamYieldMax);
  } else if (running.is_interactive) {
    --interactive_;
    // An fsync is a chain of writes, and a large one must not slip in before each of them.
    anticipate_until_ = now + alone;
    if (took > kDelayedFactor * alone / (now < contended_until_ ? 2 : 1)) contended_until_ = now + kContentionLasts;
  }
  if (!queue_.empty()) queue_.front().notify_all();
}

Time WriteThrottle::next_large_at(Time asked) const {
  if (is_held_ || large_ >= kLargeWritesMax) return Time::max();
  const auto latest = std::min(contended_until_, asked + kThrottledMax);
  if (large_ > 0) return latest;
  return std::min({latest, yield_until_, interactive_ > 0 ? Time::max() : anticipate_until_});
}

awaitable<void> WriteThrottle::wait_for_turn() {
  const auto place = queue_.emplace(queue_.end());
  const AtEnd leave([&] {
    queue_.erase(place);
    if (!queue_.empty()) queue_.front().notify_all();
  });
  for (const auto asked = runtime_.now();;) {
    const auto at = place == queue_.begin() ? next_large_at(asked) : Time::max();
    if (at <= runtime_.now()) co_return;
    if (at == Time::max())
      co_await place->wait();
    else
      co_await place->wait_for(runtime_, at - runtime_.now());
  }
}

awaitable<Result<void>> WriteThrottle::write_block(Write write, awaitable<Result<void>> request) {
  if (write.bytes >= kLargeWriteBytes) co_await wait_for_turn();
  while (is_held_) co_await changed_.wait();
  ++blocks_;
  const AtEnd ended([this, running = begin(write)] {
    end(running);
    if (--blocks_ == 0) changed_.notify_all();
  });
  co_return co_await std::move(request);
}

awaitable<void> WriteThrottle::run_alone(awaitable<void> work) {
  is_held_ = true;
  const AtEnd release([this] {
    is_held_ = false;
    changed_.notify_all();
    if (!queue_.empty()) queue_.front().notify_all();
  });
  // A write that hangs must not hold up all others.
  for (auto before = blocks_ + 1; blocks_ > 0 && blocks_ < before;) {
    before = blocks_;
    co_await changed_.wait_for(runtime_, kDrainMax);
  }
  co_await std::move(work);
}

}  // namespace chordfs
