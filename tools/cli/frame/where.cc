#include "tools/cli/frame/where.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <vector>

#include "proto/base/descriptor.h"
#include "proto/base/process/flush_ioctl.h"
#include "proto/base/process/mount_table.h"
#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/settings.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {
namespace {

using LocalPath = std::filesystem::path;

bool is_below(const std::string& path, const std::string& top) {
  return top == "/" || path == top || path.starts_with(top + "/");
}

/// Resolves as much of an absolute path as exists and answers. The rest may be in the trash, or be about to be made.
LocalPath resolved_locally(const LocalPath& path, int& links_left) {
  std::error_code error;
  auto whole = std::filesystem::canonical(path, error);
  if (!error || !path.has_relative_path()) return error ? path : whole;
  whole = (resolved_locally(path.parent_path(), links_left) / path.filename()).lexically_normal();
  if (!whole.has_filename()) whole = whole.parent_path();
  // A link whose target is missing must be followed here, too. The ring would take an absolute one from its own root.
  const auto target = std::filesystem::read_symlink(whole, error);
  return error || --links_left < 0 ? whole : resolved_locally(whole.parent_path() / target, links_left);
}

LocalPath resolved_locally(const LocalPath& path) {
  int links_left = kLinksFollowedMax;
  return resolved_locally(path, links_left);
}

/// This is the last directory on a path that exists.
struct LastDirectory {
  LocalPath path;
  std::optional<struct stat> status;  ///< This is missing if a mount on the way is dead.
};

LastDirectory last_directory(LocalPath path) {
  for (;; path = path.parent_path()) {
    struct stat status{};
    const bool found = ::lstat(path.c_str(), &status) == 0;
    if (found && S_ISDIR(status.st_mode)) return {.path = path, .status = status};
    if (!path.has_relative_path() || (!found && errno != ENOENT && errno != ENOTDIR))
      return {.path = path, .status = {}};
  }
}

/// Returns the ring's mount that a resolved path lies in. The device tells a mount from those that it hides.
const MountEntry* mount_of(const LocalPath& path, const std::vector<MountEntry>& table) {
  const auto status = last_directory(path).status;
  const auto device = status ? device_text(major(status->st_dev), minor(status->st_dev)) : std::string();
  const MountEntry* best = nullptr;
  for (const auto& mount : table)
    if ((!status || mount.device == device) && is_below(path, mount.point) &&
        (best == nullptr || mount.point.size() >= best->point.size()))
      best = &mount;
  return best != nullptr && best->type == kMountType ? best : nullptr;
}

std::string path_in_ring(const LocalPath& path, const MountEntry& mount) {
  const auto below = path.lexically_relative(mount.point);
  return normal_directory(split_source(mount.source).directory + "/" + mount.root + "/" + below.string());
}

std::optional<Anchor> anchor_of(const LocalPath& path, const MountEntry& mount) {
  const auto directory = last_directory(path);
  const LocalPath in_ring = path_in_ring(directory.path, mount);
  if (!directory.status) return std::nullopt;
  const bool is_in_snapshot = std::ranges::count(in_ring, LocalPath(kSnapshotsName)) > 0;
  Anchor anchor{.local = directory.path, .path = in_ring, .ino = is_in_snapshot ? 0 : directory.status->st_ino};
  const Descriptor file(::open(directory.path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!file.valid()) return anchor;
  // The command is to see what programs have done before it, also in the trash. So the mount has to flush first.
  if (!is_in_snapshot && ::ioctl(file.number(), kFlushIoctl) != 0 && errno == ENOTTY) ::fsync(file.number());
  if (RingIoctlAnswer ring{}; ::ioctl(file.number(), kRingIoctl, ring.data()) == 0)
    anchor.ring.assign(ring.data(), ring.size());
  return anchor;
}

bool is_unreachable(const std::string& directory) {
  const Descriptor file(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return !file.valid() && errno != EACCES;
}

std::string via_of(const MountEntry& mount) {
  constexpr std::string_view kPrefix = "chordfs:";
  // mount(8) passes on the first field of fstab, where a host may be called chordfs too.
  auto nodes = split_source(mount.source).nodes;
  if (nodes.starts_with(kPrefix) && nodes.find(':', kPrefix.size()) < nodes.find(',')) nodes.erase(0, kPrefix.size());
  return parse_endpoints(nodes) ? nodes : std::string();
}

}  // namespace

bool is_in_mount(const std::string& path) {
  std::error_code error;
  const auto absolute = std::filesystem::absolute(path, error);
  return !error && mount_of(resolved_locally(absolute), read_mount_table()) != nullptr;
}

Result<Where> where(const std::string& typed, Means means) {
  const auto wrong = [&](std::string_view why) {
    return Error{Errc::invalid, fmt::format("{}: {}", printable(typed), why)};
  };
  if (typed.empty()) return Error{Errc::invalid, "a path is empty: the ring's root is /"};
  std::error_code error;
  const auto absolute = std::filesystem::absolute(typed, error);
  if (error) return wrong("the working directory was removed or unmounted: give an absolute path");

  const auto table = read_mount_table();
  const auto name = absolute.filename();
  const auto target = resolved_locally(absolute);
  const auto link =
      name.empty() || name == "." || name == ".." ? target : resolved_locally(absolute.parent_path()) / name;
  const bool link_is_in_ring = mount_of(link, table) != nullptr;
  const auto path = means != Means::target && link_is_in_ring ? link : target;

  const auto* mount = mount_of(path, table);
  if (mount == nullptr) {
    const auto leads_through = [&](const MountEntry& one) {
      return one.type == kMountType && is_below(absolute, one.point);
    };
    if (link_is_in_ring || std::ranges::any_of(table, leads_through))
      return wrong(fmt::format("the path leads out of the mounted ring, to {}", printable(path.string())));
    return Where{.path = typed == "." ? "/" : typed.starts_with('/') ? typed : "/" + typed};
  }
  if (means == Means::link_to_change && !link_is_in_ring)
    return wrong(fmt::format("it is a symbolic link outside the ring: if you mean its target, use {}",
                             shell_word(target.string())));
  if (const auto last = (name.empty() ? absolute.parent_path() : absolute).filename();
      means == Means::link_to_change && (last == "." || last == ".."))
    return wrong(fmt::format("'.' and '..' cannot be removed or moved: if you mean that directory, use {}",
                             shell_word(target.string())));
  if (mount->root.ends_with("//deleted"))
    return wrong("the path is on a mount whose root directory was removed from the ring");

  auto in_ring = path_in_ring(path, *mount);
  if (typed.ends_with('/') && !in_ring.ends_with('/')) in_ring += '/';
  const auto via = via_of(*mount);
  auto anchor = anchor_of(path, *mount);
  // Without an answer from the mount, nothing would show that the default node belongs to another ring.
  const bool is_mount_down = !anchor || (anchor->ring.empty() && is_unreachable(anchor->local));
  const bool via_is_certain =
      is_mount_down || via.contains(':') || via.find_first_not_of("0123456789,") == std::string::npos;
  return Where{.path = std::move(in_ring),
               .in_mount = true,
               .via = via,
               .via_is_certain = via_is_certain,
               .anchor = std::move(anchor)};
}

namespace {

std::string note_path(const Result<Where>& found, Shared& shared) {
  if (!found) {
    if (!shared.wrong_path) shared.wrong_path = found.error();
    return {};
  }
  if (auto& via = found->via_is_certain ? shared.via : shared.likely_via; via.empty()) via = found->via;
  if (found->anchor) shared.anchors.push_back(*found->anchor);
  return found->path;
}

}  // namespace

std::string path_of(const std::string& typed, Shared& shared, Means means) {
  const auto found = where(typed, means);
  if (found && !found->in_mount && !typed.starts_with('/'))
    fmt::print(stderr, "chordfs {}: {} is not in a mounted ring, so it is taken as {} in the ring\n", shared.name,
               printable(typed), printable(found->path));
  return note_path(found, shared);
}

std::string path_or_here(const std::string& typed, Shared& shared, Means means) {
  return typed.empty() ? note_path(where(".", means), shared) : path_of(typed, shared, means);
}

}  // namespace chordfs::cli
