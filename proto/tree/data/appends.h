#pragma once
// An inode remembers the last append of each of its recent appenders. A mount that got no answer sends its commit again
// with the same identifier, and the bytes are appended once. Pure; any thread.

#include <cstdint>
#include <functional>

#include "proto/base/tunable.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

/// The latest appenders are always remembered. From level 9 on, so are the others while their sessions are open.
TUNABLE(int, kAppendersMax, 16, 1);
inline constexpr int kOpenAppendersMax = 2048;

/// Returns true if the session has ended. It is null before feature::kOpenAppenders.
using IsClosed = std::function<bool(std::uint64_t)>;

enum class EarlierAttempt { not_applied, applied, forgotten };

/// Returns what became of the earlier attempts of this commit.
EarlierAttempt find_append(const IsClosed& is_closed, const wire::Inode& inode, const wire::Commit& commit);
/// Call this after the commit has given the inode its new version.
void remember_append(const IsClosed& is_closed, wire::Inode& inode, std::uint64_t session, std::uint64_t id);
/// Returns a commit that only sets the attributes, and the writer, as this one does.
wire::Commit without_contents(wire::Commit commit);

}  // namespace chordfs::tree
