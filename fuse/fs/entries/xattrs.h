#pragma once
// Extended attributes, as they are stored; and two that are computed when they are read, and are neither listed nor
// set. `user.chordfs.location` tells where on the ring an inode and its blocks live. `user.chordfs.read_only` is 1 in a
// mirror or a demoted directory, and 0 elsewhere.
// Names under `system.` are refused, except the access control lists that the kernel enforces: a rule that is stored
// but not enforced would be a trap.
// Owner: FileSystem. Thread: the Runtime's.

#include "fuse/fs/core/core.h"

namespace chordfs::fs {

inline constexpr std::string_view kOwnXattrs = "user.chordfs.";
inline constexpr std::string_view kLocationXattr = "user.chordfs.location";
inline constexpr std::string_view kReadOnlyXattr = "user.chordfs.read_only";

class Xattrs {
 public:
  explicit Xattrs(Core& core) : core_(core) {}

  awaitable<Result<std::string>> get(Ino ino, std::string name);
  awaitable<Result<std::vector<std::string>>> list(Ino ino);
  awaitable<Result<void>> set(Ino ino, std::string name, std::string value, SetXattr how, CallNumber call);
  awaitable<Result<void>> remove(Ino ino, std::string name, CallNumber call);
  /// Returns true if the inode lacks this attribute, as far as the mount knows without asking.
  bool is_known_absent(Ino ino, const std::string& name);

 private:
  /// The inode has no extended attributes at all, as this mount knows without asking. False: perhaps some.
  bool has_none(Ino ino);
  awaitable<Result<void>> send(wire::Step step, Ino ino, CallNumber call);

  Core& core_;
  bool labels_seen_ = false;  ///< This mount knows of an inode with a label of SELinux.
};

/// The text of `user.chordfs.location`, one fact a line.
awaitable<Result<std::string>> describe_location(Core& core, Ino ino);

}  // namespace chordfs::fs
