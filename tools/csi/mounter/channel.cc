#include "tools/csi/mounter/channel.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>

#include "fuse/mount/restart/fd_passing.h"

namespace chordfs::csi {

namespace {
int new_socket() {
  return ::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
}

/// `call` is bind(2) or connect(2).
bool with_address(int (*call)(int, const sockaddr*, socklen_t), int socket, const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX};
  errno = ENAMETOOLONG;
  return path.copy(address.sun_path, sizeof address.sun_path - 1) == path.size() &&
         call(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}
}  // namespace

Result<Descriptor> Channel::listen(const std::string& path) {
  Descriptor listener(new_socket());
  ::unlink(path.c_str());
  if (!with_address(::bind, listener.number(), path) || ::listen(listener.number(), 1) != 0)
    return cli::os_error(path, errno);
  return listener;
}

Channel Channel::accept(const Descriptor& listener) {
  return Channel(::accept4(listener.number(), nullptr, nullptr, SOCK_CLOEXEC));
}

Channel Channel::connect(const std::string& path) {
  Channel channel(new_socket());
  if (!with_address(::connect, channel.socket(), path)) return {};
  return channel;
}

void Channel::send(MountMessage::Kind kind, MountMessage message, const MountDescriptors& descriptors) const {
  message.set_kind(kind);
  mount::Packet packet{.text = message.SerializeAsString()};
  for (const auto& descriptor : descriptors) packet.descriptors.push_back(descriptor.number());
  // Both sides send all their state after they have connected again, so no message is lost.
  if (is_open() && !mount::send_packet(socket(), std::move(packet))) ::shutdown(socket(), SHUT_RDWR);
}

std::optional<Channel::Received> Channel::receive() const {
  const auto packet = mount::receive_packet(socket());
  if (!packet) return std::nullopt;
  Received received{.descriptors = MountDescriptors(packet->descriptors.begin(), packet->descriptors.end())};
  if (!received.message.ParseFromString(packet->text)) return std::nullopt;
  return received;
}

bool Channel::wait_for(std::chrono::milliseconds timeout) const {
  pollfd asked{.fd = socket(), .events = POLLIN};
  return ::poll(&asked, 1, static_cast<int>(timeout.count())) == 1;
}

}  // namespace chordfs::csi
