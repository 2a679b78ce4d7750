// chordfs setup: makes this machine a node that systemd runs, and its root a member of the ring.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <boost/json/parse.hpp>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <sstream>

#include "proto/base/process/mount_table.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/stream/reach.h"
#include "tools/cli/frame/node_file.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/frame/subprocess.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {

constexpr const char* kUnit = "chordfs-node";
constexpr const char* kDisksDropIn = "/etc/systemd/system/chordfs-node.service.d/disks.conf";
/// What the node's user runs: with its own keys, wherever root's are.
const std::vector<std::string> kAsNode = {"runuser", "-u", "chordfs-node", "--",
                                          "env",     "-u", "CHORDFS_KEYS", "HOME=/var/lib/chordfs-node"};

struct Setup {
  std::string peers, token, listen, advertise, file = kNodeFile;
  std::vector<std::string> data;
  std::uint16_t port = 0;  ///< 0: none was given.
  bool replace = false;
};

Ended run_as_node(std::vector<std::string> command, const std::string& input = {}) {
  command.insert(command.begin(), kAsNode.begin(), kAsNode.end());
  return run_program(std::move(command), input);
}

int complain(const std::string& what, int code = kFailed) {
  fmt::print(stderr, "chordfs setup: {}\n", what);
  return code;
}

/// How others reach this machine, if nobody has said so.
std::string own_address(const std::vector<Endpoint>& peers) {
  if (!peers.empty()) return address_towards(peers.front().host);
  const auto addresses = own_addresses();
  return addresses.size() == 1 ? addresses.front() : std::string();
}

/// Keeps the port of the file unless one was given. Returns why the file must stay as it is; empty if it may change.
std::string adopt_options(Setup& setup) {
  std::ifstream in(setup.file, std::ios::binary);
  const auto options = parse_config(std::string(std::istreambuf_iterator<char>(in), {}));
  if (!options) return fmt::format("{}:{}", setup.file, options.error().context);
  const auto before = parse_endpoint(options->value_of("port"));
  // A node that is set up again, as after the replacement of its disk, keeps its addresses.
  if (setup.listen.empty()) setup.listen = options->value_of("listen");
  if (setup.advertise.empty()) setup.advertise = options->value_of("advertise");
  const auto port = before ? before->port : kPortDefault;
  if (setup.port == 0) setup.port = port;

  // The packaged file names no address, and setup always writes one.
  const auto directory = [](const std::string& path) { return (std::filesystem::path(path) / "").lexically_normal(); };
  const auto disks = options->value_of("data");
  const bool has_same_records = setup.data.empty() || directory(setup.data.front()) == directory(disks) ||
                                directory(setup.data.front()) == directory(disks.substr(0, disks.find(',')));
  const bool is_same = setup.port == port && has_same_records;
  if (is_same || setup.replace || options->value_of("listen").empty()) return {};
  return fmt::format(
      "{} already configures this machine's node: port {}, data in {}. To give the node another disk, run chordfs disk "
      "add. To change its port or data directory, add --replace",
      setup.file, port, printable(options->value_of("data")));
}

bool replace_file(const std::string& path, const std::string& text) {
  const auto beside = path + ".new";
  std::ofstream out(beside, std::ios::binary);
  out << text;
  out.close();
  std::error_code failed;
  if (out) std::filesystem::rename(beside, path, failed);
  return out && !failed;
}

/// Returns the unit of the mount that has this directory. A network disk is mounted after the node has started, so
/// waiting for it would be a cycle.
std::string mount_unit_of(const std::string& directory) {
  std::error_code failed;
  const auto mount = mount_of(std::filesystem::weakly_canonical(directory, failed));
  if (failed || !mount || mount->point == "/") return {};
  const auto property = [&](std::string name) {
    const auto value =
        run_program({"systemctl", "show", "--value", "--property", std::move(name), mount->point}).output;
    return value.substr(0, value.find('\n'));
  };
  return property("After").contains("remote-fs-pre.target") ? "" : property("Id");
}

