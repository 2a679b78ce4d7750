#pragma once
// These functions make a directory a secondary, or a primary again. Each can be repeated after an interruption.
// Thread: the Runtime's. Errors: they say what to do, and the caller adds the directory.

#include <string>

#include "tools/mirror/worker.h"

namespace chordfs::mirror {

/// Fails if the directory, or with `is_parent` a new one in it, could not become a secondary. It changes nothing.
awaitable<Result<void>> check_target(Site& site, Ino dir, bool is_parent = false);
/// `wanted` has the directory, the source and the settings. The directory must be empty, or be demoted and have a
/// snapshot in common with the source. If it mirrors that source already, it gets the new settings.
awaitable<Result<wire::Mirror>> add(Site& site, RingClient& source, wire::Mirror wanted);

/// Returns when the mounts that are connected refuse changes.
awaitable<Result<void>> demote(Site& site, Ino dir, std::string path);

/// Fetches the final state of the demoted `source`. Without a source, the directory returns to the last commit.
awaitable<Result<void>> promote(Site& site, Worker& worker, Ino dir, RingClient* source);
/// Ends the mirror, and keeps no snapshot for a failback. Undoing an unfinished round needs free space.
awaitable<Result<void>> remove(Site& site, Worker& worker, Ino dir, bool rolls_back);
/// Undoes demote(), or finishes an interrupted promotion.
awaitable<Result<void>> make_writable(Site& site, Ino dir);
/// Releases all that a mirror which has ended holds at its source.
awaitable<Result<void>> release_holds(RingClient& source, wire::Mirror mirror);

awaitable<Result<void>> set_paused(RingClient& client, Ino dir, bool is_paused);

}  // namespace chordfs::mirror
