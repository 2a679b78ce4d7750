// chordfs-node: wires the real Runtime, Transport and Disk to a Node, and ends it on SIGTERM, SIGINT or by itself.
#include <spdlog/sinks/stdout_color_sinks.h>
#include <spdlog/spdlog.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <optional>
#include <string>

#include "daemon/main/entrance.h"
#include "daemon/main/identity_host.h"
#include "daemon/main/note_keeper.h"
#include "daemon/main/options.h"
#include "daemon/main/start.h"
#include "daemon/main/store_replacement.h"
#include "daemon/main/twins.h"
#include "daemon/node/node.h"
#include "daemon/store/files/damaged_records.h"
#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/os_error.h"
#include "daemon/web/web.h"
#include "proto/base/process/log_format.h"
#include "proto/base/process/memory.h"
#include "proto/base/process/private_process.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/os/inspection.h"
#include "proto/rpc/os/lasting_signals.h"
#include "proto/rpc/stream/reach.h"
#include "proto/rpc/tcp/tcp_transport.h"

namespace chordfs {
namespace {

/// This variable tells the program that it has restarted itself.
constexpr const char* kRestarted = "CHORDFS_NODE_RESTARTED";

/// What decides whether the program goes on after its node has ended.
struct Outcome {
  std::optional<Error> damage;   ///< The metadata database is damaged.
  std::optional<Served> served;  ///< This is set if the node has served.
  bool has_io_error = false;
  bool is_told_to_stop = false;
};

/// `ended` is set here or by wait_for_node(): the program stops at a signal, or when the node ends.
awaitable<void> wait_for_signal(asio::signal_set& signals, OneShot<Result<void>> ended, Outcome& outcome) {
  co_await signals.async_wait(asio::use_awaitable);
  spdlog::info("stopping");
  outcome.is_told_to_stop = true;
  ended.set(Result<void>());
}

awaitable<void> wait_for_node(Node& node, OneShot<Result<void>> ended) {
  ended.set(co_await node.ended());
}

constexpr int kFailed = 1;
constexpr int kNotReachable = 3;

/// A signal that nobody waits for must not get lost in a restart.
void exit_at_signals() {
  for (const int signal : {SIGTERM, SIGINT}) std::signal(signal, [](int) { ::_exit(kFailed); });
}

int exit_code_of(const Error& error) {
  switch (error.code) {
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::unavailable:
    case Errc::bad_message:
    case Errc::wrong_version:
      return kNotReachable;
    default:
      return kFailed;
  }
}

/// For the person who typed the command: one line without the time and level that a log has.
void complain(const Error& error) {
  std::fprintf(stderr, "chordfs-node: %s\n", printable(error.context.empty() ? error.text() : error.context).c_str());
}

awaitable<void> wait_for_twin(Twins& twins, const Node& node, OneShot<Result<void>> ended) {
  ended.set(co_await twins.watch(node));
}

/// Options that were given and that say something else than the ring, which was made otherwise.
std::string without_effect(const NodeOptions& options, const Ring& ring) {
  const std::map<std::string, bool> differs = {{"--arcs", options.arc_bits != ring.arc_bits()},
                                               {"--positions", options.positions != ring.positions()},
                                               {"--replicas", options.replicas != ring.replicas()},
                                               {"--durability", options.relaxed != ring.relaxed()}};
  std::string names;
  for (const auto& name : options.of_new_rings)
    if (differs.at(name)) names.append(names.empty() ? "" : ", ").append(name);
  return names;
}

/// A node works as well without its page, so it does not end for that.
std::unique_ptr<Web> show_on_web(Runtime& runtime, Node& node, const NodeOptions& options) {
  if (!options.web) return nullptr;
  auto names = own_names();
  names.insert(names.end(), {options.self.host, options.listen.host, options.web->host});
  names.insert(names.end(), options.web_names.begin(), options.web_names.end());
  auto web = std::make_unique<Web>(
      runtime, std::move(names),
      Web::Sources{.client = node.make_client(), .status = [&node] { return node.status({}); }, .memory = memory_held});
  if (auto listens = web->listen(*options.web); !listens)
    spdlog::warn("the status page and metrics are off: {} (see --web)", listens.error().context);
  else
    spdlog::info("status page on http://{}/", options.web->text());
  return web;
}

awaitable<int> run(Runtime& runtime, TcpTransport& transport, Prepared& prepared, Node& node,
                   const NodeOptions& options, const IdentityNote& note, Outcome& outcome) {
  auto& disk = *prepared.disk;
  asio::signal_set signals(runtime.executor(), SIGTERM, SIGINT);
  survive_signals({SIGTERM, SIGINT});
  OneShot<Result<void>> ended;
  TaskGroup waiting(runtime);
  waiting.spawn("wait for signals", wait_for_signal(signals, ended, outcome));
  auto started = transport.listen(options.listen.host, options.listen.port);
  if (started) started = co_await node.start([&ended] { return ended.ready(); });
  Result<void> result = started;
  std::optional<Twins> twins;
  std::unique_ptr<Web> web;
  NoteKeeper notes(runtime, node, note);
  if (started) {
    spdlog::set_level(options.verbose ? spdlog::level::debug : spdlog::level::info);
    notes.write();
    Uuid identity;
    Uuid::parse(node.self().node(), identity);
    twins.emplace(runtime, transport, identity, options.self, std::move(prepared.served_at));
    if (auto kept = co_await remember_addresses(disk, twins->addresses()); !kept)
      spdlog::warn("{}", kept.error().text());
    web = show_on_web(runtime, node, options);
    const auto reach = options.listen != options.self
                           ? "it listens on " + options.listen.text()
                           : reach_note(options.self.host, address_here(options.self.host), own_addresses());
    spdlog::info("node {} serving on {}, {}, ring {}, data in {}{}{}",
                 node.self().node().empty() ? "" : hex(node.self().node()).substr(0, 8), options.self.text(),
                 node.how_started(), node.ring_id().brief(), options.data.string(), reach.empty() ? "" : "; ", reach);
    if (const auto names = without_effect(options, *node.ring()); !names.empty())
      spdlog::warn(
          "{} ignored: ring {} was created with another value, and the option takes effect only when a ring is "
          "created{}",
          names, node.ring_id().brief(), names.contains("--replicas") ? "; see chordfs replicas" : "");
    if (const auto keys = directory_of_keys(options.data); keys != Keyring::usual_directory())
      spdlog::warn(
          "the keys are stored in {0}, because the default directory is not writable: set CHORDFS_KEYS={0} for other "
          "programs",
          printable(keys.string()));
    if (node.ring()->admission() == wire::EVERYBODY)
      spdlog::warn(
          "ring {} has no keys, so anyone who reaches this port can read, change and delete everything: run \"chordfs "
          "secure\"",
          node.ring_id().brief());
    sd_notify(0, "READY=1");  // Does nothing unless systemd has started this program.
    waiting.spawn("note the ring", notes.keep());
    waiting.spawn("look for twins", wait_for_twin(*twins, node, ended));
    waiting.spawn("wait for the node", wait_for_node(node, ended));
    result = co_await ended.wait();
    if (result) co_await node.drain();
    notes.write();
    outcome.served = notes.noted();
    outcome.has_io_error = result.code() == Errc::io_error;
    if (notes.noted().left) std::ignore = co_await remember_left(disk, notes.noted().ring, notes.noted().peers);
  }
  if (result.code() == Errc::corrupt || outcome.has_io_error) exit_at_signals();
  if (web) co_await web->stop();
  co_await transport.stop();
  co_await node.stop();
  waiting.stop();
  co_await waiting.join();
  if (twins) co_await twins->stop();
  if (started.code() == Errc::cancelled && ended.ready()) co_return 0;
  // A new node may also find the marker of a further disk corrupt.
  if (result.code() == Errc::corrupt && (started || prepared.comes_back || disk.damage())) {
    outcome.damage = result.error();
    co_return kFailed;
  }
  if (!started) {
    complain(started.error());
    co_return exit_code_of(started.error());
  }
  if (!result) {
    spdlog::error("{}", result.error().text());
    co_return kFailed;
  }
  spdlog::info("stopped");
  co_return 0;
}

int serve(NodeOptions options, Outcome& outcome) {
  asio::io_context io(1);
  AsioRuntime runtime(io);
  const Inspection inspection(runtime);
  auto limits = raised_limits();  // Raises the limit on open files, before the disk takes its share of them.
  limits.bytes_all = options.memory.connections();
  limits.bytes_to_send = options.memory.send_queues();
  Keyring keyring(directory_of_keys(options.data));
  Guard guard(runtime, keyring);
  TcpTransport transport(runtime, "chordfs-node " CHORDFS_VERSION, &guard, limits);
  const IdentityNote note(options.notes, options.data);
  auto prepared = run_to_end(io, prepare(runtime, transport, guard, options, note));
  if (!prepared) {
    run_to_end(io, transport.stop());
    complain(prepared.error());
    return prepared.code() == Errc::unreachable ? kNotReachable : kFailed;
  }
  if (prepared->damage) {
    run_to_end(io, transport.stop());
    outcome.damage = prepared->damage;
    return kFailed;
  }
  NodeConfig config{
      .self = options.self,
      .join = std::move(prepared->join),
      .arc_bits = options.arc_bits,
      .positions = options.positions,
      .replicas = options.replicas,
      .relaxed = options.relaxed,
      .boot = boot_of_the_machine(),
      .zone = options.zone,
      .host = options.host,
      .further_disks = options.further_disks,
      .capacity = options.capacity,
      .memory = options.memory,
      .open_files_max = static_cast<std::uint64_t>(sysconf(_SC_OPEN_MAX)),
      .entries_max = options.entries_max,
      .new_ring = prepared->new_ring,
      .founder = {geteuid(), getegid()},
      .guard = &guard,
      .keep_level =
          [data = options.data](std::uint32_t level) { return mark_data_directory(data, format_of_level(level)); },
      .fence = [&note](const Uuid& node) { return note.fence(node); },
      .evict_after = options.evict_after,
      .maintenance_on_stop = options.maintenance_on_stop,
      .sweep_every = options.sweep_every,
      .quarantine = options.quarantine};
  const DamagedRecords aside(options.data);
  if (const auto reason = aside.reason()) config.replaced_store = {*reason, [&aside] { aside.remove(); }};
  Node node(runtime, transport, *prepared->disk, std::move(config));
  const int code = run_to_end(io, run(runtime, transport, *prepared, node, options, note, outcome));
  // The port was taken, say: that ring never was.
  if (!prepared->new_ring.empty() && node.ring_id().empty()) keyring.remove(prepared->new_ring);
  return code;
}

Result<void> heal(const NodeOptions& options, Outcome outcome) {
  asio::io_context io(1);
  AsioRuntime runtime(io);
  Keyring keyring(directory_of_keys(options.data));
  Guard guard(runtime, keyring);
  guard.speak_plain(options.plain);
  TcpTransport transport(runtime, "chordfs-node " CHORDFS_VERSION, &guard, raised_limits());
  if (const auto noted = IdentityNote(options.notes, options.data).read(); !outcome.served && noted && *noted)
    outcome.served = (*noted)->served;
  auto replaced = run_to_end(io, replace_store(runtime, transport, options, outcome.served, *outcome.damage));
  run_to_end(io, transport.stop());
  return replaced;
}

/// The program is executed again, because RocksDB cannot close a database whose log has failed. If the disk still
/// fails, so does that start.
int serve_or_restart(NodeOptions options, char** argv) {
  std::error_code without_proc;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", without_proc);
  if (std::getenv(kRestarted) != nullptr) options.new_ring = options.new_ring_key = false;
  Outcome outcome;
  const int code = serve(options, outcome);
  if (outcome.is_told_to_stop || (!outcome.damage && !outcome.has_io_error)) return code;

  exit_at_signals();
  if (!outcome.damage) {
    spdlog::error("restarting after a disk error. Check dmesg and smartctl -a");
    ::sleep(1);
  } else if (const auto healed = heal(options, outcome)) {
    spdlog::error("the metadata database is damaged ({}). Restarting with an empty one, which the other nodes refill",
                  printable(outcome.damage->context));
  } else {
    complain(healed.error());
    if (!outcome.served) return kFailed;
  }
  ::setenv(kRestarted, "1", 1);
  ::execv(program.c_str(), argv);
  complain(os_error(errno, "restart " + program.string()));
  return kFailed;
}

}  // namespace
}  // namespace chordfs

int main(int argc, char** argv) try {
  using namespace chordfs;
  Inspection::hold_signal();
  keep_private(077);
  auto options = parse_options(argc, argv);
  if (!options) return options.error();
  auto log = spdlog::stderr_color_mt("chordfs-node");
  spdlog::set_default_logger(log);
  set_log_pattern("%Y-%m-%dT%H:%M:%S.%e %^%l%$ %*");
  // Until the node serves, complain() says what went wrong. The log would only say it a second time.
  spdlog::set_level(options->verbose ? spdlog::level::debug : spdlog::level::err);
  spdlog::flush_on(spdlog::level::info);
  return serve_or_restart(*options, argv);
} catch (const std::exception& error) {
  std::fprintf(stderr, "chordfs-node: %s\n", error.what());
  return chordfs::kFailed;
}
