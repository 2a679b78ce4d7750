#include "fuse/mount/restart/keeper.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <optional>

#include "fuse/mount/restart/fd_passing.h"
#include "fuse/mount/restart/replace.h"
#include "fuse/mount/restart/takeover.h"
#include "proto/base/text/words.h"

namespace chordfs::mount {

namespace {
/// Not that of the program: `pkill -9 chordfs-mount` is to be a pause.
constexpr const char* kProcessName = "chordfs-keeper";
constexpr const char* kQuestion = "--reads-memory-format";
/// Not 0, with which many a program ends that does not know the question.
constexpr int kYes = 42;
constexpr unsigned kAnswerSeconds = 5;
constexpr std::uint32_t kCrashesMax = 5;
constexpr int kLooksForStatus = 100, kLookMilliseconds = 2, kForkAgainMilliseconds = 200;

// ---- Signals ----

constexpr std::array kPassedOn = {SIGINT, SIGTERM, SIGHUP, SIGUSR1};
std::atomic<pid_t> present_server = 0;
/// A signal to unmount, of which a server that has died may not have heard.
std::atomic<int> ending_signal = 0;

void pass_on(int signal) {
  const int before = errno;
  if (signal == SIGINT || signal == SIGTERM) ending_signal = signal;
  kill(present_server, signal);
  errno = before;
}

void pass_on_from_parent(int /*signal*/, siginfo_t* sent, void* /*context*/) {
  if (sent->si_pid == getppid()) pass_on(SIGINT);
}

std::atomic<bool> hands_over = false;
/// This dead server has a thread that waits in the kernel. The present server must live until it has released that.
std::atomic<pid_t> stuck_server = 0;

/// A parent that has died sends its signal only once, and a stuck server puts the hand-over off.
std::optional<timer_t> handover_timer;

void make_handover_timer() {
  sigevent event{.sigev_signo = kHandOverSignal, .sigev_notify = SIGEV_SIGNAL};
  if (timer_t made{}; timer_create(CLOCK_MONOTONIC, &event, &made) == 0) handover_timer = made;
}

void kill_for_handover(int /*signal*/) {
  const int before = errno;
  constexpr itimerspec kAgain{.it_value = {.tv_sec = 1}};
  if (handover_timer) timer_settime(*handover_timer, 0, &kAgain, nullptr);
  if (stuck_server == 0 || waitpid(stuck_server, nullptr, WNOHANG) != 0) {
    hands_over = true;
    kill(present_server, SIGKILL);
  }
  errno = before;
}

/// `server` 0: there is none, and signals wait.
void pass_signals_to(pid_t server) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : kPassedOn) sigaddset(&signals, signal);
  if (has_parent()) sigaddset(&signals, kHandOverSignal);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  if (has_parent() && !handover_timer) make_handover_timer();
  if (has_parent()) std::signal(kHandOverSignal, kill_for_handover);
  present_server = server;
  for (const int signal : kPassedOn) std::signal(signal, server == 0 ? SIG_DFL : pass_on);
  if (server == 0) return;
  if (has_parent()) {
    struct sigaction action{};
    action.sa_sigaction = pass_on_from_parent;
    action.sa_flags = SA_SIGINFO | SA_RESTART;
    sigaction(SIGTERM, &action, nullptr);
  }
  if (ending_signal != 0) kill(server, ending_signal);
  sigprocmask(SIG_UNBLOCK, &signals, nullptr);
}

// ---- Processes ----

void make_robust(pthread_mutex_t& mutex) {
  pthread_mutexattr_t attributes;
  pthread_mutexattr_init(&attributes);
  pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
  pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
  pthread_mutex_init(&mutex, &attributes);
  pthread_mutexattr_destroy(&attributes);
}

void wait_until_unlocked(pthread_mutex_t& mutex) {
  if (pthread_mutex_lock(&mutex) == EOWNERDEAD) pthread_mutex_consistent(&mutex);
  pthread_mutex_unlock(&mutex);
}

