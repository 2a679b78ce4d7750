#pragma once
// What is asked of the whole ring, and not of one inode: its settings, and questions to all arcs or all leaders.
// Thread: the Runtime's. Errors: those of Client; not_supported, with what to do, where the ring is not upgraded.

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/wire/layout.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

/// Fails unless arc 0 has the feature.
awaitable<Result<void>> require_feature(Client& client, Feature feature);
/// The error in an answer, if there is one.
Result<wire::Answer> accepted(Result<wire::Answer> answer);
Result<wire::QueryAnswer> accepted(Result<wire::QueryAnswer> answer);

awaitable<Result<wire::RingSettings>> read_settings(Client& client);
/// Lets `change` edit the settings, and logs them unless they are as before. If another program was faster, or an
/// answer was lost, `change` is called again with what is there then. Returns the settings that count.
awaitable<Result<wire::RingSettings>> change_settings(RingClient& client,
                                                      std::function<Result<void>(wire::RingSettings&)> change);

/// Call this after nodes were given up. `chordfs status` then asks for `chordfs verify`. Rings before level 8 cannot.
awaitable<Result<void>> ask_for_verify(RingClient& client);
/// Keeps what `chordfs verify` has found since then. `is_complete`: it has examined everything.
awaitable<Result<void>> note_verify(RingClient& client, std::uint64_t lost_blocks, bool is_complete);

/// Returns the storage classes of the settings, followed by those that only the roster knows.
awaitable<Result<StorageClasses>> read_classes(Client& client);

struct Members {
  std::vector<wire::Member> members;
  std::vector<wire::Invite> invites;
};
awaitable<Result<Members>> list_members(RingClient& client);

/// Returns null if there is no such table yet. Until then the members of an arc keep its blocks of the default class.
awaitable<Result<std::shared_ptr<const PlacementTable>>> fetch_table(Client& client, TableId id);

/// With `die` the arcs also see to it that no file names the other blocks later, as far as they can.
enum class OtherBlocks : std::uint8_t { stay, die };
/// Returns those of the blocks that a file, a snapshot or the trash names.
awaitable<Result<std::set<std::string>>> named_among(Client& client, std::vector<std::string> blocks,
                                                     OtherBlocks others = OtherBlocks::stay);

/// The answers by arc.
awaitable<Result<std::vector<wire::QueryAnswer>>> ask_all_arcs(Client& client, wire::Query query);
/// For questions that a node answers for all arcs that it leads. Each arc is in `led` of exactly one answer.
awaitable<Result<std::vector<wire::QueryAnswer>>> ask_all_leaders(Client& client, wire::Query query, Feature needed);
/// Has all arcs tell each other their recursive usage afresh. Until it has succeeded, quotas may count too little.
awaitable<Result<void>> recount_sums(RingClient& client);

/// When this returns, the sums of all directories contain what arcs had acknowledged when it was called.
awaitable<Result<void>> settle_sums(Client& client);
/// Does the same for what these arcs had acknowledged.
awaitable<Result<void>> settle_sums(Client& client, std::vector<ArcNumber> arcs);
/// Returns the directories that have a quota, without those in the trash.
awaitable<Result<std::vector<wire::QuotaUsage>>> list_quotas(Client& client);
/// Returns the path of an inode without a search. Nothing: it has no name, or an inode on the way does not know its
/// own.
awaitable<std::optional<std::string>> known_path(Client& client, std::uint64_t ino);
enum class Watch : bool { no, yes };  ///< As in wire::GetSum.
/// `sum`, `inode` and `demands` of a directory, as they are without settling.
awaitable<Result<wire::QueryAnswer>> read_sum(Client& client, std::uint64_t dir, Watch watch = Watch::no);

/// A name in the trash, and the arc that keeps it.
struct Removed {
  std::uint64_t dir = 0;
  ArcNumber arc = 0;
  wire::Removal what;
};
/// The removed names of a directory, which may be in the trash itself. Only those of `name` if that is given.
awaitable<Result<std::vector<Removed>>> list_removed(Client& client, std::uint64_t dir, std::string name = {});
/// The inode that a removed name would stand for again. Nothing: it is gone, or a directory that has a name again.
awaitable<Result<std::optional<wire::Inode>>> restorable(Client& client, std::uint64_t ino);

/// Begins or ends the maintenance of nodes, and returns the new roster. The request names the current roster, so a copy
/// that arrives late is refused. It would otherwise put a node that is back into maintenance again.
awaitable<Result<wire::Roster>> set_maintenance(RingClient& client, wire::MaintenanceRequest wanted,
                                                Duration deadline = kClientDeadline);

}  // namespace chordfs
