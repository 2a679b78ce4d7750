#pragma once
// These functions read and change a mirror's record in the ring's settings. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"

namespace chordfs::mirror {

/// A Site is the ring whose directory is changed. Its FileSystem works for the mirror, and has a transient session.
struct Site {
  RingClient& client;
  FileSystem& files;
  std::string worker_name;
};

/// not_found: the directory is no secondary.
awaitable<Result<wire::Mirror>> read_mirror(Client& client, Ino dir);
/// `change` is called again if another program was faster, or an answer was lost.
using ChangeMirror = std::function<Result<void>(wire::Mirror&)>;
awaitable<Result<wire::Mirror>> change_mirror(RingClient& client, Ino dir, ChangeMirror change);
wire::Mirror* mutable_mirror(wire::RingSettings& settings, Ino dir);
wire::ChangeSnapshots::Holder holder_of(const wire::Mirror& mirror);
bool is_held_for(const wire::Mirror& mirror, const wire::Hold& hold);

/// Returns a new name such as mirror-2026-12-31T06.40.00Z-1f3a9c.
std::string snapshot_name(Runtime& runtime, std::string_view kind, std::int64_t at);
inline constexpr std::string_view kMirrored = "mirror", kDiverged = "diverged", kUnfinished = "unfinished";
/// Returns true for the names of snapshots that a mirror removes by itself.
bool is_mirrored_name(std::string_view name);
awaitable<Result<bool>> still_exists(Client& client, wire::Snapshot snapshot);
awaitable<Result<bool>> is_session_alive(Client& client, std::uint64_t session);
awaitable<Result<void>> evict_session(RingClient& client, std::uint64_t session);

/// Returns empty attributes for a directory that was removed.
awaitable<Result<wire::Attr>> live_directory(Client& client, Ino dir);
awaitable<Result<bool>> lies_within(Client& client, Ino dir, Ino top);
/// Returns true if one directory is the other, or lies below it.
awaitable<Result<bool>> overlap(Client& client, Ino one, Ino other);
/// Fails unless a snapshot of the directory would be consistent: no secondary may overlap with it.
awaitable<Result<void>> check_source(Client& client, const wire::RingSettings& settings, Ino dir);
/// Returns the same error, which says that it is the primary's.
Error at_primary(const wire::Mirror& mirror, const Error& error);

}  // namespace chordfs::mirror
