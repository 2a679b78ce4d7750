#include "fuse/mount/kernel/whole_write.h"

#include <fmt/format.h>
#include <sys/syscall.h>

#include <fstream>
#include <sstream>

namespace chordfs::mount {

/// It may be about to fall asleep: then it is "running".
static constexpr int kLooks = 20;

std::uint64_t bytes_of_write(std::string_view syscall) {
  // proc_pid_syscall(5): its number, six arguments, and where it stands.
  std::istringstream fields{std::string(syscall)};
  long number = -1;
  std::uint64_t file = 0, memory = 0, bytes = 0;
  fields >> number >> std::hex >> file >> memory >> bytes;
  return fields && (number == SYS_write || number == SYS_pwrite64) ? bytes : 0;
}

std::uint64_t bytes_of_write(pid_t thread) {
  std::string line = "running";
  for (int look = 0; look < kLooks && line == "running"; ++look) {
    std::ifstream file(fmt::format("/proc/{}/syscall", thread));
    if (!std::getline(file, line)) return 0;
  }
  return bytes_of_write(line);
}

}  // namespace chordfs::mount
