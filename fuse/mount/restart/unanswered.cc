#include "fuse/mount/restart/unanswered.h"

#include <poll.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace chordfs::mount {

namespace {
constexpr std::uint32_t kCrashesOfOneRequest = 2;

/// Asks the kernel to repeat the request's interrupt (fuse_dev_do_write(), since Linux 4.20). It does so if there was
/// one, says EINVAL if there was none, and ENOENT if it waits for no answer.
bool is_waited_for(int device, CallNumber call) {
  const int refusal = answer_with_error(device, call | 1, EAGAIN);
  return refusal == 0 || refusal == EINVAL;
}
}  // namespace

fuse_in_header header_in(const fs::Memo& memo) {
  fuse_in_header header{};
  std::memcpy(&header, memo.body().data(), sizeof header);
  return header;
}

bool is_call(std::uint32_t opcode) {
  return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT;
}

int answer_with_error(int device, CallNumber call, int error) {
  const fuse_out_header answer{.len = sizeof answer, .error = -error, .unique = call};
  return ::write(device, &answer, sizeof answer) < 0 ? errno : 0;
}

bool connection_dead(int device) {
  pollfd asked{.fd = device, .events = 0, .revents = 0};
  return poll(&asked, 1, 0) == 1 && (asked.revents & POLLERR);
}

Unanswered find_unanswered(fs::Memos& memos, int device, std::uint32_t crashes) {
  Unanswered found;
  for (auto& memo : memos.inherit(memo::Head::kRequest)) {
    const auto header = header_in(memo);
    if (header.len == 0 || !is_call(header.opcode) || !is_waited_for(device, header.unique)) continue;
    auto head = memo.head();
    head.mutable_request()->set_crashes(std::min(head.request().crashes() + 1, crashes));
    // A program that waits for a lock is there at every crash.
    if (head.request().crashes() >= kCrashesOfOneRequest && header.opcode != FUSE_SETLKW) {
      spdlog::error(
          "a FUSE request (opcode {}) for inode {} was in flight during two crashes of the mount: process {} gets EIO",
          header.opcode, header.nodeid, header.pid);
      answer_with_error(device, header.unique, EIO);
      continue;
    }
    memos.replace(memo, head, memo.text().substr(0, header.len));
    found[header.unique] = std::move(memo);
  }
  return found;
}

}  // namespace chordfs::mount
