#include "fuse/mount/startup/mount_point.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>
#include <vector>

#include "fuse/mount/startup/mount_options.h"
#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"
extern char** environ;

namespace chordfs::mount {

namespace {

constexpr int kReadAheadKib = 4096;

bool empty_directory(const std::string& path) {
  std::unique_ptr<DIR, decltype([](DIR* d) { closedir(d); })> directory(::opendir(path.c_str()));
  if (!directory) return true;  // This user may not list it. The kernel decides about mounting.
  while (const auto* entry = readdir(directory.get()))
    if (std::strcmp(entry->d_name, ".") != 0 && std::strcmp(entry->d_name, "..") != 0) return false;
  return true;
}

bool in_path(const std::string& program) {
  const char* path = std::getenv("PATH");
  std::istringstream folders(fmt::format("{}:/usr/bin:/bin", path ? path : ""));
  for (std::string folder; std::getline(folders, folder, ':');)
    if (!folder.empty() && access((folder + "/" + program).c_str(), X_OK) == 0) return true;
  return false;
}

/// Exit status of fusermount3 with these arguments; -1 if it could not be run.
int fusermount(std::vector<const char*> arguments) {
  arguments.insert(arguments.begin(), "fusermount3");
  arguments.push_back(nullptr);
  pid_t child;
  if (posix_spawnp(&child, "fusermount3", nullptr, nullptr, const_cast<char**>(arguments.data()), environ) != 0)
    return -1;
  int status = 0;
  while (waitpid(child, &status, 0) < 0)
    if (errno != EINTR) return -1;
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/// Calls `act` in a child process and returns the errno that it gives, or -1 if there was no such process. `act` waits
/// for the mount, which this process serves. In a thread of this process it could make the process unkillable: the
/// waiting thread would keep /dev/fuse open, and as long as that is open the kernel lets the thread wait, even after
/// SIGKILL.
template <class Act>
int apart(Act act) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);  // The child's copy of our handlers must not run.
  const pid_t child = fork();
  if (child == 0) {
    close_range(0, ~0U, 0);
    _exit(act());
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  int status = 0;
  while (child > 0 && waitpid(child, &status, 0) < 0)
    if (errno != EINTR) return -1;
  return child > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

void write_back(const char* path) {
  apart([path] {
    const int file = ::open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return file < 0 || syncfs(file) != 0 ? errno : 0;
  });
}

}  // namespace

std::optional<MountEntry> mounted_at(const std::string& path, const std::vector<MountEntry>& table) {
  const auto found = std::ranges::find(table.rbegin(), table.rend(), path, &MountEntry::point);
  return found == table.rend() ? std::nullopt : std::optional(*found);
}

Problem check_mount_point(std::string& path, Contents contents) {
  auto problem = [&](std::string_view why) { return Failure{Exit::mount_point, fmt::format("{}: {}", path, why)}; };
  char absolute[PATH_MAX];
  if (!realpath(path.c_str(), absolute)) {
    if (errno == ENOENT) return problem("the mount point does not exist: create the directory first");
    if (errno == ENOTCONN)
      return problem(
          fmt::format("a mount whose process has died is still there; remove it: fusermount3 -u {}", shell_word(path)));
    return problem(std::strerror(errno));
  }
  path = absolute;
  // This comes before stat(2), because a mounted ChordFS may not answer.
  if (auto mounted = mounted_at(path); mounted && mounted->type == kMountType)
    return problem(
        fmt::format("a ChordFS is mounted here already; unmount it first: fusermount3 -u {}", shell_word(path)));
  struct stat status;
  if (stat(path.c_str(), &status) != 0) return problem(std::strerror(errno));
  if (!S_ISDIR(status.st_mode)) return problem("the mount point is not a directory");
  if (contents == Contents::must_be_empty && !empty_directory(path))
    return problem("the mount point is not empty (to mount over its contents, use -o nonempty)");
  return {};
}

Problem check_cache_dir(const std::string& cache_dir, const std::string& mount_point) {
  if (cache_dir.empty()) return {};
  std::error_code ignored;
  const auto path = std::filesystem::weakly_canonical(cache_dir, ignored);
  if (const auto below = path.lexically_relative(mount_point); !below.empty() && *below.begin() != "..")
    return Failure{Exit::usage, fmt::format("cache-dir={} lies in the mount itself: choose a directory on a local disk",
                                            printable(cache_dir))};
  const auto existing = std::filesystem::exists(path, ignored) ? path : (path / "").parent_path().parent_path();
  if (::access((existing / ".").c_str(), W_OK) != 0)
    fmt::print(
        stderr,
        "chordfs-mount: warning: the disk cache will take no blocks, because cache-dir={} cannot be written: {}\n",
        printable(cache_dir), std::strerror(errno));
  return {};
}

Problem check_fuse(bool root) {
  if (access("/dev/fuse", F_OK) != 0)
    return Failure{Exit::fuse,
                   "/dev/fuse is missing: load the kernel module (modprobe fuse), or give the container the device"};
  // libfuse opens the device in this process even if fusermount3 makes the mount, so every user needs access to it.
  int device = ::open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (device < 0) return Failure{Exit::fuse, fmt::format("/dev/fuse cannot be opened: {}", std::strerror(errno))};
  close(device);
  if (!root && !in_path("fusermount3"))
    return Failure{Exit::fuse,
                   "fusermount3 is missing: users other than root need it to mount (Debian: apt install fuse3)"};
  return {};
}

Problem change_flags(const std::string& path, const std::vector<std::string>& options, StartedBy caller) {
  auto mounted = mounted_at(path);
  if (!mounted || mounted->type != kMountType)
    return Failure{Exit::mount_point, fmt::format("{}: no ChordFS is mounted here", path)};
  std::vector<std::string> all;
  for (const auto* flag : {"nosuid", "nodev"})
    if (caller == StartedBy::person && ("," + mounted->flags + ",").contains(fmt::format(",{},", flag)))
      all.emplace_back(flag);
  all.insert(all.end(), options.begin(), options.end());
  const auto flags = mount_flags(all);
  if (::mount(nullptr, path.c_str(), nullptr, MS_REMOUNT | flags, nullptr) != 0)
    return Failure{Exit::failed, fmt::format("{}: {}", path, std::strerror(errno))};
  return {};
}

void raise_read_ahead(const std::string& device) {
  std::ofstream(fmt::format("/sys/class/bdi/{}/read_ahead_kb", device)) << kReadAheadKib;
}

Unmounted unmount(const std::string& path, const std::string& device, std::string& reason) {
  bool root = geteuid() == 0;
  int error = 0;
  auto unmounted = [&](bool lazily) {
    if (root) {
      error = apart([name = path.c_str(), flags = UMOUNT_NOFOLLOW | (lazily ? MNT_DETACH : 0)] {
        return umount2(name, flags) == 0 ? 0 : errno;
      });
      return error == 0;
    }
    return (lazily ? fusermount({"-u", "-q", "-z", "--", path.c_str()})
                   : fusermount({"-u", "-q", "--", path.c_str()})) == 0;
  };
  reason = "it is not mounted any more";
  if (auto mounted = mounted_at(path); !mounted || mounted->device != device) return Unmounted::not_mounted;
  if (unmounted(false)) return Unmounted::clean;
  reason = root ? std::strerror(std::max(error, 0)) : "fusermount3 refused";
  write_back(path.c_str());
  return unmounted(true) ? Unmounted::detached : Unmounted::failed;
}

}  // namespace chordfs::mount
