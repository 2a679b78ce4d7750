#include "tools/cli/frame/session.h"

#include <fmt/format.h>
#include <unistd.h>

#include <boost/asio/signal_set.hpp>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <tuple>

#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/frame/known_nodes.h"
#include "tools/cli/frame/node_file.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
/// A signal within this time of the first is taken for the same, as `timeout` sends two, and people press twice.
constexpr Duration kQuickCleanupMax = 1s;

/// After the work, whether or not it went well: nothing cancels it.
struct Afterwards {
  std::function<awaitable<void>(bool well)> run = {};
  const Undo* undo = nullptr;
};

/// An Entrance is one way into a ring. If its ring is known, no other may answer there.
struct Entrance {
  std::vector<Endpoint> nodes;
  Uuid ring = {};
};

/// Returns the ways to try, in their order. Nodes that the user has named are the only way.
Result<std::vector<Entrance>> entrances_of(const Shared& shared) {
  const char* variable = std::getenv("CHORDFS_VIA");
  const std::string named = !shared.via.empty() ? shared.via : variable != nullptr ? variable : "";
  std::vector<Entrance> entrances;
  if (auto likely = parse_endpoints(shared.likely_via); likely && shared.via.empty())
    entrances.push_back({.nodes = *std::move(likely)});
  const auto local = node_of_machine();
  TRY(auto nodes, parse_endpoints(!named.empty() ? named : !local.empty() ? local : std::to_string(kPortDefault)));
  entrances.push_back({.nodes = nodes});
  if (auto known =
          named.empty() && !shared.plain ? known_ring(Keyring(Keyring::usual_directory()), nodes) : std::nullopt)
    entrances.push_back({.nodes = std::move(known->nodes), .ring = known->ring});
  return entrances;
}

void complain(const std::string& subcommand, const std::string& text) {
  fmt::print(stderr, "chordfs {}: {}\n", subcommand, text);
}

Error not_connected(const Error& error, const std::string& via) {
  switch (error.code) {
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::unavailable:
      return {
          Errc::unreachable,
          fmt::format(
              "no node answered at {}: is chordfs-node running there? To ask another node, use --via or $CHORDFS_VIA",
              via)};
    case Errc::busy:  // The node is starting.
      return {Errc::unreachable, error.context};
    default:
      return error;
  }
}

/// Contexts are for people; the code's name is for programs.
std::string line_of(const Error& error) {
  return error.context.empty() ? error.text() : error.context;
}

class Run {
 public:
  Run(AsioRuntime& runtime, const Shared& shared, const Entrance& entrance)
      : runtime_(runtime),
        name_(shared.name),
        anchors_(shared.anchors),
        entrance_(entrance),
        signals_(runtime.executor(), SIGINT, SIGTERM),
        ring_(runtime, entrance.nodes),
        tasks_(runtime) {
    ring_.guard.speak_plain(shared.plain);
    // nohup(1) has set it to be ignored.
    if (struct sigaction action{}; sigaction(SIGHUP, nullptr, &action) != 0 || action.sa_handler != SIG_IGN)
      signals_.add(SIGHUP);
  }

  awaitable<Result<int>> all(const KeyWork& work, const Afterwards& afterwards) {
    tasks_.spawn("wait for signals", wait_for_signal());
    tasks_.spawn("work", perform(work));
    auto result = co_await result_.wait();
    tasks_.stop();
    co_await tasks_.join();
    if (afterwards.run) {
      TaskGroup watchers(runtime_);
      watchers.spawn("announce the cleanup", announce(*afterwards.undo));
      watchers.spawn("wait for signals", give_up_at_signal(*afterwards.undo, result.code() == Errc::cancelled));
      const bool has_succeeded = result && *result == kDone;
      co_await afterwards.run(has_succeeded);
      watchers.stop();
      co_await watchers.join();
    }
    signals_.clear();  // From here on a signal ends the process.
    co_await ring_.stop();
    co_return result;
  }

  bool has_connected() const { return has_connected_; }

 private:
  awaitable<void> wait_for_signal() {
    co_await signals_.async_wait(asio::use_awaitable);
    result_.set(Error{Errc::cancelled, "interrupted"});
  }

  awaitable<void> announce(const Undo& undo) {
    co_await runtime_.sleep(kQuickCleanupMax);
    if (!undo.pending().empty()) complain(name_, "cleaning up: another signal would leave that unfinished");
  }

  awaitable<void> give_up_at_signal(const Undo& undo, bool was_interrupted) {
    const auto ignored_until = runtime_.now() + (was_interrupted ? kQuickCleanupMax : 0s);
    int signal = 0;
    do signal = co_await signals_.async_wait(asio::use_awaitable);
    while (runtime_.now() < ignored_until);
    for (const auto& what : undo.pending()) complain(name_, fmt::format("could not {}: interrupted", what));
    signals_.clear();
    std::ignore = std::raise(signal);
  }

