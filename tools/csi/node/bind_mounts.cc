#include "tools/csi/node/bind_mounts.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/openat2.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "fuse/fs/entries/xattrs.h"
#include "fuse/mount/restart/replace.h"
#include "fuse/mount/startup/mount_point.h"
#include "tools/cli/access/csi_layout.h"
#include "tools/cli/frame/local_file.h"
#include "tools/cli/volumes/child_call.h"
#include "tools/csi/mounter/mount_process.h"

namespace chordfs::csi {

namespace {
/// A failover takes up to 3 s.
constexpr auto kRingTimeout = 10s;

/// `call` runs in a child process, fills its argument, and returns 0 or errno.
template <class Value = bool, class Call>
Result<Value> on_mount(const std::string& what, const Call& call) {
  struct Outcome {
    int error = 0;
    Value value{};
  };
  const auto outcome = cli::call_in_child(kRingTimeout, [&] {
    Outcome made;
    made.error = call(made.value);
    return made;
  });
  if (!outcome)
    return {Errc::unavailable, "the ring does not answer: see chordfs status, and the log of the pod chordfs-mounter"};
  switch (outcome->error) {
    case 0:
      return outcome->value;
    case ENOTCONN:
    case ECONNABORTED:
      return {Errc::bad_handle, "the ChordFS mount of this node has died: delete the pod, so that it gets a new one"};
    case ENOENT:
    case ESTALE:
      return {Errc::not_found, what + " does not exist in the ring"};
    case EPERM:
      return {Errc::not_permitted,
              what + ": access is refused. If the mount's key was revoked, renew the Secrets and delete the pod"};
    case ELOOP:
      return {Errc::invalid, what + " leads through a symbolic link: name the directory itself"};
    default:
      return cli::os_error(what, outcome->error);
  }
}

/// A remount does not propagate to the host, but a bind mount inherits the flags of its source. So the source is made
/// read-only, in a mount namespace that ends with this process.
int make_own_view_read_only(const MountEntry& source) {
  unsigned long flags = MS_REMOUNT | MS_BIND | MS_RDONLY;
  for (const auto& [name, flag] : {std::pair("nosuid", MS_NOSUID), {"nodev", MS_NODEV}, {"noexec", MS_NOEXEC}})
    if (source.flags.contains(name)) flags |= flag;
  return ::unshare(CLONE_NEWNS) != 0 || ::mount(nullptr, source.point.c_str(), nullptr, flags, nullptr) != 0 ? errno
                                                                                                             : 0;
}

/// Returns a descriptor, or -1 with errno.
long open_directory(const MountEntry& source, const std::string& path) {
  const int top = ::open(source.point.c_str(), O_PATH | O_DIRECTORY);
  if (top < 0) return -1;
  // Pods can make links, and must not get a directory of the host or another volume by one.
  open_how how{.flags = O_PATH | O_DIRECTORY, .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  return ::syscall(SYS_openat2, top, ("." + path).c_str(), &how, sizeof how);
}

/// The controller moves a deleted volume aside, and a bind mount follows it there.
bool is_deleted(const MountEntry& source, const std::filesystem::path& path, ino_t ino) {
  const auto folder = path.parent_path();
  const auto moved = folder.filename() == cli::kDeletedVolumes
                         ? path
                         : folder / cli::kDeletedVolumes / cli::deleted_name(path.filename(), ino);
  return open_directory(source, moved) >= 0;
}

int bind_directory(const MountEntry& source, const std::string& path, const std::string& target) {
  const auto directory = open_directory(source, path);
  if (directory < 0) return errno;
  return ::mount(fmt::format("/proc/self/fd/{}", directory).c_str(), target.c_str(), nullptr, MS_BIND, nullptr) != 0
             ? errno
             : 0;
}
}  // namespace

std::optional<MountEntry> mount_on(const std::string& target) {
  const std::filesystem::path path(normal_directory(target));
  std::error_code missing;
  return mount::mounted_at(std::filesystem::canonical(path.parent_path(), missing) / path.filename());
}

std::string directory_of(const MountEntry& bound) {
  // The kernel adds "//deleted" to the name of a directory whose dentry it has dropped.
  return bound.root.substr(0, bound.root.find("//"));
}

bool has_bind_mounts(const std::string& mount_point) {
  const auto table = read_mount_table();
  const auto source = mount::mounted_at(mount_point, table);
  // The mount itself may be listed under several paths. If it is not listed, nothing is known.
  const auto name = "/" + std::filesystem::path(mount_point).filename().string();
  return !source || std::ranges::any_of(table, [&](const auto& one) {
    return one.device == source->device && !one.point.ends_with(name);
  });
}

Result<void> bind_volume(const std::string& mount_point, const std::string& path, const std::string& target,
                         bool read_only) {
  const Error not_shared{
      Errc::not_supported,
      "a mount did not propagate: the kubelet's directory must be a shared mount (mount --make-rshared)"};
  const auto source = mount::mounted_at(mount_point);
  if (!source || source->type != kMountType) return not_shared;
  if (::mkdir(target.c_str(), S_IRWXU) != 0 && errno != EEXIST) return cli::os_error(target, errno);
  const auto bound = on_mount(path, [&](bool&) {
    const int error = read_only ? make_own_view_read_only(*source) : 0;
    return error != 0 ? error : bind_directory(*source, path, target);
  });
  if (const auto made = mount_on(target); bound && made && made->device == source->device) return {};
  std::ignore = unbind_volume(target);
  return bound ? not_shared : bound.error();
}

Result<void> unbind_volume(const std::string& target) {
  while (const auto mounted = mount_on(target)) {
    if (mounted->type != kMountType)
      return {Errc::not_permitted, fmt::format("{} is a mount of type {}, and is left alone", target, mounted->type)};
    // A process that waits for the ring must not keep a pod from being deleted.
    if (::umount2(target.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW) != 0) return cli::os_error(target, errno);
  }
  if (::rmdir(target.c_str()) != 0 && errno != ENOENT) return cli::os_error(target, errno);
  return {};
}

Result<void> flush(const std::string& directory) {
  TRY_VOID(on_mount(directory, [&](bool&) { return sync_directory(directory); }));
  return {};
}

Result<struct statvfs> volume_usage(const std::string& target) {
  const auto bound = mount_on(target);
  const auto table = read_mount_table();
  const auto source = std::ranges::find_if(
      table, [&](const MountEntry& one) { return bound && one.device == bound->device && one.root == "/"; });
  auto found = on_mount<struct statvfs>("the volume", [&](struct statvfs& usage) {
    struct stat status{};
    if (::stat(target.c_str(), &status) != 0 || ::statvfs(target.c_str(), &usage) != 0) return errno;
    const bool is_gone =
        status.st_nlink == 0 || (source != table.end() && is_deleted(*source, directory_of(*bound), status.st_ino));
    return is_gone ? ENOENT : 0;
  });
  if (found.code() != Errc::not_found) return found;
  return {Errc::not_found,
          "the volume was deleted, and does not exist in the ring any more: delete the pods that use it"};
}

Result<void> check_writable(const std::string& target) {
  // A trial change would lock the directory against the pods' lookups. Mounts of version 0.4 lack the attribute.
  const auto get = [&](char& value) {
    const std::string name(fs::kReadOnlyXattr);
    return ::getxattr(target.c_str(), name.c_str(), &value, 1) >= 0 || errno == ENODATA ? 0 : errno;
  };
  TRY(const char read_only, on_mount<char>("the volume", get));
  if (read_only != '1') return {};
  return {Errc::read_only,
          "the volume refuses writes, because it is in a mirror or a demoted directory: see chordfs mirror status"};
}

Result<void> upgrade_mount(const std::string& mount_point, const std::string& program) {
  std::error_code missing;
  const auto wanted = std::filesystem::canonical(program, missing).string();
  const auto replace = [&](mount::ReplaceAnswer& refusal) {
    const int top = ::open(mount_point.c_str(), O_RDONLY | O_DIRECTORY);
    if (top < 0) return errno;
    const auto runs_wanted = [&] {
      mount::ReplaceAnswer running{};
      return ::ioctl(top, mount::kProgramIoctl, &running) == 0 && running.back() == '\0' && wanted == running.data();
    };
    if (!runs_wanted() && ::ioctl(top, mount::kReplaceIoctl, &refusal) != 0) return errno;
    if (refusal.front() == '\0' && !runs_wanted())
      refusal = {"it runs the mounter's own program: see the mounter's log"};
    return 0;
  };
  TRY(auto refusal, on_mount<mount::ReplaceAnswer>(mount_point, replace));
  refusal.back() = '\0';
  if (refusal.front() != '\0') return {Errc::not_supported, refusal.data()};
  return {};
}

}  // namespace chordfs::csi
