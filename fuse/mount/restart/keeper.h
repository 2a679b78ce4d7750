#pragma once
// Keeper: the process that holds a mount's device and memory file, and starts a server whenever there is none
// (KEEPER.md). It has one thread, speaks to no node, and passes signals on.
// Owner: main. Errors: std::system_error until the first server runs.

#include <functional>
#include <optional>
#include <string>

#include "fuse/mount/restart/kept.h"
#include "fuse/mount/restart/memory_file.h"
#include "fuse/mount/startup/launch.h"
#include "fuse/mount/startup/options.h"

namespace chordfs::mount {

class Keeper {
 public:
  /// This process was a keeper, and has just become this program: its mount exists.
  static bool is_replacement();
  /// A keeper asks a program whether it can replace it. The exit code, if these arguments are that question.
  static std::optional<int> answer_question(int argc, char** argv);

  /// In a replacement, `options` get the paths as they were found at first.
  Keeper(Options& options, Launch& launch, char** argv);

  /// Returns an exit code, in the keeper and in each server.
  using Serve = std::function<int(Kept&)>;
  int run(const Serve& serve);

 private:
  int be_server(const Serve& serve, Line& line, pid_t keeper);
  /// Returns when the server has died, or is about to end.
  void watch(pid_t server, Line& line);
  /// An exit code if no server is to follow.
  std::optional<int> after(pid_t server);
  int end(pid_t server);
  int give_up();
  /// Returns only if the program stays, and says why.
  std::string replace();

  Options& options_;
  Launch& launch_;
  char** const argv_;
  const std::string program_;
  MemoryFile memory_;
  Control& control_;
  int device_ = -1;
};

}  // namespace chordfs::mount
