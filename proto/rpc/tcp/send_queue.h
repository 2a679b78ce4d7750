#pragma once
// These functions look into the kernel's send queue of a TCP socket. They stand apart because <linux/tcp.h> cannot be
// included beside Asio. Thread: any.

#include <cstdint>

namespace chordfs {

struct SendQueue {
  std::uint64_t acknowledged = 0;    ///< This counts bytes since the connection began.
  std::uint64_t unacknowledged = 0;  ///< These bytes are in the queue, sent or not.
  bool is_window_open = false;       ///< The peer has room for them.
};
SendQueue send_queue_of(int socket);
/// Makes close(2) discard the queue, instead of sending it on.
void discard_on_close(int socket);

}  // namespace chordfs
