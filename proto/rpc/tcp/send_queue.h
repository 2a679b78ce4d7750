#pragma once
// These functions look into the kernel's send queue of a TCP socket. They stand apart because <linux/tcp.h> cannot be
// included beside Asio. Thread: any.

#include <cstdint>

namespace chordfs {

struct SendQueue {
  /// This counts segments, also those behind a gap: on a full link one may be lost again and again while others arrive.
  std::uint64_t acknowledged = 0;
  std::uint64_t unacknowledged = 0;  ///< These bytes are in the queue, sent or not.
  bool is_window_open = false;       ///< The peer has room for them.
  bool is_held_locally = false;      ///< None is in flight, although the peer has room.
};
SendQueue send_queue_of(int socket);
/// Makes the kernel try now to send what is queued, within the limits of congestion control.
void push_send_queue(int socket);
/// Makes close(2) discard the queue, instead of sending it on.
void discard_on_close(int socket);

}  // namespace chordfs
