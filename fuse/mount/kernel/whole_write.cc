#include "fuse/mount/kernel/whole_write.h"

#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <sstream>
#include <string>
#include <string_view>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

namespace {
/// prlimit(2) would need more rights than /proc does.
std::uint64_t file_size_limit_of(pid_t thread) {
  constexpr std::string_view kName = "Max file size";
  const auto limits = text_of(proc_path(thread, "limits"));
  const auto line = limits.find(kName);
  if (line == std::string::npos) return 0;
  std::uint64_t limit = 0;
  return std::istringstream(limits.substr(line + kName.size())) >> limit ? limit : UINT64_MAX;
}

/// A filter or the kernel's configuration may refuse the probe, which says nothing about the address.
bool faults_in(pid_t thread, std::uint64_t address) {
  char byte = 0;
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the address is another process's.
  const iovec here{&byte, 1}, there{reinterpret_cast<void*>(address), 1};
  return process_vm_readv(thread, &here, 1, &there, 1, 0) < 0 && errno == EFAULT;
}
}  // namespace

std::uint64_t bytes_of_write(const std::optional<SystemCall>& call) {
  return call && (call->number == SYS_write || call->number == SYS_pwrite64) ? call->arguments[2] : 0;
}

std::optional<bool> write_goes_on(pid_t thread, std::uint64_t end, std::uint64_t rest) {
  const auto call = system_call_of(thread);
  if (!call) return std::nullopt;
  if (bytes_of_write(call) <= rest) return false;
  const auto done = bytes_of_write(call) - rest;
  const auto call_bytes_max = static_cast<std::uint64_t>(INT_MAX / getpagesize()) * getpagesize();  // MAX_RW_COUNT
  return done < call_bytes_max && end < file_size_limit_of(thread) && !faults_in(thread, call->arguments[1] + done);
}

}  // namespace chordfs::mount