/// A record lock outlasts exec(2) and is not inherited by servers, so it stands for exactly one keeper.
void wait_for_earlier_keeper(const MemoryFile& memory) {
  struct flock lock{.l_type = F_WRLCK};
  TEMP_FAILURE_RETRY(fcntl(memory.descriptor(), F_SETLKW, &lock));
}

bool has_children() {
  pid_t reaped = 0;
  while ((reaped = waitpid(-1, nullptr, WNOHANG)) > 0) continue;
  return reaped == 0;
}

/// As waitpid(2) gives it. Nothing: one of its threads still waits in the kernel; a later call clears it away.
std::optional<int> status_of_dead(pid_t server) {
  for (int look = 0; look < kLooksForStatus; ++look) {
    int status = 0;
    if (waitpid(-1, &status, WNOHANG) == server) return status;
    poll(nullptr, 0, kLookMilliseconds);
  }
  return std::nullopt;
}

std::string how_it_ended(int status) {
  return WIFSIGNALED(status) ? fmt::format("by signal {}", WTERMSIG(status))
                             : fmt::format("with code {}", WEXITSTATUS(status));
}

bool reads_our_memory(const std::string& program) {
  const auto format = std::to_string(kMemoryFormat);
  const pid_t child = fork();
  if (child == 0) {
    alarm(kAnswerSeconds);
    execl(program.c_str(), "chordfs-mount", kQuestion, format.c_str(), nullptr);
    _exit(1);
  }
  int status = 0;
  return child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == kYes;
}

/// Returns -1 if the environment variable holds no number.
int descriptor_in(const char* variable) {
  int descriptor = -1;
  if (const char* number = std::getenv(variable)) std::from_chars(number, number + std::strlen(number), descriptor);
  return descriptor;
}

int inherit(const char* variable) {
  const int descriptor = descriptor_in(variable);
  unsetenv(variable);
  fcntl(descriptor, F_SETFD, FD_CLOEXEC);
  return descriptor;
}

/// Returns the path by which this program was started. Its symbolic links stay, because an upgrade may change them.
std::string own_program() {
  std::error_code unknown;
  const auto* typed = reinterpret_cast<const char*>(getauxval(AT_EXECFN));  // NOLINT(performance-no-int-to-ptr)
  const auto path = std::filesystem::absolute(typed != nullptr ? typed : "", unknown);
  return std::filesystem::equivalent(path, "/proc/self/exe", unknown) ? path.string() : running_program();
}
}  // namespace

bool Keeper::is_replacement() {
  return std::getenv(kMemoryVariable) != nullptr;
}

std::optional<int> Keeper::answer_question(int argc, char** argv) {
  if (argc != 3 || std::strcmp(argv[1], kQuestion) != 0) return std::nullopt;
  return argv[2] == std::to_string(kMemoryFormat) ? kYes : 1;
}

Keeper::Keeper(Options& options, Launch& launch, char** argv)
    : options_(options),
      launch_(launch),
      argv_(argv),
      program_(own_program()),
      memory_(is_replacement() ? MemoryFile(inherit(kMemoryVariable)) : MemoryFile::create(options.cache_bytes)),
      control_(memory_.control()),
      device_(inherit(kDeviceVariable)) {
  wait_for_earlier_keeper(memory_);
  if (device_ >= 0) {
    // The server of a killed keeper may still run.
    wait_until_unlocked(control_.alive);
    control_.crashes = 0;
    options_.mount_point = control_.mount_point.get();
    options_.log_file = control_.log_file.get();
    control_.why_not_replaced.set("");
    continue_log(options_);
  } else {
    std::array<char, 16> name{};
    prctl(PR_GET_NAME, name.data());
    control_.process_name.set(name.data());
    control_.mount_point.set(options_.mount_point);
    control_.log_file.set(options_.log_file);
  }
  prctl(PR_SET_NAME, kProcessName);
  std::signal(SIGCHLD, SIG_DFL);
}

