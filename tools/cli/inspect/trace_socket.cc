#include "tools/cli/inspect/trace_socket.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "fuse/mount/serve/trace_protocol.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::cli {

namespace {
std::optional<MountEntry> mount_to_trace(const std::string& path) {
  const auto ring_at = [](const std::string& absolute) {
    const auto found = absolute.empty() ? std::nullopt : chordfs::mount_of(absolute);
    return found && found->type == kMountType ? found : std::nullopt;
  };
  std::error_code error;
  if (auto found = ring_at(std::filesystem::absolute(path, error).lexically_normal())) return found;
  // Unlike realpath(3), this follows symbolic links without asking the last directory for its attributes.
  const int handle = ::open(path.c_str(), O_PATH | O_CLOEXEC);
  if (handle < 0) return std::nullopt;
  const auto resolved = std::filesystem::read_symlink(fmt::format("/proc/self/fd/{}", handle), error);
  ::close(handle);
  return ring_at(resolved);
}

bool was_mounted_by(const std::string& device, uid_t uid) {
  std::ifstream table("/proc/self/mountinfo");
  for (std::string line, field; std::getline(table, line);)
    if (std::istringstream(line) >> field >> field >> field && field == device)
      return line.substr(line.rfind(' ')).contains(fmt::format(",user_id={},", uid));
  return false;
}
}  // namespace

Result<LocalSocket> connect_to_trace_socket(const std::string& path) {
  const auto found = mount_to_trace(path);
  if (!found) return Error{Errc::invalid, "no ChordFS is mounted here: findmnt -t fuse.chordfs lists the mounts"};
  const auto prefix = " @" + mount::trace_socket_prefix(found->device);
  std::ifstream sockets("/proc/net/unix");
  for (std::string line; std::getline(sockets, line);) {
    const auto at = line.find(prefix);
    if (at == std::string::npos) continue;
    auto socket = LocalSocket::connect(line.substr(at + 2));
    const auto peer = socket ? socket->peer() : std::nullopt;
    if (peer && (peer->uid == 0 || peer->uid == geteuid() || was_mounted_by(found->device, peer->uid)))
      return *std::move(socket);
  }
  return Error{Errc::not_found,
               "the mount's process offers no trace here. If it is of version 0.4 or older, run chordfs-mount "
               "--replace; if it is in a container, run this command there"};
}

}  // namespace chordfs::cli
