#include "fuse/fs/locks/pending_releases.h"

#include <algorithm>

namespace chordfs::fs {

awaitable<void> PendingReleases::drain() {
  if (const auto read_queued = read_queued_) co_await read_queued();
  for (const auto last = begun_; !pending_.empty() && pending_.begin()->first <= last;) co_await ended_.wait();
}

awaitable<bool> PendingReleases::wait_for(Ino ino, Time until) {
  const auto is_awaited = [ino, last = begun_](const auto& one) { return one.second == ino && one.first <= last; };
  while (std::ranges::any_of(pending_, is_awaited)) {
    if (runtime_.now() >= until) co_return false;
    co_await ended_.wait_for(runtime_, until - runtime_.now());
  }
  co_return true;
}

}  // namespace chordfs::fs
