#pragma once
// Launch: how the program comes to serve, in the foreground or in the background, and how whoever started it learns
// the outcome. In the background that is a parent process, which ends when the child says that it serves or why not.
// Owner: main. Thread: the first; in_background() must be called before there is any other.

#include <string>

#include "fuse/mount/startup/exit.h"
#include "fuse/mount/startup/options.h"

namespace chordfs::mount {

class Launch {
 public:
  /// Forks unless options.foreground; then only the child returns, still with the caller's terminal and session.
  static Launch begin(const Options& options);
  /// For a mount that serves already.
  static Launch go_on();
  Launch(Launch&& other) noexcept;
  ~Launch();

  /// Lets the parent end well, and leaves the terminal: session of its own, directory /, no standard streams, its log
  /// in the system's unless it has a file. Nothing in the foreground.
  void serving();
  /// The same for a server, whose keeper tells the parent.
  void detach();
  /// Tells the parent, which prints it; in the foreground prints it. Once it serves: logs it.
  void failed(const Failure& failure);

 private:
  Launch() = default;
  void leave_caller();

  StartedBy caller_ = StartedBy::person;
  int to_parent_ = -1;  ///< The pipe; -1 in the foreground, or once the parent knows.
  std::string log_file_;
  bool serving_ = false;
};

/// Where log lines go from now on, and which. A problem if the log file cannot be written; makes its path absolute.
Problem start_log(Options& options);
/// The same for a mount that serves. A log file that was moved away is begun anew.
void continue_log(Options options);

}  // namespace chordfs::mount
