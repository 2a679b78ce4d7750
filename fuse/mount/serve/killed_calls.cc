#include "fuse/mount/serve/killed_calls.h"

#include <fmt/format.h>

#include <cerrno>
#include <csignal>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>

#include "fuse/mount/restart/unanswered.h"

namespace chordfs::mount {

namespace {
/// A call is answered when it is seen for the second time. Most end by themselves before that.
constexpr Duration kLookEvery = 250ms;

/// The kernel turns a fatal signal into SIGKILL for every thread, unless it dumps core or another signal is pending.
bool is_killed(pid_t thread) {
  std::uint64_t pending = 0, harmless = 0;
  for (const int signal : {SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH})
    harmless |= std::uint64_t{1} << (signal - 1);
  std::ifstream status(fmt::format("/proc/{}/status", thread));
  for (std::string line; std::getline(status, line);) {
    const auto field = line.substr(0, line.find(':'));
    const auto value = [&] { return std::stoull(line.substr(field.size() + 1), nullptr, 16); };
    if (field == "SigPnd" || field == "ShdPnd") pending |= value();
    if (field == "SigBlk" || field == "SigIgn" || field == "SigCgt") harmless |= value();
    // A debugger may discard any other signal.
    if (field == "TracerPid" && value() != 0) harmless |= ~(std::uint64_t{1} << (SIGKILL - 1));
  }
  return (pending & ~harmless) != 0;
}

/// A process that closes its files as it exits has no signal pending any more.
bool is_exiting(pid_t thread) {
  constexpr unsigned kExiting = 4;  // PF_EXITING
  constexpr int kFieldsBeforeFlags = 6;
  std::ifstream file(fmt::format("/proc/{}/stat", thread));
  std::string line;
  std::getline(file, line);
  std::istringstream fields(line.substr(line.rfind(')') + 1));
  for (int i = 0; i < kFieldsBeforeFlags; ++i) fields >> line;
  unsigned flags = 0;
  return fields >> flags && (flags & kExiting) != 0;
}
}  // namespace

void KilledCalls::start(int device) {
  device_ = device;
  tasks_.spawn("answer the calls of killed processes", watch());
}

awaitable<void> KilledCalls::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void KilledCalls::interrupted(CallNumber call) {
  if (device_ >= 0) interrupted_.insert(call);
}

awaitable<void> KilledCalls::watch() {
  auto& runtime = files_.client().runtime();
  for (std::set<CallNumber> seen;;) {
    co_await runtime.sleep(kLookEvery);
    const auto earlier = std::exchange(seen, {});
    const bool has_outage = files_.client().has_outage();
    if (interrupted_.empty() && !has_outage) continue;
    for (const auto& call : requests_.unanswered()) {
      seen.insert(call.unique);
      if (!earlier.contains(call.unique)) continue;
      const auto thread = static_cast<pid_t>(call.pid);
      if (interrupted_.contains(call.unique) && !abandoned_.contains(call.unique) && is_killed(thread))
        abandoned_[call.unique] = files_.abandon(call.unique);
      const auto abandoned = abandoned_.find(call.unique);
      // If the call has just been answered, the kernel refuses this.
      if ((abandoned != abandoned_.end() && runtime.now() >= abandoned->second) ||
          (has_outage && call.opcode == FUSE_FLUSH && is_exiting(thread)))
        answer_with_error(device_, call.unique, EINTR);
    }
    std::erase_if(abandoned_, [&](const auto& call) { return !seen.contains(call.first); });
    std::erase_if(interrupted_, [&](CallNumber call) { return !seen.contains(call); });
  }
}

}  // namespace chordfs::mount
