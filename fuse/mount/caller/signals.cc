#include "fuse/mount/caller/signals.h"

#include <csignal>
#include <fstream>
#include <initializer_list>
#include <sstream>
#include <string>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

namespace {
std::uint64_t signal_set(std::initializer_list<int> signals) {
  std::uint64_t set = 0;
  for (const int signal : signals) set |= std::uint64_t{1} << (signal - 1);
  return set;
}
}  // namespace

/// The kernel turns a fatal signal into SIGKILL for every thread, unless it dumps core or another signal is pending.
PendingSignal pending_signal_in(std::string_view status) {
  const auto value = [&](std::string_view line) {
    std::uint64_t bits = 0;
    fields_in(status, line) >> std::hex >> bits;
    return bits;
  };
  const auto pending = (value("SigPnd") | value("ShdPnd")) & ~(value("SigBlk") | value("SigIgn"));
  auto survived =
      value("SigCgt") | signal_set({SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH});
  // A debugger may discard any other signal.
  if (value("TracerPid") != 0) survived |= ~signal_set({SIGKILL});
  if ((pending & ~survived) != 0) return PendingSignal::fatal;
  return (pending & signal_set({SIGINT, SIGQUIT, SIGTERM})) != 0 ? PendingSignal::termination : PendingSignal::other;
}

bool is_exiting(pid_t thread) {
  constexpr unsigned kExiting = 4;  // PF_EXITING
  constexpr int kFieldsBeforeFlags = 6;
  std::ifstream file(proc_path(thread, "stat"));
  std::string line;
  std::getline(file, line);
  std::istringstream fields(line.substr(line.rfind(')') + 1));
  for (int i = 0; i < kFieldsBeforeFlags; ++i) fields >> line;
  unsigned flags = 0;
  return fields >> flags && (flags & kExiting) != 0;
}

}  // namespace chordfs::mount
