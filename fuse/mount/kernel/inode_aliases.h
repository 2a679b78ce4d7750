#pragma once
// InodeAliases lets the mount's own threads open an inode by its number, without the capability that
// open_by_handle_at(2) needs. An alias is a random name that leads to the inode from any directory, for one lookup.
// Owner: KernelSizes. Thread: the Runtime's.

#include <map>
#include <string>

#include "fuse/fs/ino.h"
#include "proto/base/runtime.h"
#include "proto/id/random_uuid.h"

namespace chordfs::mount {

class InodeAliases {
 public:
  explicit InodeAliases(Runtime& runtime) : runtime_(runtime), prefix_(".chordfs-" + random_uuid(runtime).hex()) {}

  /// Before Linux 6.10, inotify shows a used alias to other users. So none follows from an earlier one.
  std::string add(Ino ino) { return unused_.emplace(prefix_ + random_uuid(runtime_).hex(), ino).first->first; }
  bool is_alias(const std::string& name) const { return name.starts_with(prefix_); }
  /// Returns 0 if the alias has been taken before.
  Ino take(const std::string& alias) {
    const auto entry = unused_.extract(alias);
    return entry ? entry.mapped() : 0;
  }

 private:
  Runtime& runtime_;
  const std::string prefix_;
  std::map<std::string, Ino> unused_;
};

}  // namespace chordfs::mount
