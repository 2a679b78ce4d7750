#include "fuse/mount/serve/killed_calls.h"

#include <fmt/format.h>

#include <cerrno>
#include <csignal>
#include <fstream>
#include <string>
#include <utility>

#include "fuse/mount/restart/unanswered.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {

namespace {
constexpr Duration kLookEvery = 200ms;

/// The kernel gives SIGKILL to every thread of a process that a signal ends, whichever that was.
bool is_killed(pid_t thread) {
  std::ifstream status(fmt::format("/proc/{}/status", thread));
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("SigPnd:")) return std::stoull(line.substr(7), nullptr, 16) >> (SIGKILL - 1) & 1U;
  return false;
}
}  // namespace

awaitable<void> KilledCalls::stop() {
  tasks_.stop();
  co_await tasks_.join();
  device_ = -1;
}

awaitable<void> KilledCalls::watch(std::uint64_t number, pid_t process, awaitable<void> call) {
  calls_[number] = process;
  const AtEnd end([this, number] { calls_.erase(number); });
  co_await std::move(call);
}

void KilledCalls::interrupted(std::uint64_t number) {
  if (runs() && calls_.contains(number)) tasks_.spawn("wait for a killed process", answer_if_killed(number));
}

awaitable<void> KilledCalls::answer_if_killed(std::uint64_t number) {
  for (auto call = calls_.find(number); call != calls_.end(); call = calls_.find(number)) {
    if (is_killed(call->second)) {
      // If the call has just been answered, the kernel refuses this.
      answer_with_error(device_, number, EINTR);
      co_return;
    }
    co_await runtime_.sleep(kLookEvery);
  }
}

}  // namespace chordfs::mount
