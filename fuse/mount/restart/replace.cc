#include "fuse/mount/restart/replace.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "fuse/mount/startup/mount_point.h"
#include "proto/base/text/printable.h"

namespace chordfs::mount {

std::string running_program() {
  std::error_code without_proc;
  return std::filesystem::read_symlink("/proc/self/exe", without_proc);
}

Problem replace_program(const std::string& mount_point) {
  const auto failure = [&](Exit exit, std::string_view why) {
    return Failure{exit, printable(fmt::format("{}: {}", mount_point, why))};
  };
  std::error_code unknown;
  const auto path = std::filesystem::canonical(mount_point, unknown);
  if (unknown) return failure(Exit::mount_point, unknown.message());
  if (const auto mounted = mounted_at(path); !mounted || mounted->type != kMountType)
    return failure(Exit::mount_point, "no ChordFS is mounted here");
  const int directory = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return failure(Exit::failed, std::strerror(errno));
  ReplaceAnswer answer{};
  const int error = ::ioctl(directory, kReplaceIoctl, &answer) == 0 ? 0 : errno;
  ReplaceAnswer program{};
  const bool tells_program = error == 0 && ::ioctl(directory, kProgramIoctl, &program) == 0;
  close(directory);
  program.back() = '\0';
  if (error == EPERM)
    return failure(Exit::failed,
                   "only root and the user who mounted it may replace its program, and not from a container without "
                   "CAP_SYS_ADMIN");
  if (error != 0 && error != ENOTTY) return failure(Exit::failed, std::strerror(error));
  answer.back() = '\0';
  const std::string_view why = error == ENOTTY ? "the running version is too old to be replaced" : answer.data();
  if (why.empty() && !tells_program)
    return failure(
        Exit::failed,
        "the mount restarted with its old version, which is still installed at the path that the mount was started "
        "from. Unmount it and mount it again");
  if (why.empty() && program.data() != running_program())
    fmt::print("{} now runs {}, the program installed at the path from which the mount was started\n",
               printable(mount_point), printable(program.data()));
  if (why.empty()) return {};
  return failure(Exit::failed,
                 fmt::format("the mount keeps running its current program: {}. Unmount it and mount it again", why));
}

}  // namespace chordfs::mount
