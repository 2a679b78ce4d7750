#include "fuse/mount/restart/line.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "fuse/mount/restart/fd_passing.h"

namespace chordfs::mount {

Line::Line() {
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends_.data()) != 0)
    throw std::system_error(errno, std::generic_category(), "socketpair");
}

Line::~Line() {
  for (const int end : ends_)
    if (end >= 0) close(end);
}

void Line::send(int descriptor) {
  close(std::exchange(ends_[0], -1));
  // This fails if the keeper was killed. The server goes on without one.
  send_packet(ends_[1], {.text = "device", .descriptors = {descriptor}});
}

int Line::receive() {
  close(std::exchange(ends_[1], -1));
  const auto packet = receive_packet(ends_[0]);
  return packet && !packet->descriptors.empty() ? packet->descriptors.front() : -1;
}

}  // namespace chordfs::mount
