#include "daemon/main/options.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>

#include "daemon/main/identity_host.h"
#include "daemon/node/placement/order.h"
#include "proto/base/process/command_line.h"
#include "proto/base/process/state_directory.h"
#include "proto/base/text/printable.h"
#include "proto/base/text/utf8.h"
#include "proto/base/text/words.h"
#include "proto/client/introductions.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {

/// Only this machine reaches it. Near the end of all ports it is 10000 below the node's.
Result<Endpoint> web_default(std::uint16_t port) {
  constexpr std::uint16_t kAbove = 10000, kPortMax = 65535;
  return Endpoint{std::string(kHostDefault),
                  static_cast<std::uint16_t>(port <= kPortMax - kAbove ? port + kAbove : port - kAbove)};
}

bool is_power_of_two(int number) {
  return number > 0 && (number & (number - 1)) == 0;
}

constexpr std::int64_t kSecondsMax = 366 * std::int64_t{86400};

bool is_label(const std::string& zone) {
  return zone.size() <= kZoneBytesMax && is_utf8(zone) && printable(zone) == zone;
}

/// These are the addresses as they were typed.
struct TypedAddresses {
  std::string port, peers, listen, advertise, web;
};

Error about_option(std::string_view option, const Error& error) {
  return {error.code, fmt::format("{}: {}", option, error.context)};
}

bool is_wildcard(const Endpoint& address) {
  return address.host == "0.0.0.0" || address.host == "::";
}

Result<void> read_own_addresses(const TypedAddresses& typed, NodeOptions& options) {
  const auto port = parse_endpoint(fmt::format("{}:{}", kHostDefault, trimmed(typed.port)));
  if (!port) return about_option("--port", port.error());
  const std::string_view usual = typed.advertise.empty() ? kHostDefault : "0.0.0.0";
  const auto listen = parse_listen_address(typed.listen.empty() ? usual : typed.listen, port->port);
  if (!listen) return about_option("--listen", listen.error());
  const auto self = typed.advertise.empty() ? listen : parse_endpoint(typed.advertise, port->port);
  if (!self) return about_option("--advertise", self.error());
  if (is_wildcard(*self))
    return {Errc::invalid, fmt::format("{} {}: give the specific address at which other nodes reach this one{}",
                                       typed.advertise.empty() ? "--listen" : "--advertise", self->host,
                                       typed.advertise.empty() ? ", or add --advertise=ADDR" : "")};
  options.listen = *listen;
  options.self = *self;
  return {};
}

Result<void> read_disks(const std::vector<std::string>& typed, NodeOptions& options) {
  constexpr std::uint64_t kCapacityMin = 16U << 20;
  if (options.capacity != 0 && options.capacity < kCapacityMin)
    return {Errc::invalid, "--capacity: must be at least 16M"};
  std::vector<std::string> paths;
  for (const auto& directory : typed) {
    if (directory.empty() && typed.size() > 1) return {Errc::invalid, "--data: the directory name is empty"};
    auto path = (std::filesystem::current_path() / directory / "").lexically_normal().parent_path().string();
    if (std::ranges::count(paths, path) > 0)
      return {Errc::invalid, fmt::format("--data: {} is given twice", printable(path))};
    paths.push_back(std::move(path));
  }
  if (!paths.empty()) options.further_disks.assign(paths.begin() + 1, paths.end());
  return {};
}

Result<void> read_addresses(const TypedAddresses& typed, NodeOptions& options) {
  TRY_VOID(read_own_addresses(typed, options));
  if (const auto web = lower_case(trimmed(typed.web)); web != "off" && web != "false" && web != "no") {
    const auto usual = web_default(options.listen.port);
    auto parsed =
        web.empty() || web == "on" || web == "true" || web == "yes" ? usual : parse_endpoint(typed.web, usual->port);
    if (!parsed) return about_option("--web", parsed.error());
    options.web = *std::move(parsed);
  }
  for (const auto& name : options.web_names)
    if (!is_host(name))
      return {Errc::invalid, fmt::format("--web-name: '{}' is not a valid host name", printable(name))};
  if (typed.peers.empty()) return {};
  auto peers = parse_endpoints(typed.peers);
  if (!peers) return about_option("--peer", peers.error());
  // All machines may share one list, which then names each of them.
  std::erase(*peers, options.self);
  if (peers->empty()) return {Errc::invalid, "--peer: a node cannot join through itself: name another PEER"};
  options.peers = *std::move(peers);
  return {};
}
}  // namespace

