#include "fuse/mount/startup/unmount_helper.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>
#include <vector>

#include "fuse/mount/startup/exit.h"
#include "proto/base/text/printable.h"

namespace chordfs::mount {
namespace {

/// A forced or lazy unmount must not wait for the ring, and one in another namespace means another directory.
bool skips_flush(std::string_view argument) {
  return argument == "-f" || argument == "-l" || argument == "-N";
}

void flush_mount(const char* path) {
  // A mount that is dead, or that only another user may enter, is unmounted all the same.
  const int directory = ::open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0 && errno != EIO) return;
  // In an outage the open fails already, because the kernel needs the attributes to check the permissions.
  if (directory < 0 || ::fsync(directory) != 0)
    fmt::print(stderr, "umount.fuse.chordfs: {}: the last changes may not be in the ring ({}): see the mount's log\n",
               printable(path), std::generic_category().message(errno));
  if (directory >= 0) ::close(directory);
}

}  // namespace

bool is_unmount_helper(std::string_view program) {
  return program.substr(program.rfind('/') + 1).starts_with("umount.");
}

int run_unmount_helper(std::span<char*> arguments) {
  if (arguments.empty() || arguments.front()[0] == '-') {
    fmt::print(stderr, "umount.fuse.chordfs: this is a helper of umount(8): run umount DIRECTORY instead\n");
    return exit_code(Exit::usage, StartedBy::mount8);
  }
  if (std::ranges::none_of(arguments, skips_flush)) flush_mount(arguments.front());
  std::string program = "umount";
  std::string without_helper = "-i";
  std::vector<char*> command{program.data(), without_helper.data()};
  command.insert(command.end(), arguments.begin(), arguments.end());
  command.push_back(nullptr);
  ::execv("/bin/umount", command.data());
  ::execvp(program.c_str(), command.data());
  fmt::print(stderr, "umount.fuse.chordfs: umount cannot be run: {}\n", std::generic_category().message(errno));
  return exit_code(Exit::failed, StartedBy::mount8);
}

}  // namespace chordfs::mount