  awaitable<void> perform(const KeyWork& work) {
    auto connected = co_await client_.connect();
    if (connected && !entrance_.ring.empty() && client_.ring() != entrance_.ring)
      connected = Error{Errc::unreachable, "the nodes at these addresses now belong to another ring"};
    if (!connected) {
      result_.set(not_connected(connected.error(), text_of(entrance_.nodes)));
      co_return;
    }
    has_connected_ = true;
    for (const auto& anchor : anchors_) {
      if (anchor.ring.empty() || anchor.ring == client_.ring().bytes()) continue;
      result_.set(
          Error{Errc::invalid, fmt::format("{} belongs to another ring than the node at {}: give paths of one ring "
                                           "only, and name a running node of it with --via",
                                           printable(anchor.local), text_of(entrance_.nodes))});
      co_return;
    }
    auto result = co_await work(client_, ring_.guard);
    remember_nodes(ring_.keyring, client_.ring(), client_.peers());
    result_.set(std::move(result));
  }

  Runtime& runtime_;
  const std::string name_;
  const std::vector<Anchor> anchors_;
  const Entrance& entrance_;
  bool has_connected_ = false;
  asio::signal_set signals_;
  Connection ring_;
  RingClient& client_ = ring_.client;
  OneShot<Result<int>> result_;
  TaskGroup tasks_;
};

int run(const Shared& shared, const KeyWork& work, const Afterwards& afterwards) {
  const auto entrances = entrances_of(shared);
  if (!entrances) {
    complain(shared.name, entrances.error().context);
    return kWrongUsage;
  }
  Result<int> result = kFailed;
  for (const auto& entrance : *entrances) {
    asio::io_context io(1);
    AsioRuntime runtime(io);
    Run all(runtime, shared, entrance);
    result = run_to_end(io, all.all(work, afterwards));
    if (all.has_connected() || result.code() != Errc::unreachable) break;
  }
  if (result) return *result;
  if (shared.is_service && result.code() == Errc::cancelled) return kDone;
  complain(shared.name, line_of(result.error()));
  return code_of(result.error());
}

awaitable<Result<void>> check_anchor(FileSystem& files, Anchor anchor) {
  const auto found = co_await resolve(files, anchor.path, LastLink::keep);
  if (found ? found->ino() == anchor.ino : found.code() != Errc::not_found && found.code() != Errc::not_directory)
    co_return found ? Result<void>() : found.error();
  co_return Error{Errc::invalid,
                  fmt::format("the local path {} does not match {} in the ring that this command reached: either it "
                              "was moved, or it belongs to another ring (choose the ring with --via)",
                              printable(anchor.local), printable(anchor.path))};
}

awaitable<Result<int>> start_and_work(FileSystem& files, Undo& undo, const Shared& shared, Opens opens,
                                      const FileWork& work) {
  for (const auto& anchor : shared.anchors)
    if (anchor.ino != 0) CO_TRY_VOID(co_await check_anchor(files, anchor));
  files.client().make_transient();
  if (opens == Opens::files) CO_TRY_VOID(co_await files.start(session_name()));
  co_return co_await work(files, undo);
}

}  // namespace

std::string session_name() {
  char host[256] = "";
  gethostname(host, sizeof host - 1);
  return fmt::format("{}:chordfs[{}]", host, getpid());
}

int code_of(const Error& error) {
  switch (error.code) {
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::unavailable:
      return kNotReachable;
    default:
      return kFailed;
  }
}

int with_client(const Shared& shared, ClientWork work) {
  return run(shared, [&](RingClient& client, Guard&) { return work(client); }, {});
}

int with_keys(const Shared& shared, KeyWork work) {
  return run(shared, work, {});
}

int with_files(const Shared& shared, Opens opens, FileWork work) {
  if (shared.wrong_path) {
    complain(shared.name, shared.wrong_path->context);
    return kFailed;
  }
  std::optional<FileSystem> files;
  Undo undo;
  auto connected = [&](RingClient& client, Guard&) {
    files.emplace(client);
    return start_and_work(*files, undo, shared, opens, work);
  };
  auto afterwards = [&](bool well) -> awaitable<void> {
    if (!files) co_return;
    if (well) undo.dismiss();
    co_await undo.run(*files, [&](const std::string& what, const Error& error) {
      complain(shared.name, fmt::format("could not {}: {}", what, line_of(error)));
    });
    co_await files->stop();
    files.reset();  // Before the client that it stands on.
  };
  return run(shared, connected, {afterwards, &undo});
}

int with_client_and_files(const Shared& shared, TreeWork work) {
  return with_files(shared, Opens::nothing,
                    [&](FileSystem& files, Undo&) { return work(dynamic_cast<RingClient&>(files.client()), files); });
}

}  // namespace chordfs::cli
