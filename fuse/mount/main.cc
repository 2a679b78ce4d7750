// chordfs-mount: shows a ring as a directory. Here only the parts are put together.

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <unistd.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <exception>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/launch.h"
#include "fuse/mount/mount_options.h"
#include "fuse/mount/mount_point.h"
#include "fuse/mount/options.h"
#include "fuse/mount/serve.h"
#include "fuse/mount/work.h"
#include "proto/base/memory.h"
#include "proto/base/private_process.h"
#include "proto/client/introductions.h"
#include "proto/client/ring_client.h"
#include "proto/rpc/asio_runtime.h"
#include "proto/rpc/inspection.h"
#include "proto/rpc/tcp_transport.h"

namespace chordfs::mount {
namespace {

std::string joined(const std::vector<Endpoint>& endpoints) {
  std::string all;
  for (const auto& endpoint : endpoints) all.append(all.empty() ? "" : ", ").append(endpoint.text());
  return all;
}

Failure not_connected(const Error& error, const std::vector<Endpoint>& via) {
  switch (error.code) {
    case Errc::bad_message:
      return {Exit::not_chordfs,
              fmt::format("what answered at {} is not a ChordFS node, or not in a ring yet", joined(via))};
    case Errc::wrong_version:
    case Errc::wrong_ring:
      return {Exit::not_chordfs, error.context};
    case Errc::not_permitted:
      return {Exit::failed, error.context};
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::unavailable:
      return {Exit::unreachable, fmt::format("no node answered at {}: is chordfs-node running there?", joined(via))};
    default:
      return {Exit::failed, error.text()};
  }
}

/// How this mount is called in the ring's list of sessions.
std::string session_name(const Options& options) {
  char host[256] = "";
  gethostname(host, sizeof host - 1);
  return fmt::format("{}:{}", host, options.mount_point);
}

awaitable<Problem> run_filesystem(Runtime& runtime, Client& client, asio::signal_set& signals, const Options& options,
                                  Launch& launch) {
  FileSystem files(client, options.cache_bytes);
  if (!(mount_flags(options.fuse) & (MS_DIRSYNC | MS_SYNCHRONOUS))) files.own_directories();
  auto started = co_await files.start(session_name(options));
  if (started && !(mount_flags(options.fuse) & (MS_NOATIME | MS_RDONLY))) files.keep_access_times();
  Problem problem;
  client.wait_for_majorities(started && options.hard);
  if (started)
    problem = co_await serve(runtime, files, signals, options.mount_point, libfuse_options(options, geteuid() == 0),
                             [&launch] { launch.serving(); });
  else
    problem = Failure{Exit::failed, fmt::format("the ring answers, but gives no session: {}", started.error().text())};
  co_await files.stop();
  co_return problem;
}

/// Whoever may only read mounts read-only: then programs hear of it from the kernel, as on any read-only file system.
Options suited(Options options, Guard& guard, const Uuid& ring) {
  guard.settle(ring);
  if (const auto key = guard.keyring().find(ring); key && (*key)->says.role == Role::ro && !guard.calls_plain())
    options.fuse.emplace_back("ro");
  return options;
}

awaitable<Problem> run_client(Runtime& runtime, Transport& transport, Guard& guard, asio::signal_set& signals,
                              const Options& options, Launch& launch) {
  auto via = options.via;
  if (!options.ring.empty()) {
    auto doors = co_await doors_of(options.ring, runtime, transport, via);
    if (!doors) co_return not_connected(doors.error(), options.via);
    via = *std::move(doors);
  }
  RingClient client(runtime, transport, std::move(via));
  client.tell_work([&runtime, name = session_name(options)] { return work_of(runtime.counts(), name); });
  auto connected = co_await client.connect();
  Problem problem;
  if (connected)
    problem = co_await run_filesystem(runtime, client, signals, suited(options, guard, client.ring()), launch);
  else
    problem = not_connected(connected.error(), options.via);
  co_await client.stop();
  co_return problem;
}

/// For whoever moves log files away: after SIGHUP a new one is begun.
awaitable<void> reopen_log(asio::signal_set& hangups, Options options) {
  for (;;) {
    co_await hangups.async_wait(asio::use_awaitable);
    if (options.log_file.empty()) continue;
    const auto level = spdlog::get_level();
    if (auto problem = start_log(options)) spdlog::error("{}", problem->text);
    spdlog::set_level(level);
  }
}

awaitable<Problem> run_transport(Runtime& runtime, asio::signal_set& signals, asio::signal_set& hangups,
                                 const Options& options, Launch& launch) {
  Keyring keyring(Keyring::usual_directory());
  Guard guard(runtime, keyring);
  guard.speak_plain(options.plain);
  TcpTransport transport(runtime, "chordfs-mount " CHORDFS_VERSION, &guard);
  TaskGroup upkeep(runtime);
  upkeep.spawn("keep memory while busy", keep_memory_while_busy(runtime));
  upkeep.spawn("wait for a new log", reopen_log(hangups, options));
  auto problem = co_await run_client(runtime, transport, guard, signals, options, launch);
  upkeep.stop();
  co_await upkeep.join();
  co_await transport.stop();
  co_return problem;
}

Problem run(const Options& options, Launch& launch) {
  asio::io_context io;
  AsioRuntime runtime(io);
  const Inspection inspection(runtime);
  // From here on these signals do not kill the process, but make it unmount. One that comes before the mount exists
  // waits until it does, which takes only a limited time.
  asio::signal_set signals(io, SIGINT, SIGTERM), hangups(io);
  // Who shows its log on a terminal ends with that.
  (options.foreground && options.log_file.empty() ? signals : hangups).add(SIGHUP);
  Problem problem;
  std::exception_ptr thrown;
  asio::co_spawn(io, run_transport(runtime, signals, hangups, options, launch),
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
  return check_mount_point(options.mount_point, options.nonempty ? Contents::may_be_anything : Contents::must_be_empty);
}

/// Changes only the kernel's flags. The process that serves the mount need not know of them: if the mount is read-only,
/// the kernel itself refuses to write.
int remount(const Options& options) {
  auto problem = change_flags(options.mount_point, options.fuse, options.caller);
  if (!problem) return exit_code(Exit::ok, options.caller);
  fmt::print(stderr, "chordfs-mount: {}\n", problem->text);
  return exit_code(problem->exit, options.caller);
}

int main(int argc, char** argv) {
  keep_private(027);
  auto parsed = parse_command_line(argc, argv);
  const auto caller = caller_of(argv[0]);
  if (auto* exit = std::get_if<Exit>(&parsed)) return exit_code(*exit, caller);
  auto& options = std::get<Options>(parsed);
  if (options.nothing) return exit_code(Exit::ok, caller);
  if (options.remount) return remount(options);
  auto problem = check(options);
  if (!problem) problem = start_log(options);
  if (problem) {
    fmt::print(stderr, "chordfs-mount: {}\n", problem->text);
    return exit_code(problem->exit, caller);
  }
  std::signal(SIGPIPE, SIG_IGN);
  auto launch = Launch::begin(options);
  try {
    problem = run(options, launch);
  } catch (const std::exception& error) {
    problem = Failure{Exit::failed, error.what()};
  }
  if (!problem) return exit_code(Exit::ok, caller);
  launch.failed(*problem);
  return exit_code(problem->exit, caller);
}

}  // namespace
}  // namespace chordfs::mount

int main(int argc, char** argv) {
  chordfs::Inspection::hold_signal();
  return chordfs::mount::main(argc, argv);
}