int Keeper::run(const Serve& serve) {
  // The last server had begun to end, and has dropped its memos.
  if (control_.state == Control::State::ended) return exit_code(Exit::failed, options_.caller);
  const pid_t keeper = getpid();
  pass_signals_to(0);
  for (;;) {
    make_robust(control_.alive);
    control_.state = Control::State::young;
    Line line;
    std::fflush(nullptr);
    const pid_t server = fork();
    if (server == 0) return be_server(serve, line, keeper);
    if (server > 0) {
      watch(server, line);
      if (const auto code = after(server)) return *code;
    } else if (device_ < 0) {
      throw std::system_error(errno, std::generic_category(), "fork");
    } else if (++control_.crashes >= kCrashesMax) {
      return give_up();
    } else {
      poll(nullptr, 0, kForkAgainMilliseconds);
    }
  }
}

int Keeper::be_server(const Serve& serve, Line& line, pid_t keeper) {
  prctl(PR_SET_NAME, control_.process_name.get().c_str());
  // Launch::detach() ends this for the first server, once it serves.
  if (device_ < 0) prctl(PR_SET_PDEATHSIG, unmount_signal());
  Kept kept(memory_, line, device_, keeper);
  return serve(kept);
}

void Keeper::watch(pid_t server, Line& line) {
  pass_signals_to(server);
  if (const int device = line.receive(); device >= 0) {
    const int before = std::exchange(device_, device);
    if (before >= 0) {
      close(before);
    } else {
      launch_.serving();
      if (const int parent = descriptor_in(kParentVariable); parent >= 0)
        send_packet(parent, {.text = "serving", .descriptors = {memory_.descriptor(), device_}});
    }
  }
  wait_until_unlocked(control_.alive);
  pass_signals_to(0);
}

std::optional<int> Keeper::after(pid_t server) {
  const auto state = control_.state.load();
  if (state == Control::State::ended || device_ < 0) return end(server);
  const auto status = status_of_dead(server);
  stuck_server = status ? 0 : server;
  // A stuck server would keep its container from ending, and so the next keeper from starting.
  if (hands_over.exchange(false) && !has_children()) return kHandedOver;
  continue_log(options_);
  if (state == Control::State::replace) {
    control_.crashes = 0;
    control_.why_not_replaced.set(ending_signal != 0 ? "it is being unmounted" : replace());
    return std::nullopt;
  }
  const bool crashed = status && !(WIFSIGNALED(*status) && WTERMSIG(*status) == SIGKILL);
  control_.crashes = !crashed ? 0 : state == Control::State::settled ? 1 : control_.crashes + 1;
  if (control_.crashes >= kCrashesMax) return give_up();
  spdlog::warn("mount process {} has ended {}: a new process takes over the mount at {}", server,
               status ? how_it_ended(*status) : "suddenly", options_.mount_point);
  return std::nullopt;
}

int Keeper::end(pid_t server) {
  // Calls of programs that still use a mount which is out of the tree end only when nobody has the device open.
  if (device_ >= 0) close(device_);
  int status = 0;
  waitpid(server, &status, 0);
  const bool meant = control_.state == Control::State::ended;
  if (meant && WIFEXITED(status)) return WEXITSTATUS(status);
  if (!meant)
    launch_.failed(
        {Exit::failed, fmt::format("the mount process ended {} before the mount was ready", how_it_ended(status))});
  return exit_code(Exit::failed, options_.caller);
}

int Keeper::give_up() {
  close(device_);
  launch_.failed(
      {Exit::failed, fmt::format("{0} mount processes have crashed in a row; their unsent changes are lost, and all "
                                 "calls now fail. Unmount {1} (fusermount3 -u {1}) and mount it again",
                                 kCrashesMax, shell_word(options_.mount_point))});
  return exit_code(Exit::failed, options_.caller);
}

std::string Keeper::replace() {
  if (!reads_our_memory(program_))
    return fmt::format("{} cannot be run, or cannot take over a mount of version " CHORDFS_VERSION, program_);
  spdlog::info("the program {} takes over the mount at {}", program_, options_.mount_point);
  bequeath(kMemoryVariable, memory_.descriptor());
  bequeath(kDeviceVariable, device_);
  execv(program_.c_str(), argv_);
  auto why = fmt::format("{}: {}", program_, std::strerror(errno));
  for (const auto* variable : {kMemoryVariable, kDeviceVariable}) inherit(variable);
  return why;
}

}  // namespace chordfs::mount
