#include "fuse/mount/startup/options.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/mount/startup/mount_options.h"
#include "proto/base/process/command_line.h"
#include "proto/base/process/mount_table.h"
#include "proto/base/text/printable.h"
#include "proto/client/introductions.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::mount {

namespace {

constexpr const char* kFooter = R"(
PEER is PORT (on this machine), HOST, HOST:PORT or [IPV6]:PORT; it names a node of the ring.
If you list several, separated by commas, at least one must answer, and all that answer must belong to the same ring.
With -o dirsync, changes to directories are on the nodes' disks before each call returns. That is the default in a
container without systemd, because stopping such a container kills the mount before it can write back its changes.
Use -o nodirsync to get the faster write-back caching in such a container, too.
The command returns once the mount is ready. Unmount with: fusermount3 -u MOUNTPOINT (or umount, as root).
If the mount process is killed or crashes, its supervisor (chordfs-keeper) starts a new one: programs that use the mount
notice a pause and lose nothing.

Exit codes:
  0  mounted (with -f: mounted, and later unmounted)
  1  any failure not listed below (with -f, also when the last changes did not reach the ring)
  2  wrong command line
  3  the mount point is missing, not a directory, not empty, or already mounted
  4  FUSE: /dev/fuse or fusermount3 is missing, or refuses the mount
  5  no peer answered
  6  a peer is not a ChordFS node, runs an incompatible version, or belongs to another ring)";

constexpr const char* kHelperFooter = R"(
SOURCE is PEER[,PEER...][:/DIRECTORY], and PEER is PORT, HOST, HOST:PORT or [IPV6]:PORT. An example for fstab(5):
  node1:6000,node2:6000 /mnt/dht fuse.chordfs _netdev,nofail,wait=600,x-systemd.mount-timeout=0,ring=fd5045a9 0 0
ring=ID (as `chordfs ring` shows it) keeps any other ring from being mounted there.
wait=SECONDS sets how long to wait for the ring, which at boot may come up later than this machine.
x-systemd.mount-timeout=0 keeps systemd from giving up on the mount after its default of 90 s.)";

constexpr const char* kOptionHelp =
    "Mount options as in mount(8) and mount.fuse3(8); also timeout=SECONDS (calls wait so long for unavailable nodes; "
    "default 60), hard (they wait for ever), soft (they fail within seconds), wait=SECONDS (for a ring that is still "
    "starting), nonempty, verbose, log-file=FILE, "
    "cache-size=SIZE, cache-dir=DIR (keep blocks on a local disk too), cache-dir-size=SIZE (default 10G), ring=ID, "
    "zone=NAME (prefer the replicas there), plain, nodirsync, direct_io (bypass the page "
    "cache), idmap, noidmap";

/// Under a name that begins so (mount.fuse.chordfs) the program is called by mount(8), with the arguments that it gives
/// to every helper: /sbin/mount.TYPE SOURCE DIRECTORY [-sfnv] [-o …].
constexpr std::string_view kHelperPrefix = "mount.";

struct Given {
  Options options;
  std::string via;
  std::string cache_size;
  std::string ring;
  std::vector<std::string> mount_options;
  Unknown unknown = Unknown::refused;
};

void describe_command(CommandLine& command_line, Given& given) {
  const auto arguments = command_line.arguments();
  auto& options = given.options;
  command_line.set_footer(kFooter);
  arguments.option("MOUNTPOINT", options.mount_point, "An empty directory").required();
  const auto via =
      arguments.option("--via", given.via, "Nodes of the ring to connect to").required().value_name("PEER[,PEER...]");
  const auto replace = [&options, via] {
    options.replace = true;
    via.not_required();
  };
  arguments
      .flag("--replace", replace,
            "Do not mount: switch the running mount to the installed version of chordfs-mount; open files stay open")
      .excludes(via);
  arguments.option("--ring", given.ring, "Mount only the ring with this ID: the 8 digits that `chordfs ring` shows")
      .value_name("ID");
  arguments.option("--subdir", options.subdir, "Mount only this directory of the ring").value_name("PATH");
  arguments.flag("-f,--foreground", options.foreground, "Stay in the foreground, log to standard error");
  arguments.flag("--plain", options.plain,
                 "Mount a ring that has no keys, although this user has a key for another ring");
  arguments.option("-o", given.mount_options, kOptionHelp).value_name("OPTION[,OPTION...]").one_value_each();
  arguments.option("--cache-size", given.cache_size, "Memory for cached and dirty data, at least 16M (default: 256M)")
      .value_name("SIZE");
  arguments.option("--log-file", options.log_file, "Append the log to this file (default in the background: syslog)")
      .value_name("FILE");
  arguments.flag("--verbose", options.verbose, "Log debug messages and every failed filesystem call");
}

