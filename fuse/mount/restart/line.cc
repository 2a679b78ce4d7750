#include "fuse/mount/restart/line.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

namespace chordfs::mount {

namespace {
/// One byte, with room for one descriptor beside it.
struct Parcel {
  char byte = 0;
  iovec data{.iov_base = &byte, .iov_len = 1};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> beside{};
  msghdr message{.msg_iov = &data, .msg_iovlen = 1, .msg_control = beside.data(), .msg_controllen = beside.size()};
};
}  // namespace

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
  Parcel parcel;
  auto* header = CMSG_FIRSTHDR(&parcel.message);
  header->cmsg_level = SOL_SOCKET;
  header->cmsg_type = SCM_RIGHTS;
  header->cmsg_len = CMSG_LEN(sizeof descriptor);
  std::memcpy(CMSG_DATA(header), &descriptor, sizeof descriptor);
  // This fails if the keeper was killed. The server goes on without one.
  TEMP_FAILURE_RETRY(sendmsg(ends_[1], &parcel.message, MSG_NOSIGNAL));
}

int Line::receive() {
  close(std::exchange(ends_[1], -1));
  Parcel parcel;
  int descriptor = -1;
  if (TEMP_FAILURE_RETRY(recvmsg(ends_[0], &parcel.message, MSG_CMSG_CLOEXEC)) <= 0) return descriptor;
  if (const auto* header = CMSG_FIRSTHDR(&parcel.message))
    std::memcpy(&descriptor, CMSG_DATA(header), sizeof descriptor);
  return descriptor;
}

}  // namespace chordfs::mount
