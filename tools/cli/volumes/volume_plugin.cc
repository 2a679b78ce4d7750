// chordfs volume-plugin serves Docker and Podman on a Unix socket. Each connection gets a process of its own, so that
// the removal of a large volume, or an arc without a majority, holds up no other request.

#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <csignal>
#include <filesystem>
#include <memory>
// Beast 1.83 uses std::aligned_storage, which C++23 deprecates.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>
#pragma GCC diagnostic pop

#include "proto/base/process/state_directory.h"
#include "proto/rpc/tcp/incoming_limits.h"
#include "proto/wire/posix/names.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/text.h"
#include "tools/cli/volumes/volume_protocol.h"

namespace chordfs::cli {
namespace {

using UnixSockets = boost::asio::local::stream_protocol;

struct PluginAsked {
  std::string directory = "/var/lib/chordfs-volumes";
  std::string socket = "/run/docker/plugins/chordfs.sock";
  std::string notes;
};

/// Several plugins may share the notes, so each pair of socket and directory has a folder of its own.
KnownVolumes known_volumes_of(const PluginAsked& asked) {
  const auto state = state_directory();
  if (asked.notes.empty() && state.empty()) return KnownVolumes();
  const auto normal = [](const std::string& path) { return (std::filesystem::absolute(path) / "").lexically_normal(); };
  const auto key = name_hash(normal(asked.socket).string() + normal(asked.directory).string());
  const auto notes = asked.notes.empty() ? state / "chordfs-notes" : normal(asked.notes);
  return KnownVolumes(notes / fmt::format("volumes-{:016x}", key));
}

/// Forks, and returns true in the child, which ends with the plugin. An engine keeps its connection, and would not turn
/// to an upgraded plugin otherwise.
bool fork_plugin_child(boost::asio::io_context& io, UnixSockets::acceptor& acceptor) {
  io.notify_fork(boost::asio::execution_context::fork_prepare);
  const pid_t parent = ::getpid();
  const bool is_child = ::fork() == 0;
  io.notify_fork(is_child ? boost::asio::execution_context::fork_child : boost::asio::execution_context::fork_parent);
  if (!is_child) return false;
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (::getppid() != parent) ::_exit(kDone);
  std::ignore = std::signal(SIGCHLD, SIG_DFL);
  acceptor.close();
  return true;
}

[[noreturn]] void keep_refreshing_known(const VolumeStore& store) {
  constexpr unsigned kRefreshSeconds = 10;
  for (std::string reported;; ::sleep(kRefreshSeconds)) {
    const auto refreshed = store.refresh_known();
    const auto problem = refreshed ? std::string() : refreshed.error().context;
    if (!problem.empty() && problem != reported)
      fmt::print(stderr, "chordfs volume-plugin: cannot save the names of the volumes: {}\n", problem);
    reported = problem;
  }
}

void serve_connection(UnixSockets::socket& socket, const VolumeStore& store) {
  namespace http = boost::beast::http;
  boost::beast::flat_buffer buffer;
  for (boost::system::error_code ended; !ended;) {
    http::request<http::string_body> request;
    if (http::read(socket, buffer, request, ended); ended) return;
    auto reply = answer_volume_request(store, request.target(), request.body());
    http::response<http::string_body> response(static_cast<http::status>(reply.status), request.version());
    response.set(http::field::content_type, "application/vnd.docker.plugins.v1+json");
    response.body() = std::move(reply.body);
    response.prepare_payload();
    http::write(socket, response, ended);
  }
}

/// Errors: busy, if another plugin serves there. Throws if the socket cannot be made.
Result<UnixSockets::acceptor> listen_for_engines(boost::asio::io_context& io, const std::filesystem::path& path) {
  std::filesystem::create_directories(std::filesystem::absolute(path).parent_path());
  const UnixSockets::endpoint address(path.string());
  boost::system::error_code nobody;
  if (UnixSockets::socket{io}.connect(address, nobody); !nobody)
    return {Errc::busy, printable(path.string()) + ": another plugin is already listening on this socket"};
  if (std::filesystem::is_socket(path)) std::filesystem::remove(path);
  // Whoever can connect can remove all volumes, so the socket is for the plugin's user alone.
  const auto before = ::umask(S_IRWXG | S_IRWXO);
  UnixSockets::acceptor acceptor(io, address);
  ::umask(before);
  return acceptor;
}

int run_plugin(const PluginAsked& asked, const Shared& shared) {
  if (!shared.via.empty() || shared.plain)
    return wrong_usage(shared, "--via and --plain do not apply: the mount at DIR determines the ring");
  // The removal of a volume takes a descriptor for each level of its tree.
  raise_open_files_limit();
  const auto known = known_volumes_of(asked);
  const VolumeStore store(std::filesystem::absolute(asked.directory), known);
  boost::asio::io_context io(1);
  // A plugin that knows volumes must serve without the ring too, or Docker would replace them by local ones.
  const auto mounted = known.all().empty() ? store.check_mounted() : Result<void>();
  auto acceptor = mounted ? listen_for_engines(io, asked.socket) : mounted.error();
  if (!acceptor) {
    fmt::print(stderr, "chordfs volume-plugin: {}\n", acceptor.error().context);
    return kFailed;
  }
  fmt::print(stderr, "serving the volumes in {} at {}\n", printable(asked.directory), printable(asked.socket));
  sd_notify(0, "READY=1");
  // The kernel reaps the children.
  std::ignore = std::signal(SIGCHLD, SIG_IGN);
  if (fork_plugin_child(io, *acceptor)) keep_refreshing_known(store);
  for (;;) {
    auto socket = acceptor->accept();
    if (!fork_plugin_child(io, *acceptor)) continue;
    serve_connection(socket, store);
    return kDone;
  }
}

}  // namespace

void add_volume_plugin(Program& program) {
  auto asked = std::make_shared<PluginAsked>();
  const auto sub = add(program,
                       {.name = "volume-plugin",
                        .what = "Serves the directories of a mount as volumes to Docker and Podman",
                        .example = "chordfs volume-plugin /mnt/dht/volumes",
                        .json = ""},
                       [asked](const Shared& shared) { return run_plugin(*asked, shared); });
  sub.option("DIR", asked->directory, "A directory on a ChordFS mount (default: " + asked->directory + ")");
  sub.option("--socket", asked->socket,
             "The socket at which Docker or Podman finds the plugin (default: " + asked->socket + ")")
      .value_name("PATH");
  sub.option(
         "--notes", asked->notes,
         "Directory that caches volume names, for use while the ring is unreachable (default: /var/lib/chordfs-notes "
         "for root, else $XDG_STATE_HOME/chordfs-notes)")
      .from_environment("CHORDFS_NOTES")
      .value_name("FOLDER");
}

}  // namespace chordfs::cli
