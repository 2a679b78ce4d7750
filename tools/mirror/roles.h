#pragma once
// These functions carry out the commands that change a directory's role (states.h). Each can be repeated after an
// interruption. Thread: the Runtime's. Errors: they say what to do, and the caller adds the directory.

#include <string>
#include <vector>

#include "tools/mirror/drain.h"
#include "tools/mirror/worker.h"

namespace chordfs::mirror {

enum class Force : bool { no, yes };

/// Makes the directory read-only, and leaves it in the state `demoting` unless it is demoted.
awaitable<Result<void>> begin_demotion(Site& site, Ino dir, std::string path, Command command);
/// Returns when all mounts have written back their changes and refuse further ones. With force it goes on without those
/// that do not confirm that, and returns their names. It also names those that are too old to write back mapped pages.
awaitable<Result<std::vector<std::string>>> demote(Site& site, Ino dir, std::string path, Force force,
                                                   std::function<void(const Undrained&)> on_waiting);

/// This is how a directory has become writable.
struct Ended {
  wire::Mirror record;                 ///< It has no source if the directory was only demoted.
  Result<void> holds = {}, keys = {};  ///< These say whether the source has dropped the mirror's holds and keys.
};
/// Fetches the final state of the demoted primary. With force, the directory returns to the last commit instead.
awaitable<Result<Ended>> promote(Site& site, Worker& worker, Ino dir, Force force);
/// Ends the mirror, and keeps no snapshot for a failback. Force leaves an unfinished round as it is.
awaitable<Result<Ended>> remove(Site& site, Worker& worker, Ino dir, Force force);

/// Removes a snapshot that is held for another ring.
awaitable<Result<void>> release(RingClient& client, Ino dir, std::string name);
awaitable<Result<void>> set_paused(RingClient& client, Ino dir, bool is_paused);

}  // namespace chordfs::mirror
