// chordfs-mount: shows a ring as a directory. Here only the parts are put together.

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <exception>
#include <filesystem>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/caller/rights.h"
#include "fuse/mount/disk_cache/local_disk_cache.h"
#include "fuse/mount/kernel/owners.h"
#include "fuse/mount/restart/keeper.h"
#include "fuse/mount/restart/replace.h"
#include "fuse/mount/restart/takeover.h"
#include "fuse/mount/serve/serve.h"
#include "fuse/mount/serve/work.h"
#include "fuse/mount/startup/launch.h"
#include "fuse/mount/startup/mount_options.h"
#include "fuse/mount/startup/mount_point.h"
#include "fuse/mount/startup/options.h"
#include "fuse/mount/startup/unmount_helper.h"
#include "proto/base/process/memory.h"
#include "proto/base/process/private_process.h"
#include "proto/client/introductions.h"
#include "proto/client/ring_client.h"
#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/os/inspection.h"
#include "proto/rpc/os/lasting_signals.h"
#include "proto/rpc/tcp/tcp_transport.h"

namespace chordfs::mount {
namespace {

constexpr Duration kAskAgainAfter = 1s;
/// Most blocks that wait for the disk cache are also in the memory cache, with which they share their bytes.
constexpr std::uint64_t kCachePerQueuedByte = 4;
/// A user who asks for a smaller cache cares more for memory than for speed.
constexpr std::uint64_t kHugePagesFromCacheBytes = 64U << 20;

std::string joined(const std::vector<Endpoint>& endpoints) {
  std::string all;
  for (const auto& endpoint : endpoints) all.append(all.empty() ? "" : ", ").append(endpoint.text());
  return all;
}

Failure not_connected(const Error& error, const std::vector<Endpoint>& via) {
  switch (error.code) {
    case Errc::bad_message:
      return {Exit::not_chordfs,
              fmt::format("the program at {} is not a ChordFS node, or not in a ring yet", joined(via)), true};
    case Errc::wrong_version:
    case Errc::wrong_ring:
      return {Exit::not_chordfs, error.context};
    case Errc::not_permitted:
      return {Exit::failed, error.context};
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::unavailable:
      return {Exit::unreachable, fmt::format("no node answered at {}: is chordfs-node running there?", joined(via)),
              true};
    default:
      // A node is busy while it starts.
      return {Exit::failed, error.text(), error.code == Errc::busy};
  }
}

/// How this mount is called in the ring's list of sessions.
std::string session_name(const Options& options) {
  char host[256] = "";
  gethostname(host, sizeof host - 1);
  return fmt::format("{}:{}", host, options.mount_point);
}

/// What the parts of one server share.
struct Server {
  Runtime& runtime;
  asio::signal_set& signals;
  Launch& launch;
  Kept& kept;
};

void begin_to_serve(Launch& launch, const Options& options) {
  launch.detach();
  // With this option a mount is to end with the process that was started, which is the keeper.
  if (std::ranges::count(options.fuse, "auto_unmount") > 0) prctl(PR_SET_PDEATHSIG, SIGTERM);
}

awaitable<Unanswered> resume(FileSystem& files, Kept& kept, const Options& options) {
  auto unanswered = find_unanswered(kept.memos(), kept.device(), kept.control().crashes);
  std::set<CallNumber> waiting;
  for (const auto& [call, memo] : unanswered) waiting.insert(call);
  if (!connection_dead(kept.device())) files.client().set_timeout(options.timeout);
  co_await files.resume(session_name(options), std::move(waiting));
  co_return unanswered;
}

awaitable<Problem> run_filesystem(Server server, Client& client, const Options& options) {
  auto& kept = server.kept;
  std::optional<LocalDiskCache> disk_cache;
  FileSystem files(client, options.cache_bytes, &kept.memos());
  if (!options.cache_dir.empty())
    files.use_disk_cache(
        disk_cache.emplace(server.runtime,
                           CacheDirectory(options.cache_dir, options.cache_dir_bytes.value_or(kCacheDirBytesDefault),
                                          kept.control().ring.bytes()),
                           options.cache_bytes / kCachePerQueuedByte, !kept.resumes()));
  if (options.write_back.value_or(false)) files.own_directories();
  if (has_parent()) files.work_for_csi();
  Problem problem;
  Unanswered unanswered;
  if (kept.resumes())
    unanswered = co_await resume(files, kept, options);
  else if (const auto started = co_await files.start(session_name(options)); !started)
    problem = Failure{Exit::failed,
                      fmt::format("the ring answers, but the mount cannot open a session: {}", started.error().text()),
                      started.code() != Errc::not_permitted};
  // If the last server died after the unmount, this one only sends what that had left.
  const bool serves = !problem && !(kept.resumes() && connection_dead(kept.device()));
  client.set_timeout(serves ? options.timeout : Duration());
  if (serves) {
    if (!(mount_flags(options.fuse) & (MS_NOATIME | MS_RDONLY))) files.keep_access_times();
    if (!(mount_flags(options.fuse) & MS_RDONLY)) files.defragment_on_read();
    problem = co_await serve(server.runtime, files, kept, std::move(unanswered), server.signals, options,
                             [&] { begin_to_serve(server.launch, options); });
  }
  co_await files.stop();
  if (disk_cache) co_await disk_cache->flush();
  if (const auto flushed = files.final_flush(); !flushed && !problem)
    problem = Failure{Exit::failed, fmt::format("{}: {}", options.mount_point, flushed.error().context)};
  // The memos go with the filesystem.
  if (!problem || !problem->may_pass) kept.ends();
  co_return problem;
}

/// Whoever may only read mounts read-only: then programs hear of it from the kernel, as on any read-only file system.
Options suited(Options options, Guard& guard, const Uuid& ring) {
  guard.settle(ring);
  if (const auto key = guard.keyring().find(ring); key && (*key)->says.role == Role::ro && !guard.calls_plain())
    options.fuse.emplace_back("ro");
  return options;
}

awaitable<Problem> run_client(Server server, Transport& transport, Guard& guard, const Options& options) {
  auto& runtime = server.runtime;
  auto& kept = server.kept;
  auto via = options.via;
  if (!options.ring.empty() && !kept.resumes()) {
    auto doors = co_await doors_of(options.ring, runtime, transport, via);
    if (!doors) co_return not_connected(doors.error(), options.via);
    via = *std::move(doors);
  }
  RingClient client(runtime, transport, std::move(via));
  client.health().set_own_zone(options.zone);
  client.tell_work([&runtime, name = session_name(options)] { return work_of(runtime.counts(), name); });
  client.when_shut_out([&options](const Error& error) {
    spdlog::error("{}: the ring refuses this mount, and all its calls fail: {}", options.mount_point, error.context);
  });
  Result<void> connected;
  if (!kept.resumes()) {
    connected = co_await client.connect();
    kept.connected(client.ring());
  }
  Problem problem;
  if (connected)
    problem = co_await run_filesystem(server, client, suited(options, guard, kept.control().ring));
  else
    problem = not_connected(connected.error(), options.via);
  co_await client.stop();
  co_return problem;
}

awaitable<Problem> run_when_ring_serves(Server server, Transport& transport, Guard& guard, const Options& options) {
  using namespace asio::experimental::awaitable_operators;
  auto& runtime = server.runtime;
  for (const auto until = runtime.now() + options.wait;;) {
    auto problem = co_await run_client(server, transport, guard, options);
    if (!problem || !problem->may_pass || runtime.now() >= until) co_return problem;
    auto pause = runtime.sleep(kAskAgainAfter) || server.signals.async_wait(asio::use_awaitable);
    const auto first = co_await std::move(pause);
    if (first.index() != 0) co_return problem;
  }
}

/// For whoever moves log files away: after SIGHUP a new one is begun.
awaitable<void> reopen_log(asio::signal_set& hangups, Options options) {
  for (;;) {
    co_await hangups.async_wait(asio::use_awaitable);
    if (!options.log_file.empty()) continue_log(options);
  }
}

awaitable<Problem> run_transport(Server server, asio::signal_set& hangups, const Options& options) {
  auto& runtime = server.runtime;
  Keyring keyring(Keyring::usual_directory());
  Guard guard(runtime, keyring);
  guard.speak_plain(options.plain);
  TcpTransport transport(runtime, "chordfs-mount " CHORDFS_VERSION, &guard);
  TaskGroup upkeep(runtime);
  upkeep.spawn("keep memory while busy", keep_memory_while_busy(runtime));
  upkeep.spawn("wait for a new log", reopen_log(hangups, options));
  auto problem = co_await run_when_ring_serves(server, transport, guard, options);
  upkeep.stop();
  co_await upkeep.join();
  co_await transport.stop();
  co_return problem;
}

Problem run(const Options& options, Launch& launch, Kept& kept) {
  if (!kept.memos().complete())
    return Failure{
        Exit::failed,
        fmt::format(
            "the previous mount process had too little memory to hand over its state: unmount {} and mount it again",
            options.mount_point)};
  if (is_mapped_to_false_root())
    return Failure{Exit::failed,
                   "owners cannot be translated in nested user namespaces, so this user's files would belong to root: "
                   "mount outside, and bind the mount into this namespace"};
  asio::io_context io(1);
  AsioRuntime runtime(io, AsioRuntime::Suspension::counts);
  const Inspection inspection(runtime);
  // From here on these signals do not kill the process, but make it unmount. One that comes before the mount exists
  // waits until it does, which takes only a limited time.
  asio::signal_set signals(io, SIGINT), hangups(io);
  if (!has_parent()) signals.add(SIGTERM);
  // Who shows its log on a terminal ends with that.
  (options.foreground && options.log_file.empty() && !has_parent() ? signals : hangups).add(SIGHUP);
  survive_signals({SIGINT, SIGTERM, SIGHUP});
  Kept::handles_signals();
  Problem problem;
  std::exception_ptr thrown;
  asio::co_spawn(io, run_transport({runtime, signals, launch, kept}, hangups, options),
                 [&](std::exception_ptr error, Problem result) {
                   thrown = error;
                   problem = std::move(result);
                   io.stop();
                 });
  io.run();
  if (thrown) std::rethrow_exception(thrown);
  return problem;
}

Problem check(Options& options) {
  if (auto problem = check_fuse(geteuid() == 0)) return problem;
  const auto contents = options.nonempty ? Contents::may_be_anything : Contents::must_be_empty;
  if (auto problem = check_mount_point(options.mount_point, contents)) return problem;
  return check_cache_dir(options.cache_dir, options.mount_point);
}

/// The exit code of what is done without a server.
int report(const Problem& problem, StartedBy caller) {
  if (problem) fmt::print(stderr, "chordfs-mount: {}\n", problem->text);
  return exit_code(problem ? problem->exit : Exit::ok, caller);
}

/// Servers look for keys after the mount has left the directory in which it was started.
void fix_place_of_keys() {
  std::error_code unknown;
  const auto directory = std::filesystem::absolute(Keyring::usual_directory(), unknown);
  if (!unknown) setenv("CHORDFS_KEYS", directory.c_str(), 1);
}

/// When process 1 of a PID namespace ends, Linux kills all others in it. Nothing could then send the journal, and
/// umount(2) does not wait for that. Only systemd, or the mount itself, ends in an orderly way as process 1.
bool ends_with_container() {
  constexpr ino_t kFirstPidNamespace = 0xEFFFFFFC;  // This is PROC_PID_INIT_INO of Linux.
  struct stat own{};
  if (::stat("/proc/self/ns/pid", &own) != 0 || own.st_ino == kFirstPidNamespace) return false;
  return getpid() != 1 && text_of("/proc/1/comm") != "systemd\n";
}

bool uses_write_back(const Options& options) {
  if (mount_flags(options.fuse) & (MS_DIRSYNC | MS_SYNCHRONOUS)) return false;
  return options.write_back.value_or(!ends_with_container());
}

int keep(Options& options, Launch launch, char** argv) {
  const auto failed = [&](const Failure& failure) {
    launch.failed(failure);
    return exit_code(failure.exit, options.caller);
  };
  try {
    return Keeper(options, launch, argv).run([&](Kept& kept) {
      const auto problem = run(options, launch, kept);
      return problem ? failed(*problem) : exit_code(Exit::ok, options.caller);
    });
  } catch (const std::exception& error) {
    return failed({Exit::failed, error.what()});
  }
}

int main(int argc, char** argv) {
  if (is_unmount_helper(argv[0])) return run_unmount_helper({argv + 1, argv + argc});
  keep_private(027);
  if (const auto answer = Keeper::answer_question(argc, argv)) return *answer;
  auto parsed = parse_command_line(argc, argv);
  const auto caller = caller_of(argv[0]);
  if (auto* exit = std::get_if<Exit>(&parsed)) return exit_code(*exit, caller);
  auto& options = std::get<Options>(parsed);
  options.write_back = uses_write_back(options);
  if (options.cache_bytes < kHugePagesFromCacheBytes) disable_huge_pages();
  if (Keeper::is_replacement()) return keep(options, Launch::go_on(), argv);
  if (options.nothing) return exit_code(Exit::ok, caller);
  // The server need not know of the kernel's flags: if the mount is read-only, the kernel itself refuses to write.
  if (options.remount) return report(change_flags(options.mount_point, options.fuse, caller), caller);
  if (options.replace) return report(replace_program(options.mount_point), caller);
  auto problem = check(options);
  if (!problem) problem = start_log(options);
  if (problem) return report(problem, caller);
  std::signal(SIGPIPE, SIG_IGN);
  fix_place_of_keys();
  return keep(options, Launch::begin(options), argv);
}

}  // namespace
}  // namespace chordfs::mount

bool chordfs::shares_one_arena() {
  return true;
}

int main(int argc, char** argv) {
  chordfs::Inspection::hold_signal();
  return chordfs::mount::main(argc, argv);
}
