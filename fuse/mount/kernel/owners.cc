#include "fuse/mount/kernel/owners.h"

#include <endian.h>
#include <linux/capability.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <sstream>

#include "fuse/mount/caller/rights.h"
#include "proto/wire/posix/acl.h"

namespace chordfs::mount {

namespace {
/// Of a namespace in which all numbers are, but for the one that means none.
constexpr std::uint64_t kAllNumbers = 0xFFFFFFFF;

template <class Number>
std::string renumbered(std::string value, Number number) {
  auto acl = Acl::parse(value);
  if (!acl) return value;  // Whoever set it hears so from the tree.
  acl->renumber(number);
  return acl->value();
}

/// The shorter form, revision 2, stands for root 0.
vfs_ns_cap_data parse_capability(const std::string& value) {
  vfs_ns_cap_data data{};
  std::memcpy(&data, value.data(), std::min(value.size(), sizeof data));
  return data;
}

std::uint32_t root_of(const std::string& capability) {
  return le32toh(parse_capability(capability).rootid);
}

std::string with_root(const std::string& capability, std::uint32_t root) {
  auto data = parse_capability(capability);
  data.rootid = htole32(root);
  data.magic_etc = htole32((le32toh(data.magic_etc) & VFS_CAP_FLAGS_EFFECTIVE) |
                           (root == 0 ? VFS_CAP_REVISION_2 : VFS_CAP_REVISION_3));
  std::string value(root == 0 ? XATTR_CAPS_SZ_2 : XATTR_CAPS_SZ_3, '\0');
  std::memcpy(value.data(), &data, value.size());
  return value;
}
}  // namespace

IdMap::IdMap(std::string_view text) {
  std::istringstream lines{std::string(text)};
  for (Range range; lines >> range.here >> range.outside >> range.count;) ranges_.push_back(range);
  // Without /proc nothing is known of any namespace.
  same_ = ranges_.empty() || (ranges_.size() == 1 && ranges_.front().here == 0 && ranges_.front().outside == 0 &&
                              ranges_.front().count == kAllNumbers);
}

std::uint32_t IdMap::outside(std::uint32_t here) const {
  if (same_) return here;
  for (const auto& range : ranges_)
    if (here >= range.here && here - range.here < range.count)
      return static_cast<std::uint32_t>(range.outside + (here - range.here));
  return kNobody;
}

std::optional<std::uint32_t> IdMap::here(std::uint32_t outside) const {
  if (same_) return outside;
  for (const auto& range : ranges_)
    if (outside >= range.outside && outside - range.outside < range.count)
      return static_cast<std::uint32_t>(range.here + (outside - range.outside));
  return std::nullopt;
}

std::uint32_t IdMap::unmapped() const {
  // Each turn steps over one range, and the numbers wrap around.
  std::uint64_t id = kNobody;
  for (std::size_t turn = 0; turn < ranges_.size(); ++turn)
    for (const auto& range : ranges_)
      if (id >= range.here && id - range.here < range.count) id = (range.here + range.count) % kAllNumbers;
  return static_cast<std::uint32_t>(id);
}

bool Owners::is_disguised(const wire::Attr& attr) const {
  const auto mode = attr.mode();
  // A set-id program would run with the IDs that are shown.
  if (know(attr) || (attr.type() == wire::FILE_REGULAR && (mode & (S_ISUID | S_ISGID)))) return false;
  // The mount does not hear of the open of a special file.
  if (attr.type() != wire::FILE_REGULAR && attr.type() != wire::FILE_DIRECTORY) return mode & S_IWOTH;
  return (mode & S_IWOTH) || ((mode & S_IWUSR) && users.here(attr.uid())) ||
         ((mode & S_IWGRP) && (attr.acl() || groups.here(attr.gid())));
}

Owners::Shown Owners::shown(const wire::Attr& attr) const {
  const bool is_shown_known = is_disguised(attr);
  return {users.here(attr.uid()).value_or(is_shown_known ? users.somebody() : users.unmapped()),
          groups.here(attr.gid()).value_or(is_shown_known ? groups.somebody() : groups.unmapped())};
}

std::string Owners::acl_here(std::string value) const {
  if (same()) return value;
  return renumbered(std::move(value), [this](Acl::Named kind, std::uint32_t id) {
    return (kind == Acl::Named::user ? users : groups).here(id);
  });
}

std::string Owners::acl_outside(std::string value) const {
  if (same()) return value;
  return renumbered(std::move(value), [this](Acl::Named kind, std::uint32_t id) {
    return std::optional((kind == Acl::Named::user ? users : groups).outside(id));
  });
}

std::optional<std::string> Owners::capability_here(std::string value) const {
  // One of the first namespace counts in all others.
  if (users.same() || value.size() != XATTR_CAPS_SZ_3) return value;
  const auto root = users.here(root_of(value));
  return root ? std::optional(with_root(value, *root)) : std::nullopt;
}

std::string Owners::capability_outside(std::string value) const {
  if (users.same() || (value.size() != XATTR_CAPS_SZ_2 && value.size() != XATTR_CAPS_SZ_3)) return value;
  return with_root(value, users.outside(root_of(value)));
}

const Owners& owners() {
  static const Owners known{IdMap(text_of("/proc/self/uid_map")), IdMap(text_of("/proc/self/gid_map"))};
  return known;
}

bool is_mapped_to_false_root() {
  const auto root = owners().users.here(0);
  struct stat of_machines_root{};
  return !owners().users.same() && root && ::stat("/proc/version", &of_machines_root) == 0 &&
         of_machines_root.st_uid != *root;
}

}  // namespace chordfs::mount
