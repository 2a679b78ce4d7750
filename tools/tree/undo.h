#pragma once
// Undo lists what is to be done if a command's work does not end well. Owner: the work. Thread: the Runtime's.

#include <functional>
#include <list>
#include <string>
#include <utility>
#include <vector>

#include "fuse/fs/filesystem.h"

namespace chordfs::cli {

class Undo {
 public:
  using Step = std::function<awaitable<Result<void>>(FileSystem&)>;
  /// `what` completes "could not ".
  void add(std::string what, Step step) { steps_.push_front({std::move(what), std::move(step)}); }
  /// All is well: nothing is to be undone any more.
  void dismiss() { steps_.clear(); }
  std::vector<std::string> pending() const;

  using OnFailure = std::function<void(const std::string& what, const Error&)>;
  /// Runs the latest step first. While no node answers, it tries again for a minute.
  awaitable<void> run(FileSystem& files, OnFailure on_failure);

 private:
  struct Named {
    std::string what;
    Step step;
  };
  std::list<Named> steps_;
};

}  // namespace chordfs::cli
