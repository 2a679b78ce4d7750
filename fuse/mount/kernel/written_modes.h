#pragma once
// The kernel ignores a reply with attributes that a write has crossed. So while a local program keeps writing a file,
// the kernel may never learn of another mount's chmod or chown. WrittenModes tells when that may be so.
//
// Owner: Operations. Thread: the Runtime's. Memory: an entry for each file that is open for writing.

#include <array>
#include <cstdint>
#include <map>

#include "fuse/fs/ino.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::mount {

class WrittenModes {
 public:
  /// The file is opened for writing.
  void opened(const wire::Attr& attr) { known_.try_emplace(attr.ino(), permissions_of(attr)); }
  /// A call of this kernel has changed the attributes, so it knows that.
  void changed_here(const wire::Attr& attr) {
    if (const auto known = known_.find(attr.ino()); known != known_.end()) known->second = permissions_of(attr);
  }
  /// No handle writes the file any more.
  void closed(Ino ino) { known_.erase(ino); }

  bool contains(Ino ino) const { return known_.contains(ino); }
  bool may_be_outdated(const wire::Attr& current) const {
    const auto known = known_.find(current.ino());
    return known != known_.end() && known->second != permissions_of(current);
  }

 private:
  using Permissions = std::array<std::uint32_t, 3>;
  static Permissions permissions_of(const wire::Attr& attr) { return {attr.mode(), attr.uid(), attr.gid()}; }

  std::map<Ino, Permissions> known_;
};

}  // namespace chordfs::mount
