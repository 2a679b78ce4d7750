#pragma once
// A FUSE request does not say from which system call it comes. /proc does, if the mount may trace the calling thread.

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace chordfs::mount {

struct SystemCall {
  std::int64_t number = -1;
  std::array<std::uint64_t, 5> arguments{};  ///< These are the first ones.

  bool is_rename() const;
  bool is_exchange() const;
  bool is_ftruncate() const;
  bool is_write() const;
  bool is_lseek() const;
  bool is_chmod_or_chown() const;
  bool opens_by_handle() const;
  bool sets_ofd_lock() const;
};

/// Returns nothing for a thread of another PID namespace, or one that the mount may not trace.
std::optional<SystemCall> system_call_of(pid_t thread);
/// Parses the text of /proc/PID/syscall.
std::optional<SystemCall> parse_system_call(std::string_view text);

}  // namespace chordfs::mount
