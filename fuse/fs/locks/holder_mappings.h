#pragma once
// A lock often guards other files than its own. HolderMappings remembers which processes have held a file's locks, so
// that what they wrote through mappings of other files is written back before another mount gets a lock.
//
// Owner: FileLocks. Thread: the Runtime's. Limits: kHoldersMax processes for each open file.

#include <cstdint>
#include <map>
#include <vector>

#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/locks/mapped_files.h"

namespace chordfs::fs {

class HolderMappings {
 public:
  HolderMappings(Core& core, WriteBehind& writes) : core_(core), writes_(writes) {}

  void connect_kernel(MappingHooks hooks) { hooks_ = std::move(hooks); }

  /// The process locks or unlocks the file. 0 stands for one in another PID namespace.
  void note(Ino locked, std::uint32_t process) { holders_[locked][process] = ++notes_; }
  /// The file's last handle is closed.
  void forget(Ino locked) {
    holders_.erase(locked);
    guessed_at_.erase(locked);
  }
  /// Call write_back() if this returns true.
  bool is_full(Ino locked) const;
  struct Writable {
    bool locked_file = false, other_files = false;
  };
  /// Tells which files the process that was noted last has mapped for writing. One that cannot be examined counts as
  /// having the locked file once in kGuessEvery, because a write-back empties the file's page cache. A `holder`
  /// that waits for this call cannot be exiting, so it is examined in a cheaper way.
  enum class Holder : std::uint8_t { waiting, may_exit };
  awaitable<Writable> mappings_of_last(const InodeState& inode, Holder holder);
  /// Has the kernel write back the bytes that `released` takes from the exclusive locks in `held`. A dirty page among
  /// them marks the file as mapped, whatever /proc shows. The file's other pages stay cached.
  awaitable<void> probe(const InodeState& inode, std::vector<wire::FileLock> held, wire::FileLock released);
  bool is_drop_blocked(Ino ino) const { return hooks_.is_drop_blocked(ino); }
  /// Writes back and commits the other files that the noted processes have mapped, and then forgets these processes.
  /// It fails if dirty data is left, which would land under the next holder's lock.
  awaitable<Result<void>> write_back(Ino locked);

 private:
  static constexpr std::size_t kHoldersMax = 256;
  static constexpr Duration kGuessEvery = 1s;

  bool has_other_writers(Ino locked) const;

  Core& core_;
  WriteBehind& writes_;
  MappingHooks hooks_;
  /// Each process has the number of its last note.
  std::map<Ino, std::map<std::uint32_t, std::uint64_t>> holders_;
  std::uint64_t notes_ = 0;
  std::map<Ino, Time> guessed_at_;
};

}  // namespace chordfs::fs
