#include "proto/rpc/tcp/send_queue.h"

#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

namespace chordfs {

SendQueue send_queue_of(int socket) {
  tcp_info info{};
  socklen_t size = sizeof info;
  int queued = 0;
  if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || ioctl(socket, SIOCOUTQ, &queued) != 0) return {};
  const bool is_window_open = info.tcpi_unacked > 0 || info.tcpi_snd_wnd >= info.tcpi_snd_mss;
  return {info.tcpi_delivered, static_cast<std::uint64_t>(queued), is_window_open,
          is_window_open && queued > 0 && info.tcpi_unacked == 0};
}

/// Setting this option flushes pending output, also if it was set before (tcp(7)).
void push_send_queue(int socket) {
  const int on = 1;
  (void)setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

void discard_on_close(int socket) {
  const linger at_once{.l_onoff = 1, .l_linger = 0};
  (void)setsockopt(socket, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

}  // namespace chordfs
