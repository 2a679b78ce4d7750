#pragma once
// Judges of what a ring keeps about its files beside the files themselves: sums, the trash, old values for snapshots
// (R2, R4 and R8 of tests/sim/INVARIANTS.md). For a ring in which nothing changes any more. Thread: the world's.

#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "tools/sim/load/found_tree.h"

namespace chordfs {

/// R4: the settled sum of every directory is what a count finds, and every inode knows one of its names.
awaitable<Result<std::vector<std::string>>> wrong_sums(Client& client, const FoundTree& tree);
/// R2, R8: what an arc still has in its trash or for snapshots, by its answer to ArcUsage. Empty: nothing.
std::string still_kept(const wire::QueryAnswer& usage);
struct Expected {
  bool no_other_sessions = true;
  bool names_known = true;  ///< Inodes know their names, which takes feature::kAccounting.
};
/// I15, R2, R8: returns what the arcs have besides the tree, such as transactions and orphans. Empty: nothing.
awaitable<Result<std::string>> left_over(Client& client, const FoundTree& found, Expected expected = {});
/// Calls rmdir or unlink, as the type of the entry demands.
awaitable<Result<void>> remove_entry(FileSystem& files, Ino dir, std::string name, wire::FileType type);
awaitable<Result<void>> remove_below(FileSystem& files, Ino dir);
/// Compares two snapshots of the directory by the index and by a walk, as `choice` says. Returns what differs (R9).
awaitable<Result<std::string>> check_diff(Client& client, std::uint64_t dir, std::uint64_t choice);
/// Also ends all schedules, and removes the snapshots that are not taken yet.
awaitable<Result<void>> remove_all_snapshots(RingClient& client);
/// As `chordfs keep-deleted 0` does.
awaitable<Result<void>> empty_trash(RingClient& client);

}  // namespace chordfs
