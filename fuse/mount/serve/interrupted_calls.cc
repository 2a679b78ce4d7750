#include "fuse/mount/serve/interrupted_calls.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/caller/signals.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/restart/unanswered.h"

namespace chordfs::mount {

namespace {
constexpr Duration kLookEvery = 250ms;
/// With the time that it takes to notice an outage, this outlasts a failover.
constexpr Duration kStalledAfter = 1s;
constexpr Duration kCleanUpWithin = 10s;

/// Programs repeat a call after EINTR, which would double a change that has happened.
bool is_repeatable(std::uint32_t opcode) {
  constexpr auto kOpcodes = std::to_array<std::uint32_t>(
      {FUSE_LOOKUP, FUSE_GETATTR, FUSE_READLINK, FUSE_OPEN, FUSE_READ, FUSE_READDIR, FUSE_READDIRPLUS, FUSE_STATFS,
       FUSE_GETXATTR, FUSE_LISTXATTR, FUSE_GETLK, FUSE_SETLK, FUSE_SETLKW, FUSE_LSEEK});
  return std::ranges::count(kOpcodes, opcode) > 0;
}

/// The error of a read for a page fault would be a SIGBUS.
bool is_page_fault(const fuse_in_header& call) {
  return call.opcode == FUSE_READ && system_call_of(static_cast<pid_t>(call.pid)).value_or(SystemCall()).number < 0;
}
}  // namespace

void InterruptedCalls::start(int device) {
  device_ = device;
  tasks_.spawn("answer interrupted calls", watch());
}

awaitable<void> InterruptedCalls::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void InterruptedCalls::interrupted(CallNumber call) {
  if (device_ >= 0) calls_[call].is_interrupted = true;
}

int InterruptedCalls::error_for(const fuse_in_header& request, bool is_interrupted, bool is_stalled) {
  const auto thread = static_cast<pid_t>(request.pid);
  const auto now = files_.client().runtime().now();
  if (request.opcode == FUSE_RELEASE || request.opcode == FUSE_RELEASEDIR) return 0;
  // The kernel does not interrupt read-ahead, for which the thread may be waiting.
  const auto signal = is_interrupted || (is_stalled && request.opcode == FUSE_READ)
                          ? pending_signal_in(status_of(thread))
                          : PendingSignal::other;
  // After another error of a lookup the kernel detaches what is mounted below the name, before 2023 even after EINTR.
  if (signal == PendingSignal::fatal) return request.opcode == FUSE_LOOKUP ? ENOMEM : EINTR;
  if (!is_stalled) return 0;
  if (signal == PendingSignal::termination) terminating_[thread] = now + kCleanUpWithin;
  // Any signal ends the wait for a lock, and the kernel restarts that call where the program has asked for it.
  if (is_interrupted && request.opcode == FUSE_SETLKW) return EINTR;
  if (!terminating_.contains(thread) || is_page_fault(request)) return 0;
  // Without a signal, a program would repeat the call after each EINTR and never reach the timeout.
  if (signal == PendingSignal::termination && is_repeatable(request.opcode)) return EINTR;
  if (files_.client().timeout() == kNoTimeout) return 0;
  return request.opcode == FUSE_LOOKUP ? ENOMEM : EIO;
}

awaitable<void> InterruptedCalls::watch() {
  auto& runtime = files_.client().runtime();
  for (;;) {
    co_await runtime.sleep(kLookEvery);
    const bool has_outage = files_.client().has_outage();
    if (calls_.empty() && !has_outage) continue;
    auto earlier = std::exchange(calls_, {});
    const auto now = runtime.now();
    std::erase_if(terminating_, [&](const auto& one) { return now >= one.second; });
    for (const auto& request : requests_.unanswered()) {
      if (!has_outage && !earlier.contains(request.unique)) continue;
      auto& call = calls_[request.unique] = earlier[request.unique];
      if (!has_outage || call.looks == 0) call.stalls_at = now + kStalledAfter;
      // Most calls end by themselves before they are seen again.
      if (call.looks++ == 0) continue;
      if (call.error == 0) {
        call.error = error_for(request, call.is_interrupted, now >= call.stalls_at);
        if (call.error != 0) call.answer_at = files_.abandon(request.unique);
      }
      const auto thread = static_cast<pid_t>(request.pid);
      // The kernel refuses all answers but the first.
      if (now >= call.answer_at) {
        if (answer_with_error(device_, request.unique, call.error) == 0 && terminating_.contains(thread))
          terminating_[thread] = now + kCleanUpWithin;
      } else if (has_outage && request.opcode == FUSE_FLUSH && is_exiting(thread)) {
        answer_with_error(device_, request.unique, EINTR);
      }
    }
  }
}

}  // namespace chordfs::mount
