#pragma once
// RoomWatch: looks now and then what this node's disk has room for. When it is full the log says so, once, and what to
// do. Owner: Arcs. Thread: the Runtime's.

#include <optional>

#include "daemon/arc/news/news_log.h"
#include "daemon/store/blocks/disks.h"
#include "daemon/store/disk.h"
#include "proto/base/task.h"

namespace chordfs {

class RoomWatch {
 public:
  RoomWatch(Runtime& runtime, Disks& disks, NewsLog& news)
      : runtime_(runtime), disks_(disks), news_(news), tasks_(runtime) {}

  void start() { tasks_.spawn("watch the free space", watch()); }
  awaitable<void> stop();
  /// The first purpose that had room when the disk was last looked at.
  Room room() const { return space_.room; }
  const DiskSpace& space() const { return space_; }

 private:
  awaitable<void> watch();
  void saw(const DiskSpace& space);

  Runtime& runtime_;
  Disks& disks_;
  NewsLog& news_;
  DiskSpace space_;
  std::optional<Time> seen_full_;  ///< When it was last full, as long as the log says that it is.
  TaskGroup tasks_;
};

}  // namespace chordfs
