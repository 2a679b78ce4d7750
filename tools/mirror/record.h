#pragma once
// These functions read and change a mirror's record in the ring's settings. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "proto/snapshots/catalog.h"
#include "tools/mirror/history.h"
#include "tools/mirror/site.h"
#include "tools/mirror/states.h"

namespace chordfs::mirror {

/// These two take a command that only a secondary allows.
awaitable<Result<wire::Mirror>> read_mirror(Client& client, Ino dir, Command command = Command::sync);
/// `change` is called again if another program was faster, or an answer was lost.
using ChangeMirror = std::function<Result<void>(wire::Mirror&)>;
awaitable<Result<wire::Mirror>> change_mirror(RingClient& client, Ino dir, Command command, ChangeMirror change);
/// Returns when the change is durable.
awaitable<Result<void>> edit_settings(RingClient& client, std::function<Result<void>(wire::RingSettings&)> change);
Error changed_meanwhile();
wire::Mirror* mutable_mirror(wire::RingSettings& settings, Ino dir);

/// Returns the last record that the directory had as a secondary, or null.
const wire::Mirror* find_former(const wire::RingSettings& settings, Ino dir);
void remember_former(wire::RingSettings& settings, wire::Mirror mirror);
/// Returns true if the last round has met broken names at the source (broken_names.h).
bool has_broken_source(const wire::Mirror& mirror);
bool is_same_source(const wire::Mirror::Source& a, const wire::Mirror::Source& b);

wire::ChangeSnapshots::Holder holder_of(const wire::Mirror& mirror);
bool is_held_for(const wire::Mirror& mirror, const wire::Hold& hold);
/// Removes the snapshots that the source's settings hold for the mirror, except those with the identifiers in `keep`.
awaitable<Result<void>> release_holds(RingClient& source, const wire::RingSettings& settings,
                                      const wire::Mirror& mirror, std::set<std::uint64_t> keep = {});

/// Takes a snapshot whose name has this stem (history.h).
awaitable<Result<wire::Snapshot>> take_named(RingClient& client, Ino dir, std::string stem, SnapshotHolder holder = {});
awaitable<Result<bool>> still_exists(Client& client, wire::Snapshot snapshot);
/// Returns true if the snapshot exists, and its ring has not been recovered since it was taken.
awaitable<Result<bool>> is_usable_base(Client& client, wire::Snapshot snapshot);
awaitable<Result<void>> set_read_only(Site& site, Ino dir, bool is_read_only);
awaitable<Result<bool>> is_session_alive(Client& client, std::uint64_t session);
awaitable<Result<void>> evict_session(RingClient& client, std::uint64_t session);

/// Returns empty attributes for a directory that was removed.
awaitable<Result<wire::Attr>> live_directory(Client& client, Ino dir);
/// Fails if the directory, or with `is_parent` a new one in it, overlaps with another one that has a role.
awaitable<Result<void>> check_not_nested(Client& client, const wire::RingSettings& settings, Ino dir,
                                         bool is_parent = false);
/// Fails unless a snapshot of the directory would be consistent: no secondary may overlap with it.
awaitable<Result<void>> check_source(Client& client, const wire::RingSettings& settings, Ino dir);
/// Returns the same error, which says that it is the primary's.
Error at_primary(const wire::Mirror& mirror, const Error& error);
/// Lists the first few of these names for people.
std::string names_text(const std::vector<std::string>& names);

}  // namespace chordfs::mirror
