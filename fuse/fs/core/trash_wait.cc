#include "fuse/fs/core/trash_wait.h"

#include <algorithm>

namespace chordfs::fs {

namespace {

/// The trash of a day is gone within seconds once a disk is full. One of millions of files takes longer.
constexpr Duration kTrashWaitMax = 30s, kTrashLookEvery = 250ms;

}  // namespace

awaitable<bool> TrashWait::wait(ClassNumber number, Time since) {
  auto& gives_way = gives_way_.at(number);
  const auto helps = [number](const wire::Status& node) {
    return number == kDefaultClass ? node.trash_gives_way() : ClassSet(node.trash_gives_way_to())[number];
  };
  // If so long a wait has brought no room, the next writers hear of the full disk at once.
  if (client_.runtime().now() >= since + kTrashWaitMax) gives_way = {client_.runtime().now() + kTrashWaitMax, false};
  {
    auto turn = co_await asking_trash_.acquire();
    if (!gives_way || client_.runtime().now() >= gives_way->first + kTrashLookEvery) {
      // Only the leader of an arc knows of its trash, so no slow node may be left out.
      const auto nodes = co_await client_.walk();
      gives_way = {client_.runtime().now(), nodes && std::ranges::any_of(*nodes, helps)};
    }
  }
  if (!gives_way->second) co_return false;
  co_await client_.runtime().sleep(kTrashLookEvery);
  co_return true;
}

}  // namespace chordfs::fs
