#include "fuse/fs/locks/pending_releases.h"

#include <algorithm>

namespace chordfs::fs {

awaitable<void> PendingReleases::drain(std::optional<Ino> ino) {
  if (const auto read_queued = read_queued_) co_await read_queued();
  for (const auto last = begun_;;) {
    const auto now = runtime_.now();
    const auto awaited = std::ranges::find_if(
        pending_, [&](const auto& one) { return (!ino || one.second.ino == *ino) && now < one.second.awaited_until; });
    if (awaited == pending_.end() || awaited->first > last) co_return;
    co_await ended_.wait_for(runtime_, awaited->second.awaited_until - now);
  }
}

}  // namespace chordfs::fs
