#pragma once
// Subcommand: how each subcommand of `chordfs` says what it is called, what it takes and what it does. One file per
// subcommand has one add_NAME function; add_all() calls them in the order of --help.
//
// Owner: main. Thread: main's. Errors: CommandLine reports those of the arguments; a subcommand returns an exit code.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "proto/base/process/command_line.h"
#include "proto/base/result.h"

namespace chordfs::cli {

/// These and kWrongUsage are the exit codes, as --help states them.
inline constexpr int kDone = 0, kFailed = 1, kNotReachable = 3;

/// A mount has shown this directory. The ring must have the same one at `path`, or the mount table is out of date.
struct Anchor {
  std::string local, path;
  std::uint64_t ino = 0;  ///< It is 0 in a snapshot, where each mount has numbers of its own.
  std::string ring = {};  ///< Older mounts do not tell their ring's ID.
};

/// What a person gave to every subcommand alike.
struct Shared {
  std::string name;             ///< Of the subcommand, for messages.
  std::string via;              ///< As typed; empty: from $CHORDFS_VIA, the mount that a path lies in, or port 6000.
  std::string likely_via = {};  ///< These are asked first if `via` is empty, and need not be nodes at all.
  bool json = false;
  bool plain = false;                ///< The ring has no keys, though this user has a key of another one.
  std::vector<Anchor> anchors = {};  ///< path_of() sets these two.
  std::optional<Error> wrong_path = {};
  bool is_service = false;  ///< A signal is its usual end.
};

/// The command line while it is put together and parsed.
struct Program {
  Program();
  /// Does what CommandLine::parse() does with argv, and also takes `help [SUBCOMMAND]` and `version`.
  std::optional<int> parse(std::vector<const char*> words);

  CommandLine command_line;
  Shared shared;
  std::function<int()> chosen;  ///< What the subcommand that was named does.
};

struct Description {
  std::string name;
  std::string what;     ///< One line.
  std::string example;  ///< The command line that one would type.
  std::string json;     ///< What --json prints: fields in order. Empty: there is no --json.
};

/// Adds a subcommand with --via (and --json) to the program. `run` is called after parsing.
Arguments add(Program& program, const Description& description, std::function<int(const Shared&)> run);

/// --limit, in bytes a second.
void add_limit(Arguments subcommand, std::uint64_t& limit);
/// Says on stderr that the command line is wrong, as CommandLine would, and returns kWrongUsage.
int wrong_usage(const Shared& shared, const std::string& what);

void add_ring(Program& program);
void add_status(Program& program);
void add_can_stop(Program& program);
void add_maintenance(Program& program);
void add_verify(Program& program);
void add_fingers(Program& program);
void add_files(Program& program);
void add_locate(Program& program);
void add_watch(Program& program);
void add_top(Program& program);
void add_doctor(Program& program);
void add_explain(Program& program);
void add_disk(Program& program);
void add_repair_rate(Program& program);
void add_timeouts(Program& program);
void add_class(Program& program);
void add_coding(Program& program);
void add_rebalance(Program& program);
void add_forget(Program& program);
void add_leave(Program& program);
void add_recover(Program& program);
void add_upgrade(Program& program);
void add_invite(Program& program);
void add_join(Program& program);
void add_setup(Program& program);
void add_keys(Program& program);
void add_revoke(Program& program);
void add_secure(Program& program);
void add_ls(Program& program);
void add_cat(Program& program);
void add_put(Program& program);
void add_get(Program& program);
void add_mkdir(Program& program);
void add_mv(Program& program);
void add_rm(Program& program);
void add_trash(Program& program);
void add_restore(Program& program);
void add_keep_deleted(Program& program);
void add_snapshot(Program& program);
void add_mirror(Program& program);
void add_du(Program& program);
void add_quota(Program& program);
void add_replicas(Program& program);
void add_volume_plugin(Program& program);
void add_csi(Program& program);
void add_all(Program& program);

}  // namespace chordfs::cli
