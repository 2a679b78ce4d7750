#pragma once
// These are an arc's rules for directory delegations: which directory a mount may get, and which records it then loads.
//
// A delegation covers the directory, its entries, and every file in the same arc whose `parent` it is. The holder
// changes these in its own memory and writes them back, and other sessions wait for a recall before they see any.
// Pure; any thread.

#include <chrono>
#include <cstdint>

#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// A directory in which two mounts change names within kSharedWithin stays synchronous for kSharedFor, because they may
/// use lock files there.
inline constexpr std::chrono::nanoseconds kSharedWithin = std::chrono::minutes(10), kSharedFor = std::chrono::days(7);

/// Returns false if the directory's attributes rule out a delegation at this time.
bool may_be_delegated(const wire::Attr& directory, std::int64_t now);
/// Returns true if a mount other than `origin` has changed a name in the directory within kSharedWithin.
bool is_named_by_other(const wire::Inode& directory, std::uint64_t origin, std::int64_t now);
/// Records that the mount `origin` changes a name in the directory, and marks the directory as shared if need be.
void note_name_change(wire::Inode& directory, std::uint64_t origin, std::int64_t now);
/// Returns true if the holder of `dir` may load this inode. A file with several names or with a writer stays with the
/// arc, because it can change without a recall of `dir`.
bool may_be_loaded(const wire::Attr& file, std::uint64_t dir);

/// Directories that nobody holds get no page. The answer ends early when it has become large.
wire::QueryAnswer read_delegated(const OwnArc& own_arc, const Records& records, const wire::ReadDelegated& query);

}  // namespace chordfs::tree
