#include "fuse/mount/restart/kept.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>

namespace chordfs::mount {

namespace {
constexpr Duration kSettledAfter = 2s, kTrimEvery = 5s;
}

Kept::Kept(MemoryFile& memory, Line& line, int device, pid_t keeper)
    : control_(memory.control()), line_(line), device_(device), keeper_(keeper), memos_(memory.for_memos()) {
  pthread_mutex_lock(&control_.alive);
  if (resumes()) line_.send(device);
}

void Kept::handles_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&signals, signal);
  sigprocmask(SIG_UNBLOCK, &signals, nullptr);
}

void Kept::mounted(int device, const std::string& numbers) {
  control_.device.set(numbers);
  line_.send(device);
}

std::string Kept::why_last() const {
  if (getppid() != keeper_) return "its supervisor process was killed";
  return memos_.complete() ? "" : "its shared memory is too small for all open files (see ulimit -f and -v)";
}

awaitable<void> Kept::look_after(Runtime& runtime) {
  co_await runtime.sleep(kSettledAfter);
  control_.state = Control::State::settled;
  for (std::string said;; co_await runtime.sleep(kTrimEvery)) {
    memos_.trim(MemoryFile::release);
    if (const auto why = why_last(); std::exchange(said, why) != why && !why.empty())
      spdlog::warn("the mount will not survive a crash of this process: {}. Unmount it and mount it again", why);
  }
}

std::string Kept::replace(CallNumber call) {
  if (control_.replacing_call == call) return control_.why_not_replaced.get();
  if (auto why = why_last(); !why.empty()) return why;
  control_.why_not_replaced.set("the mount process was killed while its program was being replaced");
  control_.replacing_call = call;
  control_.state = Control::State::replace;
  // The next server goes on as after a kill: so there is one way, and it is the one that is tried most.
  std::_Exit(0);
}

}  // namespace chordfs::mount
