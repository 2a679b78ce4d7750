#pragma once
// Kept: a server's side of its keeper (KEEPER.md): what earlier servers have left, and what the keeper is told.
// Owner: the Keeper, in the process that it has forked. Thread: the first.

#include <sys/types.h>

#include <string>

#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "fuse/mount/restart/line.h"
#include "fuse/mount/restart/memory_file.h"
#include "proto/base/runtime.h"

namespace chordfs::mount {

class Kept {
 public:
  /// `device`: /dev/fuse of the mount; -1: this server is the first, and mounts.
  Kept(MemoryFile& memory, Line& line, int device, pid_t keeper);
  ~Kept() { ends(); }
  Kept(const Kept&) = delete;

  bool resumes() const { return device_ >= 0; }
  int device() const { return device_; }
  const Control& control() const { return control_; }
  fs::Memos& memos() { return memos_; }

  /// Until then signals wait.
  static void handles_signals();
  /// What only the first server finds out.
  void connected(const Uuid& ring) { control_.ring = ring; }
  void mounted(int device, const std::string& numbers);
  /// Runs while the server serves.
  awaitable<void> look_after(Runtime& runtime);
  /// No server is to follow this one.
  void ends() { control_.state = Control::State::ended; }

  /// Ends this process, so that the program that is installed now gets the call again. In that one it returns an empty
  /// text. Otherwise the text says why the program stays.
  std::string replace(CallNumber call);

 private:
  /// Empty: another server can follow this one.
  std::string why_last() const;

  Control& control_;
  Line& line_;
  const int device_;
  const pid_t keeper_;
  fs::Memos memos_;
};

}  // namespace chordfs::mount
