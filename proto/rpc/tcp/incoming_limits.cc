#include "proto/rpc/tcp/incoming_limits.h"

#include <sys/resource.h>

namespace chordfs {

std::optional<std::uint64_t> raise_open_files_limit() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return std::nullopt;
  const auto before = files.rlim_cur;
  files.rlim_cur = files.rlim_max;
  if (::setrlimit(RLIMIT_NOFILE, &files) != 0) files.rlim_cur = before;
  return files.rlim_cur != RLIM_INFINITY ? std::optional(files.rlim_cur) : std::nullopt;
}

IncomingLimits raised_limits() {
  IncomingLimits limits;
  if (const auto files = raise_open_files_limit())
    limits.connections = std::min<std::size_t>(limits.connections, std::max<std::size_t>(*files / 2, 1));
  return limits;
}

}  // namespace chordfs
