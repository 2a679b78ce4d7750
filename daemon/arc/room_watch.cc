#include "daemon/arc/room_watch.h"

namespace chordfs {

namespace {
constexpr Duration kLookEvery = 100ms;
/// Room comes and goes while tables are merged and files are written: only what lasts is worth a line.
constexpr Duration kSettled = 60s;
}  // namespace

awaitable<void> RoomWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> RoomWatch::watch() {
  for (;;) {
    if (auto space = co_await disks_.space()) saw(*space);
    co_await runtime_.sleep(runtime_.jitter(kLookEvery));
  }
}

void RoomWatch::saw(const DiskSpace& space) {
  space_ = space;
  const auto now = runtime_.now();
  if (space.room > Room::blocks) {
    if (!seen_full_)
      news_.warn(
          "this node's disk is full: it refuses new data, and soon new files too. Reading and deleting still work. "
          "Delete files, add a node, or give this node a larger disk");
    seen_full_ = now;
  } else if (seen_full_ && *seen_full_ + kSettled <= now) {
    seen_full_.reset();
    news_.inform("this node's disk has free space again");
  }
}

}  // namespace chordfs
