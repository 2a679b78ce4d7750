#pragma once
// The LossLog counts the files and directories that have lost acknowledged changes, and logs each with its path.
// Owner: Core. Thread: the Runtime's. Limits: kLossesLoggedMax wait for their paths; more are only counted.

#include <cstddef>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs::fs {

/// This is the name of the number in Counts.
inline constexpr std::string_view kLosses = "files with lost changes";
inline constexpr std::size_t kLossesLoggedMax = 10'000;

/// An entry that a lost change was to make or remove.
struct LostName {
  Ino dir = 0;
  std::string name;
  Ino ino = 0;
};

class LossLog {
 public:
  LossLog(Client& client, TaskGroup& tasks) : client_(client), tasks_(tasks) {}

  void add(const std::set<Ino>& changed, const std::vector<LostName>& names, const Error& why);
  /// Returns when all losses are in the log. If the ring does not answer, they have inode numbers instead of paths.
  awaitable<void> flush();

 private:
  struct Line {
    Ino ino = 0;
    std::string why;
  };

  void add(Ino ino, const Error& why);
  awaitable<void> write_lines();
  awaitable<std::string> path_of(Ino ino);

  Client& client_;
  TaskGroup& tasks_;
  std::deque<Line> lines_;
  Lru<Ino, LostName> names_{kLossesLoggedMax};  ///< The ring may never have heard of these inodes.
  Lru<Ino, Time> noted_{kLossesLoggedMax};
  Signal written_;
};

}  // namespace chordfs::fs
