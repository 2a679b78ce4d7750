#include "fuse/fs/core/trash_wait.h"

#include <algorithm>

namespace chordfs::fs {

namespace {

/// The trash of a day is gone within seconds once a disk is full. One of millions of files takes longer.
constexpr Duration kTrashWaitMax = 30s, kTrashLookEvery = 250ms;

}  // namespace

awaitable<bool> TrashWait::wait(Time since) {
  // If so long a wait has brought no room, the next writers hear of the full disk at once.
  if (client_.runtime().now() >= since + kTrashWaitMax)
    trash_gives_way_ = {client_.runtime().now() + kTrashWaitMax, false};
  {
    auto turn = co_await asking_trash_.acquire();
    if (!trash_gives_way_ || client_.runtime().now() >= trash_gives_way_->first + kTrashLookEvery) {
      // Only the leader of an arc knows of its trash, so no slow node may be left out.
      const auto nodes = co_await client_.walk();
      trash_gives_way_ = {client_.runtime().now(),
                          nodes && std::ranges::any_of(*nodes, &wire::Status::trash_gives_way)};
    }
  }
  if (!trash_gives_way_->second) co_return false;
  co_await client_.runtime().sleep(kTrashLookEvery);
  co_return true;
}

}  // namespace chordfs::fs