void describe_helper(CommandLine& command_line, Given& given) {
  const auto arguments = command_line.arguments();
  auto& options = given.options;
  command_line.set_footer(kHelperFooter);
  arguments.option("SOURCE", given.via, "Nodes of the ring to connect to").required();
  arguments.option("DIRECTORY", options.mount_point, "Where to mount").required();
  arguments.option("-o", given.mount_options, kOptionHelp).value_name("OPTION[,OPTION...]").one_value_each();
  arguments.flag("-f", options.nothing, "Dry run: do everything except the mount itself");
  arguments.flag("-s", [&given] { given.unknown = Unknown::ignored; }, "Ignore unknown options");
  arguments.ignored_flag("-n,-v", "Ignored");
  arguments.ignored_option("-t", "Ignored: the type is always fuse.chordfs");
}

std::variant<Options, Exit> usage(std::string_view program, std::string_view what) {
  fmt::print(stderr, "{}: {} (see {} --help)\n", program, what, program);
  return Exit::usage;
}

}  // namespace

int exit_code(Exit exit, StartedBy caller) {
  if (caller == StartedBy::person || exit == Exit::ok) return static_cast<int>(exit);
  // mount(8), section EXIT STATUS.
  return exit == Exit::usage ? 1 : 32;
}

StartedBy caller_of(std::string_view program) {
  program.remove_prefix(program.rfind('/') + 1);
  return program.starts_with(kHelperPrefix) ? StartedBy::mount8 : StartedBy::person;
}

Result<std::uint64_t> parse_cache_size(std::string_view text) {
  TRY(const auto bytes, parse_size(text));
  if (bytes < kCacheBytesMin)
    return Error{Errc::invalid, fmt::format("a cache of {} is too small: the minimum is 16M", printable(text))};
  return bytes;
}

std::variant<Options, Exit> parse_command_line(int argc, const char* const* argv) {
  Given given;
  auto& options = given.options;
  options.caller = caller_of(argv[0]);
  const bool by_mount8 = options.caller == StartedBy::mount8;
  const std::string program = by_mount8 ? "mount.fuse.chordfs" : "chordfs-mount";

  CommandLine command_line(program, "Mounts a ChordFS ring as a directory.");
  command_line.add_version_flag();
  if (by_mount8)
    describe_helper(command_line, given);
  else
    describe_command(command_line, given);
  if (const auto code = command_line.parse(argc, argv)) return *code == 0 ? Exit::ok : Exit::usage;

  if (options.replace) return options;
  for (const auto& list : given.mount_options)
    if (auto added = add_mount_options(list, given.unknown, options); !added)
      return usage(program, added.error().context);
  if (options.cache_dir_bytes && options.cache_dir.empty())
    return usage(program, "the mount option 'cache-dir-size' needs a directory as well: add cache-dir=DIR");
  if (!given.cache_size.empty()) {
    auto bytes = parse_cache_size(given.cache_size);
    if (!bytes) return usage(program, bytes.error().context);
    options.cache_bytes = *bytes;
  }
  if (!given.ring.empty()) {
    auto ring = parse_ring(given.ring);
    if (!ring) return usage(program, ring.error().context);
    options.ring = *std::move(ring);
  }
  if (by_mount8) options.source = given.via;
  const auto source = split_source(given.via);
  options.subdir = normal_directory(options.subdir);
  if (source.directory != "/" && options.subdir != "/" && source.directory != options.subdir)
    return usage(program, printable(fmt::format("both {} and {} are given as the directory to mount: name only one",
                                                source.directory, options.subdir)));
  if (options.subdir == "/") options.subdir = source.directory;
  auto endpoints = parse_endpoints(source.nodes);
  if (!endpoints) {
    fmt::print(stderr, "{}: {}{}\n", program, by_mount8 ? "" : "--via: ", endpoints.error().context);
    return Exit::usage;
  }
  options.via = *std::move(endpoints);
  return options;
}

std::vector<std::string> libfuse_options(const Options& options, bool root) {
  std::vector<std::string> all = {
      "default_permissions", "subtype=chordfs",
      "fsname=" + escaped(options.source.empty() ? "chordfs:" + options.via.front().text() : options.source)};
  const bool for_root = std::ranges::find(options.fuse, "allow_root") != options.fuse.end();
  if (root && !for_root) all.emplace_back("allow_other");
  all.insert(all.end(), options.fuse.begin(), options.fuse.end());
  // `chordfs` learns from the source which directory is mounted, whatever name the user has given to the mount.
  for (auto& option : all)
    if (option.starts_with("fsname=") && !option.contains(":/") && options.subdir != "/")
      option += ":" + escaped(options.subdir);
  return all;
}

}  // namespace chordfs::mount
