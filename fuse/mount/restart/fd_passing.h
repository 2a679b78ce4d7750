#pragma once
// Sends and receives packets with file descriptors over a Unix socket of type SOCK_SEQPACKET. Thread: any; blocks.

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace chordfs::mount {

inline constexpr std::size_t kPacketBytesMax = 16U << 10, kPacketDescriptorsMax = 2;

struct Packet {
  std::string text;  ///< It must not be empty, which would read as the end of the connection.
  std::vector<int> descriptors;
};

/// Returns false if the other side is gone, or the packet is too large.
bool send_packet(int socket, Packet packet);
/// Returns nothing at the end of the connection. The caller owns the descriptors.
std::optional<Packet> receive_packet(int socket);

}  // namespace chordfs::mount
