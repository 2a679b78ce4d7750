#pragma once
// Script: a program whose calls must each happen exactly once: one that is lost or done twice makes a later one fail.
// It lives outside the process that serves it, as programs of a real mount do. Thread: the world's.

#include <cstdint>
#include <string>

#include "fuse/fs/filesystem.h"

namespace chordfs {

class Script {
 public:
  /// It works in a new directory of this name in the root.
  explicit Script(std::string name) : name_(std::move(name)) {}

  /// Makes the next call. Changes nothing here, so that it can be made again.
  awaitable<Result<Opened>> call(FileSystem& files, CallNumber number) const;
  /// The answer has reached the program.
  void answered(const Opened& answer);
  std::uint64_t rounds() const { return round_; }
  /// Which call is next, for people.
  std::string next() const;
  /// Through another mount: all that the program was told of is there.
  awaitable<Result<void>> check(FileSystem& files) const;

 private:
  enum class Step {
    make_top,
    create_log,
    /* Each round: */ make_directory,
    create,
    scribble,
    truncate,
    lock,
    write,
    set_mode,
    append,
    set_xattr,
    find_lock,
    read,
    unlock,
    find_no_lock,
    remove_xattr,
    link,
    close,
    release,
    rename,
    unlink,
    remove_directory
  };

  awaitable<Result<void>> plain_call(FileSystem& files, CallNumber number) const;

  std::string name_;
  Step step_ = Step::make_top;
  std::uint64_t round_ = 0;
  Ino top_ = 0, directory_ = 0;
  Opened log_, file_;
  std::string logged_;
};

}  // namespace chordfs
