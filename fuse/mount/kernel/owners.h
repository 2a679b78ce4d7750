#pragma once
// Owners: users and groups as this process' user namespace numbers them, and as the namespace around it does. To a
// mount that was made in a user namespace the kernel speaks of the former. In the ring stand the latter: what root of
// such a namespace makes there belongs to the user who made the namespace.
//
// Of nested namespaces only the innermost is translated: a process cannot see the maps of those around it.
// Pure, but for the last two functions. Any thread.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/wire/tree.pb.h"

namespace chordfs::mount {

class IdMap {
 public:
  /// The text of /proc/self/uid_map or gid_map. Lines of: first number here, first number outside, how many.
  explicit IdMap(std::string_view text);

  /// Every number is the same here and outside.
  bool same() const { return same_; }
  std::uint32_t outside(std::uint32_t here) const;
  /// None for who does not exist here.
  std::optional<std::uint32_t> here(std::uint32_t outside) const;
  /// One who does not exist here, so that no process has the rights of an unknown owner.
  std::uint32_t unmapped() const;
  /// One who does exist here: root, as a rule.
  std::uint32_t somebody() const { return ranges_.empty() ? 0 : static_cast<std::uint32_t>(ranges_.front().here); }

 private:
  struct Range {
    std::uint64_t here = 0, outside = 0, count = 0;
  };
  std::vector<Range> ranges_;
  bool same_ = false;
};

struct Owners {
  IdMap users, groups;

  bool same() const { return users.same() && groups.same(); }
  /// Owner and group both exist here.
  bool know(const wire::Attr& attr) const { return users.here(attr.uid()) && groups.here(attr.gid()); }
  struct Shown {
    std::uint32_t uid = 0, gid = 0;
  };
  /// The kernel lets nobody write to an inode whose owner or group is unknown, whatever its mode. So one that somebody
  /// here may write is shown with known IDs, and the mount has to check the permissions itself.
  bool is_disguised(const wire::Attr& attr) const;
  Shown shown(const wire::Attr& attr) const;
  /// An access control list as the ring has it, and back. Entries for who does not exist here are left out.
  std::string acl_here(std::string value) const;
  std::string acl_outside(std::string value) const;
  /// Returns true if acl_here() leaves entries out.
  bool hides_entries(const std::string& acl) const { return acl_here(acl).size() != acl.size(); }
  /// A value of security.capability names the root for whose namespace it counts. Returns nothing if that is unknown
  /// here.
  std::optional<std::string> capability_here(std::string value) const;
  std::string capability_outside(std::string value) const;
};

/// Who has no number here is shown as the kernel shows such owners.
inline constexpr std::uint32_t kNobody = 65534;

/// Of this process, as they were when it was first asked: the maps of a namespace are written once.
const Owners& owners();
/// Returns true if the map leads to the root of an outer namespace who is not the machine's root. What that user
/// creates would belong to root in the ring.
bool is_mapped_to_false_root();

}  // namespace chordfs::mount
