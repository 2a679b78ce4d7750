#include "daemon/main/options.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "daemon/main/identity_host.h"
#include "daemon/node/placement/order.h"
#include "proto/base/process/command_line.h"
#include "proto/base/process/state_directory.h"
#include "proto/base/text/printable.h"
#include "proto/client/introductions.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
/// The word as it must be typed in a shell, in one line.
std::string quoted(std::string_view word) {
  const auto plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || std::string_view("_-+=.,:/@%").contains(c);
  };
  if (!word.empty() && std::ranges::all_of(word, plain)) return std::string(word);
  std::string out = "'";
  for (char c : printable(word)) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

int refuse(const std::string& line) {
  std::fprintf(stderr, "chordfs-node: %s\n", line.c_str());
  return kWrongUsage;
}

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
  return zone.size() <= kZoneBytesMax && std::ranges::all_of(zone, [](char c) { return c >= ' ' && c <= '~'; });
}
}  // namespace

std::expected<NodeOptions, int> parse_options(int argc, char** argv) {
  NodeOptions options;
  std::string port, peer, data, notes, web, listen = "127.0.0.1", durability = "full";
  int arcs = 1 << ArcMap::kBitsDefault;
  auto evict_after = std::chrono::duration_cast<std::chrono::seconds>(options.evict_after).count();
  auto sweep_every = std::chrono::duration_cast<std::chrono::seconds>(options.sweep_every).count();
  auto join_wait = std::chrono::duration_cast<std::chrono::seconds>(options.join_wait).count();
  CommandLine command_line(
      "chordfs-node",
      "One node of a ChordFS ring.\n"
      "  chordfs-node 6000                starts a ring (or comes back to it, if its directory is in one)\n"
      "  chordfs-node 6001 6000           joins it through the node on port 6000\n"
      "  chordfs-node 6000 10.0.0.7:6000 --listen 10.0.0.8\n"
      "Which ring was served from DIR is noted elsewhere, too: if DIR is empty later, because its disk is not\n"
      "mounted or was emptied, no other ring is founded there unless --new-ring is given.\n"
      "Runs in the foreground; SIGTERM stops it cleanly, `chordfs leave` hands its files over first.\n"
      "Exit codes: 0 stopped or left; 1 could not start or the disk failed; 2 wrong command line;\n"
      "3 no ChordFS node answered at PEER.");
  const auto arguments = command_line.arguments();
  arguments.option("port", port, "Port to listen on, 1 to 65535").required().value_name("PORT");
  arguments.option("peer", peer, "A node of the ring to join: PORT (on this machine) or HOST:PORT").value_name("PEER");
  arguments
      .option("--data", data,
              "Data directory (default: /var/lib/chordfs/PORT for root, else "
              "$XDG_STATE_HOME/chordfs/PORT)")
      .value_name("DIR");
  arguments
      .option("--listen", listen,
              "Address to listen on, under which others reach this node (default: 127.0.0.1, which no other machine "
              "reaches)")
      .value_name("ADDR");
  arguments
      .option("--web", web,
              "Where a page about the ring, and /metrics for Prometheus, are shown over HTTP: [HOST:]PORT, or off "
              "(default: this machine only, port 10000 above PORT)")
      .value_name("WHERE");
  arguments.flag("--new-ring", options.new_ring,
                 "Found a ring although another one was served from DIR, which is empty now");
  arguments.option("--ring", options.ring, "Serve this ring and no other: its 8 digits in `chordfs ring`")
      .value_name("ID");
  arguments.flag("--new-ring-key", options.new_ring_key,
                 "All keys of the ring are lost: make new ones, and invite everybody again");
  arguments.flag("--plain", options.plain, "Join a ring that has no keys, though this user has a key of another one");
  arguments
      .option("--notes", notes,
              "Where it is noted which ring was served from DIR (default: /var/lib/chordfs-notes for root, else "
              "$XDG_STATE_HOME/chordfs-notes)")
      .from_environment("CHORDFS_NOTES")
      .value_name("FOLDER");
  arguments
      .option("--join-wait", join_wait,
              "Seconds that a new node waits for a PEER that does not answer yet (default: 30)")
      .from_environment("CHORDFS_JOIN_WAIT")
      .value_name("SECONDS");
  arguments.option("--arcs", arcs, "New ring: the number of arcs (shards), a power of two up to 65536 (default: 256)");
  arguments.option("--positions", options.positions, "New ring: virtual nodes for each node (default: 8)")
      .between(1, 16);
  arguments.option("--replicas", options.replicas,
                   "New ring: the replication factor, an odd number up to 7 (default: 3)");
  arguments
      .option("--durability", durability,
              "New ring: full (what is acknowledged is synced) or relaxed (synced within 100 ms, or by fsync)")
      .one_of(std::vector<std::string>{"full", "relaxed"});
  arguments.option("--zone", options.zone, "Failure domain (a rack, a room): replicas go to different zones")
      .value_name("LABEL");
  arguments
      .option("--host", options.host,
              "Which machine this node runs on: replicas go to different ones (default: from its name and machine-id)")
      .value_name("LABEL");
  arguments
      .option("--evict-after", evict_after,
              "Seconds that a node may be silent before its replicas are rebuilt elsewhere (default: 60)")
      .value_name("SECONDS");
  arguments.option("--sweep-every", sweep_every, "Seconds between two garbage collections of blocks (default: 600)")
      .value_name("SECONDS");
  arguments
      .option("--split-at", options.entries_max,
              "Entries that a directory may have in one arc; one that has more is spread over several (default: 8192)")
      .between(std::uint64_t{2}, std::uint64_t{kEntriesMax})
      .value_name("ENTRIES");
  command_line
      .add_config_file("--config",
                       "Take options from this file, a line each: listen = \"10.0.0.8\"; the command line wins")
      .value_name("FILE");
  arguments.flag("--verbose", options.verbose, "Log more");
  command_line.add_version_flag();
  if (const auto code = command_line.parse(argc, argv)) return std::unexpected(*code);

  for (const auto* name : {"--arcs", "--positions", "--replicas", "--durability"})
    if (command_line.was_given(name)) options.of_new_rings.emplace_back(name);
  options.relaxed = durability == "relaxed";
  if (listen.starts_with('[') && listen.ends_with(']')) listen = listen.substr(1, listen.size() - 2);
  auto self = parse_endpoint(listen.find(':') == std::string::npos ? listen + ":" + port : "[" + listen + "]:" + port);
  if (!self) return std::unexpected(refuse(self.error().context));
  options.self = *self;
  if (listen == "0.0.0.0" || listen == "::")
    return std::unexpected(
        refuse("--listen " + listen + ": name the one address under which other nodes reach this one"));
  if (web != "off") {
    auto parsed = web.empty() ? web_default(options.self.port) : parse_endpoint(web);
    if (!parsed) return std::unexpected(refuse("--web: " + parsed.error().context));
    options.web = *std::move(parsed);
  }
  if (!peer.empty()) {
    auto parsed = parse_endpoint(peer);
    if (!parsed) return std::unexpected(refuse(parsed.error().context));
    if (*parsed == options.self) return std::unexpected(refuse("a node cannot join through itself: name another PEER"));
    options.peer = *parsed;
  }
  if (!is_power_of_two(arcs) || arcs > 1 << ArcMap::kBitsMax)
    return std::unexpected(refuse("--arcs: a power of two from 1 to 65536"));
  while (1 << options.arc_bits > arcs) --options.arc_bits;
  while (1 << options.arc_bits < arcs) ++options.arc_bits;
  if (options.replicas < 1 || options.replicas > kReplicasMax)
    return std::unexpected(refuse(fmt::format("--replicas: from 1 to {}, and odd", kReplicasMax)));
  // A majority of 4 is 3: four copies survive one failure, as three do.
  if (options.replicas % 2 == 0)
    return std::unexpected(
        refuse(fmt::format("--replicas {}: an odd number, because {} copies survive no more failures "
                           "than {}",
                           options.replicas, options.replicas, options.replicas - 1)));
  if (!is_label(options.zone))
    return std::unexpected(refuse(fmt::format("--zone: up to {} printable ASCII characters", kZoneBytesMax)));
  if (!is_label(options.host))
    return std::unexpected(refuse(fmt::format("--host: up to {} printable ASCII characters", kZoneBytesMax)));
  if (options.host.empty()) options.host = label_of_host();
  if (evict_after < 1 || evict_after > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--evict-after: seconds, from 1 to {}", kSecondsMax)));
  options.evict_after = std::chrono::seconds(evict_after);
  if (sweep_every < 1 || sweep_every > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--sweep-every: seconds, from 1 to {}", kSecondsMax)));
  options.sweep_every = std::chrono::seconds(sweep_every);
  if (join_wait < 0 || join_wait > kSecondsMax)
    return std::unexpected(refuse(fmt::format("--join-wait: seconds, from 0 to {}", kSecondsMax)));
  options.join_wait = std::chrono::seconds(join_wait);
  if (!options.ring.empty()) {
    auto ring = parse_ring(options.ring);
    if (!ring) return std::unexpected(refuse("--ring: " + ring.error().context));
    options.ring = *std::move(ring);
  }
  if (options.new_ring && (options.peer || !options.ring.empty()))
    return std::unexpected(refuse("--new-ring founds a ring: leave it away to join or to serve another"));
  const auto state = state_directory();
  if (state.empty() && data.empty())
    return std::unexpected(refuse("this user has no home directory: name a data directory with --data"));
  options.data = data.empty() ? state / "chordfs" / std::to_string(options.self.port) : std::filesystem::path(data);
  options.notes = !notes.empty()  ? std::filesystem::path(notes)
                  : state.empty() ? std::filesystem::absolute(options.data).parent_path() / "chordfs-notes"
                                  : state / "chordfs-notes";
  for (int i = 0; i < argc; ++i) options.command += (i == 0 ? "" : " ") + quoted(argv[i]);
  return options;
}

}  // namespace chordfs
