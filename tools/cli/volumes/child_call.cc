#include "tools/cli/volumes/child_call.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "proto/base/at_end.h"

namespace chordfs::cli {

bool fill_in_child(std::chrono::milliseconds timeout, std::span<std::byte> result, const std::function<void()>& fill) {
  // Children that timed out earlier are reaped here.
  while (::waitpid(-1, nullptr, WNOHANG) > 0) continue;
  std::array<int, 2> pipe{};
  if (::pipe2(pipe.data(), O_CLOEXEC) != 0) return false;
  const AtEnd closed([&] { ::close(pipe[0]); });
  const pid_t child = ::fork();
  if (child == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    // A child that hangs must keep neither a connection open, nor the /dev/fuse that it waits for.
    ::dup2(pipe[1], STDOUT_FILENO);
    ::close_range(STDERR_FILENO, UINT_MAX, 0);
    fill();
    ::_exit(::write(STDOUT_FILENO, result.data(), result.size()) < 0 ? 1 : 0);
  }
  ::close(pipe[1]);
  if (child < 0) return false;
  pollfd answer{.fd = pipe[0], .events = POLLIN, .revents = 0};
  if (::poll(&answer, 1, static_cast<int>(timeout.count())) != 1) {
    ::kill(child, SIGKILL);
    return false;
  }
  const bool is_filled = ::read(pipe[0], result.data(), result.size()) == std::ssize(result);
  ::waitpid(child, nullptr, 0);
  return is_filled;
}

}  // namespace chordfs::cli
