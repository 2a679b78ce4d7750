#include "proto/rpc/os/inspection.h"

#include <spdlog/spdlog.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>

#include "proto/base/activity_report.h"
#include "proto/base/at_end.h"

namespace chordfs {

namespace {
constexpr Duration kLookEvery = 1s;

sigset_t only_usr1() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGUSR1);
  return signals;
}
}  // namespace

void Inspection::hold_signal() {
  // The signal is blocked, not handled. A handler would go with the Inspection, and a signal that comes between then
  // and the end of the process would kill the process.
  const auto signals = only_usr1();
  sigprocmask(SIG_BLOCK, &signals, nullptr);
}

Inspection::Inspection(Runtime& runtime) : runtime_(runtime), signals_(runtime.executor()) {
  const auto signals = only_usr1();
  const int descriptor = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
  if (descriptor >= 0) {
    signals_.assign(descriptor);
    listen();
  } else {
    spdlog::warn("cannot handle SIGUSR1: {}", std::strerror(errno));
  }
  look_for_late_calls(runtime_.now());
}

Inspection::~Inspection() {
  runtime_.cancel(next_look_);
}

void Inspection::listen() {
  signals_.async_wait(boost::asio::posix::descriptor_base::wait_read, [this](boost::system::error_code error) {
    if (error) return;  // The Inspection has been destroyed.
    signalfd_siginfo signal;
    bool came = false;
    while (read(signals_.native_handle(), &signal, sizeof signal) == sizeof signal) came = true;
    if (came) log_all();
    listen();
  });
}

void Inspection::log_all() {
  // The administrator who sent SIGUSR1 wants an answer even while the program starts and logs only what goes wrong.
  const auto level = spdlog::get_level();
  const AtEnd as_before([level] { spdlog::set_level(level); });
  spdlog::set_level(std::min(level, spdlog::level::info));
  const auto lines = activity_report(runtime_.activities(), runtime_.now());
  spdlog::info("SIGUSR1: the next {} lines list the calls and background tasks that are in progress", lines.size());
  for (const auto& line : lines) spdlog::info("  {}", line);
  std::string counts;
  for (const auto& [what, count] : runtime_.counts().all())
    counts += fmt::format("{}{} {}", counts.empty() ? "" : ", ", count, what);
  if (!counts.empty()) spdlog::info("  totals since the start: {}", counts);
}

void Inspection::look_for_late_calls(Time planned) {
  const auto now = runtime_.now();
  // If this look itself comes late, the program was stopped or had no processor. Its calls may end as soon as they get
  // their turn, so they are not logged yet.
  if (now < planned + kLookEvery)
    for (const auto& line : late_calls(runtime_.activities(), now))
      if (const auto left_out = limiter_.admit("late", now))
        spdlog::warn("slow call: {}{}", line,
                     *left_out == 0 ? "" : fmt::format(" (and {} that were not logged)", *left_out));
  const auto next = now + kLookEvery;
  next_look_ = runtime_.schedule(next, [this, next] { look_for_late_calls(next); });
}

}  // namespace chordfs