/// Without its first disk the node would begin as a new one. It can do without a further disk, which may be broken.
bool make_unit_wait_for_disks(const Setup& setup) {
  if (setup.file != kNodeFile) return true;
  std::ifstream in(setup.file, std::ios::binary);
  const auto options = parse_config(std::string(std::istreambuf_iterator<char>(in), {}));
  std::istringstream directories(options ? std::string(options->value_of("data")) : "");
  std::string text = "# chordfs setup rewrites this file.\n[Unit]\n";
  std::string_view needs = "Requires";
  for (std::string directory; std::getline(directories, directory, ','); needs = "Wants")
    if (const auto unit = mount_unit_of(directory); !unit.empty())
      text += fmt::format("{0}={1}\nAfter={1}\n", needs, unit);
  std::error_code failed;
  std::filesystem::create_directories(std::filesystem::path(kDisksDropIn).parent_path(), failed);
  return replace_file(kDisksDropIn, text) && run_program({"systemctl", "daemon-reload"}).code == kDone;
}

/// Nothing: the file could not be written. True: it says something else than before.
std::optional<bool> write_options(const Setup& setup, const std::vector<Endpoint>& peers) {
  std::ifstream in(setup.file, std::ios::binary);
  const std::string before(std::istreambuf_iterator<char>(in), {});
  const auto quoted = [](const std::string& text) { return fmt::format("\"{}\"", text); };
  auto text = with_option(before, "port", std::to_string(setup.port));
  text = with_option(std::move(text), "listen", quoted(setup.listen));
  if (!peers.empty()) text = with_option(std::move(text), "peer", quoted(text_of(peers)));
  if (!setup.advertise.empty()) text = with_option(std::move(text), "advertise", quoted(setup.advertise));
  if (setup.data.size() == 1) text = with_option(std::move(text), "data", quoted(setup.data.front()));
  if (setup.data.size() > 1)
    text = with_option(std::move(text), "data", fmt::format("[\"{}\"]", fmt::join(setup.data, "\", \"")));
  if (text == before) return false;
  return replace_file(setup.file, text) ? std::optional(true) : std::nullopt;
}

/// Root of this machine can use the node's key anyway. With one of his own he need not pretend to be the node's user,
/// be it to mount or to invite the next machine.
void make_root_a_member(const std::string& node) {
  if (run_program({"chordfs", "ring", "--via", node}, {}, Complaints::in_output).code == kDone) return;
  const auto invited = run_as_node({"chordfs", "invite", "node", "--for", "10min", "--json", "--via", node});
  boost::system::error_code wrong;
  const auto answer = boost::json::parse(invited.output, wrong);
  if (invited.code == kDone && !wrong) {
    const std::string token(answer.at("token").as_string());
    if (run_program({"chordfs", "join", node, "-", "--replace"}, token).code == kDone) return;
    run_as_node({"chordfs", "revoke", "--token", "-", "--via", node}, token);
  }
  fmt::print("root could not get a key for the ring, which it needs to run chordfs commands: run this command again\n");
}