std::expected<NodeOptions, int> parse_options(int argc, char** argv) {
  NodeOptions options;
  TypedAddresses addresses;
  std::vector<std::string> disks;
  std::string notes, durability = "full";
  int arcs = 1 << ArcMap::kBitsDefault;
  auto evict_after = std::chrono::duration_cast<std::chrono::seconds>(options.evict_after).count();
  // Only a service manager sets this variable. It stops a node for a restart far more often than for good.
  std::int64_t maintenance_on_stop = std::getenv("NOTIFY_SOCKET") != nullptr ? 15 * 60 : 0;
  auto sweep_every = std::chrono::duration_cast<std::chrono::seconds>(options.sweep_every).count();
  auto quarantine = std::chrono::duration_cast<std::chrono::seconds>(options.quarantine).count();
  auto join_wait = std::chrono::duration_cast<std::chrono::seconds>(options.join_wait).count();
  CommandLine command_line(
      "chordfs-node",
      "Runs one node of a ChordFS ring.\n"
      "  chordfs-node 6000                creates a ring, or rejoins the ring of its data directory\n"
      "  chordfs-node 6001 6000           joins it through the node on port 6000\n"
      "  chordfs-node 6000 10.0.0.7:6000 --listen 10.0.0.8\n"
      "The node records its ring outside DIR too. If DIR is later empty, for example because its disk is not\n"
      "mounted, the node refuses to create another ring there unless --new-ring is given.\n"
      "Runs in the foreground; SIGTERM stops it cleanly, `chordfs leave` moves its replicas to other nodes first.\n"
      "Exit codes: 0 stopped or left; 1 could not start or the disk failed; 2 wrong command line;\n"
      "3 no ChordFS node answered at PEER.");
  const auto arguments = command_line.arguments();
  arguments.option("port,--port", addresses.port, "Port to listen on, 1 to 65535").required().value_name("PORT");
  arguments
      .option("peer,--peer,--peers", addresses.peers,
              "Nodes of the ring to join, of which one must answer: PORT (on this machine), HOST or HOST:PORT")
      .value_name("PEER[,PEER...]");
  arguments
      .option(
          "--data", disks,
          "Data directory; repeat it for each disk, the fastest first (default: /var/lib/chordfs/PORT for root, else "
          "$XDG_STATE_HOME/chordfs/PORT)")
      .value_name("DIR")
      .one_value_each();
  arguments
      .option("--capacity", options.capacity,
              "Maximum size of the blocks on this node, such as 500G (default: what the disks hold)")
      .value_name("SIZE")
      .in_bytes();
  arguments
      .option("--memory", options.memory.total,
              "Memory budget for caches, logs and requests, at least 256M. An idle node needs far less (default: 2G)")
      .value_name("SIZE")
      .in_bytes();
  arguments
      .option(
          "--listen", addresses.listen,
          "Address to listen on, at which others reach this node (default: 127.0.0.1, which no other machine reaches)")
      .value_name("ADDR");
  arguments
      .option("--advertise", addresses.advertise,
              "Behind NAT or a port mapping: the address at which others reach this node. With this option, the node "
              "listens on all addresses unless --listen is given")
      .value_name("HOST[:PORT]");
  arguments
      .option("--web-name", options.web_names,
              "Additional DNS names for the status page and /metrics, besides the machine's own")
      .value_name("NAME[,NAME...]")
      .comma_separated();
  arguments
      .option("--web", addresses.web,
              "HTTP address of the status page and of /metrics for Prometheus: [HOST:]PORT, or off (default: this "
              "machine only, port 10000 above PORT)")
      .value_name("WHERE");
  arguments.flag("--new-ring", options.new_ring,
                 "Create a new ring even if the data directory, which is empty now, held another ring before");
  arguments.option("--ring", options.ring, "Serve only the ring with this ID: the 8 digits that `chordfs ring` shows")
      .value_name("ID");
  arguments.flag("--new-ring-key", options.new_ring_key,
                 "Create new keys for a ring whose keys are all lost; every member must then be invited again");
  arguments.flag("--no-rejoin", options.no_rejoin,
                 "Refuse to join again after `chordfs leave`, for supervisors that restart whatever has ended");
  arguments.flag("--plain", options.plain,
                 "Join a ring that has no keys, although this user has a key for another ring");
  arguments
      .option("--notes", notes,
              "Directory in which the node records which ring its data directory belongs to (default: "
              "/var/lib/chordfs-notes for root, else "
              "$XDG_STATE_HOME/chordfs-notes)")
      .from_environment("CHORDFS_NOTES")
      .value_name("FOLDER");
  arguments
      .option("--join-wait", join_wait, "How long a new node waits for a PEER that does not answer yet (default: 30s)")
      .from_environment("CHORDFS_JOIN_WAIT")
      .value_name("TIME")
      .in_seconds(BareNumber::seconds);
  arguments.option("--arcs", arcs, "New ring: the number of arcs (shards), a power of two up to 65536 (default: 256)");
  arguments.option("--positions", options.positions, "New ring: virtual nodes for each node (default: 8)")
      .between(1, 16);
  arguments.option("--replicas", options.replicas,
                   "New ring: the replication factor, an odd number up to 7 (default: 3)");
  arguments
      .option("--durability", durability,
              "New ring: full (writes are synced before they are acknowledged) or relaxed (synced within 100 ms, or by "
              "fsync)")
      .one_of(std::vector<std::string>{"full", "relaxed"});
  arguments.option("--zone", options.zone, "Failure domain (a rack, a room): replicas go to different zones")
      .value_name("LABEL");
  arguments
      .option(
          "--host", options.host,
          "The machine that this node runs on: replicas go to different hosts (default: from its name and machine-id)")
      .value_name("LABEL");
  arguments
      .option("--evict-after", evict_after,
              "How long a node may be silent before its replicas are rebuilt elsewhere (default: 60s)")
      .value_name("TIME")
      .in_seconds(BareNumber::seconds);
  arguments
      .option("--maintenance-on-stop", maintenance_on_stop,
              "How long other nodes wait after a clean stop before they rebuild this node's replicas (default: 15min "
              "under systemd, otherwise off)")
      .value_name("TIME")
      .in_seconds(BareNumber::seconds);
  arguments
      .option("--sweep-every", sweep_every,
              "The time between two garbage collections; new blocks are checked sooner (default: 10min)")
      .value_name("TIME")
      .in_seconds(BareNumber::seconds);
  arguments
      .option("--quarantine", quarantine,
              "How long collected garbage can be restored; it counts as free space (default: 7d)")
      .from_environment("CHORDFS_QUARANTINE")
      .value_name("TIME")
      .in_seconds(BareNumber::seconds);
  arguments
      .option("--split-at", options.entries_max,
              "Entries above which a directory is split across several arcs (default: 8192)")
      .between(std::uint64_t{2}, std::uint64_t{kEntriesMax})
      .value_name("ENTRIES");
  command_line
      .add_config_file("--config",
                       "Read options from this file, one a line: listen = \"10.0.0.8\"; the command line overrides it")
      .value_name("FILE");
  arguments.flag("--verbose", options.verbose, "Also log debug messages");
  command_line.add_version_flag();
  if (const auto code = command_line.parse(argc, argv)) return std::unexpected(*code);

  for (const auto* name : {"--arcs", "--positions", "--replicas", "--durability"})
    if (command_line.was_given(name)) options.of_new_rings.emplace_back(name);
  options.relaxed = durability == "relaxed";

  const auto refuse = [&](const std::string& why) {
    fmt::print(stderr, "chordfs-node: {}\n", command_line.with_origin(why));
    return kWrongUsage;
  };
  if (const auto read = read_addresses(addresses, options); !read) return std::unexpected(refuse(read.error().context));
  if (!is_power_of_two(arcs) || arcs > 1 << ArcMap::kBitsMax)
    return std::unexpected(refuse("--arcs: must be a power of two from 1 to 65536"));
  while (1 << options.arc_bits > arcs) --options.arc_bits;
  while (1 << options.arc_bits < arcs) ++options.arc_bits;
  if (options.replicas < 1 || options.replicas > kReplicasMax)
    return std::unexpected(refuse(fmt::format("--replicas: must be an odd number from 1 to {}", kReplicasMax)));
  // A majority of 4 is 3: four copies survive one failure, as three do.
  if (options.replicas % 2 == 0)
    return std::unexpected(
        refuse(fmt::format("--replicas {}: must be an odd number, because {} replicas survive no more failures than {}",
                           options.replicas, options.replicas, options.replicas - 1)));
  if (options.memory.total < MemoryBudget::kMin) return std::unexpected(refuse("--memory: must be at least 256M"));
  if (!is_label(options.zone))
    return std::unexpected(refuse(fmt::format("--zone: must be up to {} bytes of printable UTF-8", kZoneBytesMax)));
  if (!is_label(options.host))
    return std::unexpected(refuse(fmt::format("--host: must be up to {} bytes of printable UTF-8", kZoneBytesMax)));
  if (options.host.empty()) options.host = label_of_host();
  if (evict_after < 1 || evict_after > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--evict-after: must be from 1 to {} seconds", kSecondsMax)));
  options.evict_after = std::chrono::seconds(evict_after);
  options.maintenance_on_stop = std::chrono::seconds(maintenance_on_stop);
  if (maintenance_on_stop < 0 || options.maintenance_on_stop > kMaintenanceMax)
    return std::unexpected(refuse("--maintenance-on-stop: must be at most 7 days"));
  if (sweep_every < 1 || sweep_every > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--sweep-every: must be from 1 to {} seconds", kSecondsMax)));
  options.sweep_every = std::chrono::seconds(sweep_every);
  if (quarantine < 0 || quarantine > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--quarantine: must be from 0 to {} seconds", kSecondsMax)));
  options.quarantine = std::chrono::seconds(quarantine);
  if (join_wait < 0 || join_wait > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--join-wait: must be from 0 to {} seconds", kSecondsMax)));
  options.join_wait = std::chrono::seconds(join_wait);
  if (!options.ring.empty()) {
    auto ring = parse_ring(options.ring);
    if (!ring) return std::unexpected(refuse("--ring: " + ring.error().context));
    options.ring = *std::move(ring);
  }
  if (options.new_ring && (!options.peers.empty() || !options.ring.empty()))
    return std::unexpected(refuse("--new-ring creates a ring: omit it to join or serve an existing one"));
  if (const auto read = read_disks(disks, options); !read) return std::unexpected(refuse(read.error().context));
  const auto data = disks.empty() ? std::string() : disks.front();
  const auto state = state_directory();
  if (state.empty() && data.empty())
    return std::unexpected(refuse("this user has no home directory: name a data directory with --data"));
  options.data = data.empty() ? state / "chordfs" / std::to_string(options.listen.port) : std::filesystem::path(data);
  options.notes = !notes.empty()  ? std::filesystem::path(notes)
                  : state.empty() ? std::filesystem::absolute(options.data).parent_path() / "chordfs-notes"
                                  : state / "chordfs-notes";
  for (int i = 0; i < argc; ++i) options.command += (i == 0 ? "" : " ") + shell_word(argv[i]);
  // systemd sets this variable to the number of the process that it has started itself.
  if (const char* started = std::getenv("SYSTEMD_EXEC_PID"); started != nullptr && started == std::to_string(getpid()))
    options.service_file = command_line.config_file();
  return options;
}

}  // namespace chordfs
