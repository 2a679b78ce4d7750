#include "tools/csi/mounter/mount_process.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <csignal>
#include <cstring>
#include <system_error>

#include "fuse/mount/restart/fd_passing.h"
#include "fuse/mount/restart/memory_file.h"
#include "fuse/mount/restart/takeover.h"
#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs::csi {

namespace {
static_assert(mount::kMemoryFormat == 1, "a mounter must still resume the mounts of earlier versions");

bool is_readable(const Descriptor& descriptor) {
  pollfd asked{.fd = descriptor.number(), .events = POLLIN};
  return ::poll(&asked, 1, 0) == 1;
}

[[noreturn]] void become_keeper(std::vector<std::string> command) {
  ::setpgid(0, 0);
  // A container runtime may leave the other processes of a killed mounter running.
  ::prctl(PR_SET_PDEATHSIG, mount::kHandOverSignal);
  // SIGTERM waits until the keeper can tell who has sent it.
  sigset_t blocked;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGTERM);
  sigprocmask(SIG_SETMASK, &blocked, nullptr);
  std::vector<char*> words;
  for (auto& word : command) words.push_back(word.data());
  words.push_back(nullptr);
  ::execv(words.front(), words.data());
  fmt::print(stderr, "cannot run {}: {}\n", command.front(), std::strerror(errno));
  ::_exit(EXIT_FAILURE);
}
}  // namespace

MountProcess::MountProcess(std::vector<std::string> command, const std::string& keys,
                           const MountDescriptors& descriptors) {
  std::array<int, 2> log{}, sockets{};
  const bool is_connected = ::pipe2(log.data(), O_CLOEXEC) == 0 &&
                            ::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets.data()) == 0;
  keeper_ = is_connected ? ::fork() : -1;
  if (keeper_ < 0) throw std::system_error(errno, std::generic_category(), "cannot start chordfs-mount");
  if (keeper_ == 0) {
    for (const int output : {STDOUT_FILENO, STDERR_FILENO}) ::dup2(log[1], output);
    ::setenv("CHORDFS_KEYS", keys.c_str(), 1);
    mount::bequeath(mount::kParentVariable, sockets[1]);
    if (!descriptors.empty()) {
      mount::bequeath(mount::kMemoryVariable, descriptors.front().number());
      mount::bequeath(mount::kDeviceVariable, descriptors.back().number());
    }
    become_keeper(std::move(command));
  }
  log_ = Descriptor(log[0]);
  socket_ = Descriptor(sockets[0]);
  for (const int theirs : {log[1], sockets[1]}) ::close(theirs);
}

void MountProcess::forward_log() {
  if (!is_readable(log_)) return;
  // This is all that a pipe holds, so no line is cut.
  std::string text(std::size_t{64} << 10, '\0');
  const auto length = ::read(log_.number(), text.data(), text.size());
  if (length <= 0) {
    log_ = {};
    return;
  }
  text.resize(static_cast<std::size_t>(length));
  std::ignore = ::write(STDERR_FILENO, text.data(), text.size());
  const auto lines = trimmed(text);
  last_line_ = printable(lines.substr(lines.rfind('\n') + 1));
}

MountDescriptors MountProcess::take_descriptors() {
  if (!is_readable(socket_)) return {};
  const auto packet = mount::receive_packet(socket_.number()).value_or(mount::Packet());
  socket_ = {};
  return MountDescriptors(packet.descriptors.begin(), packet.descriptors.end());
}

void MountProcess::signal(int number) const {
  ::kill(keeper_, number);
}

MountProcess::End MountProcess::reap() {
  siginfo_t ended{};
  ::waitid(P_PID, static_cast<id_t>(keeper_), &ended, WEXITED | WNOHANG | WNOWAIT);
  if (ended.si_pid == 0) return End::none;
  // A server outlives a killed keeper. Until the keeper is reaped, no other process group can have its number.
  ::kill(-keeper_, SIGKILL);
  ::waitpid(keeper_, nullptr, 0);
  forward_log();
  const int status = ended.si_status;
  const bool is_interrupted = ended.si_code == CLD_EXITED ? status == mount::kHandedOver
                                                          : status == SIGKILL || status == mount::kHandOverSignal;
  return is_interrupted ? End::interrupted : status == 0 ? End::unmounted : End::failed;
}

void MountProcess::begin_flush(const std::string& mount_point) {
  if (is_flushing()) return;
  has_flushed_ = false;
  flusher_ = ::fork();
  if (flusher_ != 0) return;
  ::close_range(0, UINT_MAX, 0);
  ::_exit(sync_directory(mount_point));
}

bool MountProcess::is_flushing() {
  int status = 0;
  if (flusher_ > 0 && ::waitpid(flusher_, &status, WNOHANG) != 0) {
    flusher_ = 0;
    has_flushed_ = status == 0;
  }
  if (status != 0)
    spdlog::warn("a mount could not flush all changes, and keeps those that it still has: see chordfs status");
  return flusher_ > 0;
}

void MountProcess::cancel_flush() const {
  if (flusher_ > 0) ::kill(flusher_, SIGKILL);
}

int sync_directory(const std::string& path) {
  const Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return directory.number() < 0 || ::fsync(directory.number()) != 0 ? errno : 0;
}

}  // namespace chordfs::csi
