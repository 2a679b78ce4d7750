#include "fuse/mount/restart/fd_passing.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

namespace chordfs::mount {

namespace {
using ControlBuffer = std::array<char, CMSG_SPACE(kPacketDescriptorsMax * sizeof(int))>;
}

bool send_packet(int socket, Packet packet) {
  if (packet.text.size() > kPacketBytesMax || packet.descriptors.size() > kPacketDescriptorsMax) return false;
  iovec data{.iov_base = packet.text.data(), .iov_len = packet.text.size()};
  alignas(cmsghdr) ControlBuffer control{};
  msghdr message{.msg_iov = &data, .msg_iovlen = 1};
  if (const auto bytes = packet.descriptors.size() * sizeof(int); bytes > 0) {
    message.msg_control = control.data();
    message.msg_controllen = CMSG_SPACE(bytes);
    auto* header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(bytes);
    std::memcpy(CMSG_DATA(header), packet.descriptors.data(), bytes);
  }
  return TEMP_FAILURE_RETRY(sendmsg(socket, &message, MSG_NOSIGNAL)) >= 0;
}

std::optional<Packet> receive_packet(int socket) {
  Packet packet{.text = std::string(kPacketBytesMax, '\0')};
  iovec data{.iov_base = packet.text.data(), .iov_len = packet.text.size()};
  alignas(cmsghdr) ControlBuffer control{};
  msghdr message{.msg_iov = &data, .msg_iovlen = 1, .msg_control = control.data(), .msg_controllen = control.size()};
  const auto length = TEMP_FAILURE_RETRY(recvmsg(socket, &message, MSG_CMSG_CLOEXEC));
  if (length <= 0) return std::nullopt;
  packet.text.resize(static_cast<std::size_t>(length));
  if (const auto* header = CMSG_FIRSTHDR(&message)) {
    packet.descriptors.resize((header->cmsg_len - CMSG_LEN(0)) / sizeof(int));
    std::memcpy(packet.descriptors.data(), CMSG_DATA(header), packet.descriptors.size() * sizeof(int));
  }
  return packet;
}

}  // namespace chordfs::mount