int run(Setup setup) {
  const auto peers = setup.peers.empty() ? Result<std::vector<Endpoint>>() : parse_endpoints(setup.peers);
  if (!peers) return complain(peers.error().context, kWrongUsage);
  for (const auto& path : setup.data) {
    if (path.find_first_of(setup.data.size() > 1 ? "\"\\\n," : "\"\\\n") != std::string::npos || !path.starts_with('/'))
      return complain(
          "--data must be an absolute path without quotes or backslashes, and without commas if it is given several "
          "times",
          kWrongUsage);
    if (std::ranges::count(setup.data, path) > 1)
      return complain("--data: " + printable(path) + " is given twice", kWrongUsage);
  }
  if (geteuid() != 0) return complain("only root can set up a service: sudo chordfs setup …");
  if (!std::filesystem::exists(setup.file))
    return complain(setup.file +
                    " is missing: install the Debian package of ChordFS, which provides it and the systemd service");
  if (const auto why = adopt_options(setup); !why.empty()) return complain(why);
  if (setup.listen.empty()) setup.listen = own_address(*peers);
  if (setup.listen.empty())
    return complain(fmt::format("use --listen to choose the address at which other machines reach this one: {}",
                                fmt::join(own_addresses(), ", ")),
                    kWrongUsage);
  const auto listens = parse_listen_address(setup.listen, setup.port);
  if (!listens) return complain("--listen: " + listens.error().context, kWrongUsage);
  const auto self = setup.advertise.empty() ? listens : parse_endpoint(setup.advertise, setup.port);
  if (!self) return complain("--advertise: " + self.error().context, kWrongUsage);
  setup.listen = listens->host;
  if (!setup.advertise.empty()) setup.advertise = self->text();

  if (setup.token == "-") std::getline(std::cin, setup.token);
  if (!setup.token.empty())
    if (const auto joined = run_as_node({"chordfs", "join", setup.peers, "-"}, setup.token); joined.code != kDone)
      return joined.code;
  for (const auto& path : setup.data)
    if (run_program({"install", "-d", "-o", kUnit, "-g", kUnit, "-m", "700", path}).code != kDone)
      return complain(printable(path) + ": cannot change its owner to the user " + kUnit);

  const auto changed = write_options(setup, *peers);
  if (!changed) return complain(setup.file + " cannot be written");
  if (!make_unit_wait_for_disks(setup)) return complain(fmt::format("{} cannot be written or loaded", kDisksDropIn));
  const auto node = self->text();
  const bool ran = run_program({"systemctl", "is-active", kUnit}).code == kDone;
  if (run_program({"systemctl", "enable", "--now", kUnit}).code != kDone)
    return complain(fmt::format("the node did not start; for the reason see: journalctl -u {} -n 20", kUnit));
  if (ran && *changed) {
    fmt::print(
        "the node still runs with its old options. Once `chordfs can-stop {}` succeeds, run: systemctl restart {}\n",
        node, kUnit);
    return kDone;
  }
  make_root_a_member(node);
  fmt::print("{} is serving, and will start at each boot. Its options are in {}\n", node, setup.file);
  return kDone;
}
}  // namespace

void add_setup(Program& program) {
  auto setup = std::make_shared<Setup>();
  const auto sub = add(program,
                       {.name = "setup",
                        .what = "Sets up this machine's node as a service, in a new or an existing ring",
                        .example = "chordfs setup 10.0.0.7:6000 TOKEN",
                        .json = {}},
                       [setup](const Shared&) { return run(*setup); });
  sub.option("PEER", setup->peers, "A node of the ring to join: HOST:PORT[,...]; without it a new ring is created");
  sub.option("TOKEN", setup->token, "The token that `chordfs invite node` printed; - reads it from standard input");
  sub.option("--listen", setup->listen,
             "The address at which others reach this machine (default: the address from which this machine connects to "
             "PEER)")
      .value_name("ADDR");
  sub.option("--advertise", setup->advertise,
             "Behind NAT or a port mapping: the address at which other machines reach this node")
      .value_name("HOST[:PORT]");
  sub.option("--port", setup->port, "The port that the node listens on (default: 6000)").between(1, 65535);
  sub.option(
         "--data", setup->data,
         "Data directory; repeat it for each disk, the fastest first (default: a directory in /var/lib/chordfs-node)")
      .value_name("DIR")
      .one_value_each();
  sub.flag("--replace", setup->replace, "Change the port or data directory of a node that is already set up");
  sub.option("--config", setup->file, "The node's configuration file (default: /etc/chordfs/node.toml)")
      .value_name("FILE");
}

}  // namespace chordfs::cli
