#include "fuse/mount/caller/system_call.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/syscall.h>

#include <cstdio>
#include <fstream>
#include <sstream>
#include <string>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

bool SystemCall::is_rename() const {
#ifdef SYS_rename
  if (number == SYS_rename) return true;
#endif
  return number == SYS_renameat || number == SYS_renameat2;
}

bool SystemCall::is_exchange() const {
  return number == SYS_renameat2 && (arguments[4] & RENAME_EXCHANGE) != 0;
}

bool SystemCall::is_ftruncate() const {
  // These are the calls of i386 and 32-bit Arm. The 64-bit calls of these numbers truncate nothing.
  constexpr std::int64_t kCompatFtruncate = 93, kCompatFtruncate64 = 194;
  return number == SYS_ftruncate || number == kCompatFtruncate || number == kCompatFtruncate64;
}

bool SystemCall::is_write() const {
  return number == SYS_write || number == SYS_pwrite64 || number == SYS_writev || number == SYS_pwritev ||
         number == SYS_pwritev2 || number == SYS_io_submit;
}

bool SystemCall::is_lseek() const {
  // This is _llseek of i386 and 32-bit Arm. The 64-bit calls of that number concern priorities, and reach no file.
  constexpr std::int64_t kCompatLlseek = 140;
  return number == SYS_lseek || number == kCompatLlseek;
}

bool SystemCall::is_chmod_or_chown() const {
#ifdef SYS_chmod
  if (number == SYS_chmod || number == SYS_chown || number == SYS_lchown) return true;
#endif
  constexpr std::int64_t kFchmodat2 = 452;
  return number == SYS_fchmod || number == SYS_fchmodat || number == kFchmodat2 || number == SYS_fchown ||
         number == SYS_fchownat;
}

bool SystemCall::opens_by_handle() const {
  return number == SYS_open_by_handle_at;
}

bool SystemCall::sets_ofd_lock() const {
  return number == SYS_fcntl && arguments[1] == F_OFD_SETLK;
}

std::optional<SystemCall> parse_system_call(std::string_view text) {
  // proc_pid_syscall(5): its number, six arguments, and where it stands.
  std::istringstream fields{std::string(text)};
  SystemCall call;
  fields >> call.number >> std::hex;
  for (auto& argument : call.arguments) fields >> argument;
  return fields ? std::optional(call) : std::nullopt;
}

std::optional<SystemCall> system_call_of(pid_t thread) {
  // A thread that has queued its request and is about to sleep is still "running", perhaps on this very processor.
  constexpr int kLooks = 20;
  for (int look = 0; look < kLooks && thread > 0; ++look) {
    std::ifstream file(proc_path(thread, "syscall"));
    std::string line;
    if (!std::getline(file, line)) break;
    if (line != "running") return parse_system_call(line);
    sched_yield();
  }
  return std::nullopt;
}

}  // namespace chordfs::mount
