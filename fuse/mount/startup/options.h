#pragma once
// The command line of chordfs-mount, and the other one that it has where it is called mount.fuse.chordfs: mount(8)
// calls that for `mount -t fuse.chordfs` and for lines of fstab(5). Pure, but for what CLI11 prints for --help and
// --version.

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/startup/exit.h"
#include "proto/rpc/transport.h"

namespace chordfs::mount {

inline constexpr Duration kTimeoutDefault = 60s;
inline constexpr std::uint64_t kCacheDirBytesDefault = std::uint64_t{10} << 30, kCacheDirBytesMin = 16U << 20;

struct Options {
  std::string mount_point;
  std::vector<Endpoint> via;
  std::string subdir = "/";  ///< This directory of the ring is the top of the mount.
  std::string ring;          ///< How the identity of the one ring that may be mounted begins; empty: any.
  StartedBy caller = StartedBy::person;
  std::string source;  ///< As mount(8) gave it, which looks for it in the list of mounts; empty: it was not mount(8).
  bool foreground = false;
  bool nothing = false;   ///< mount -f: only look at the options.
  bool remount = false;   ///< -o remount: the flags of a mount that exists.
  bool replace = false;   ///< --replace: the program of a mount that exists.
  bool nonempty = false;  ///< -o nonempty: ours, libfuse 3 does not know it.
  Duration timeout =
      kTimeoutDefault;             ///< -o timeout=, soft (zero), hard (kNoTimeout): calls wait so long for the ring.
  std::optional<bool> write_back;  ///< -o nodirsync sets this. Otherwise main() decides.
  std::string zone;                ///< -o zone=: nodes with this label are asked for blocks first.
  bool direct_io = false;          ///< -o direct_io: reads and writes bypass the page cache.
  std::optional<bool> idmap;       ///< -o idmap, noidmap: whether ID-mapped mounts can be made of this one.
  bool verbose = false;
  bool plain = false;                              ///< The ring has no keys, though this user has a key of another one.
  std::vector<std::string> fuse;                   ///< -o: each one option, for libfuse and the kernel.
  std::uint64_t cache_bytes = kCacheBytesDefault;  ///< --cache-size.
  std::string cache_dir;                           ///< -o cache-dir=: an absolute path, or empty.
  std::optional<std::uint64_t> cache_dir_bytes;    ///< -o cache-dir-size=.
  std::chrono::seconds wait{};  ///< -o wait=: for how long a ring that does not serve yet is asked again.
  std::string log_file;         ///< Empty: standard error, or nowhere in the background.
};

/// The options, or how to end at once (--help, --version, a mistake), the text having been printed.
std::variant<Options, Exit> parse_command_line(int argc, const char* const* argv);

/// Bytes, or with a unit: 64M, 1GiB.
Result<std::uint64_t> parse_cache_size(std::string_view text);

/// Who calls a program of this name.
StartedBy caller_of(std::string_view program);

/// What libfuse is told: ours first, so that the user's own -o may override them.
std::vector<std::string> libfuse_options(const Options& options, bool root);

}  // namespace chordfs::mount
