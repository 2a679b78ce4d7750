#pragma once
// Locks that programs have on files (fcntl, flock), each held by an owner of a session. They are records beside the
// inode, so that "the new holder has it" comes after "the old one is fenced" in the one log that its data go
// through as well. Nobody waits in the tree: what conflicts is answered `would_block`; `locked` while another session
// keeps the locks of the file to itself (FileLock::KEPT), which the leader asks back. (Locks of transactions are
// something else: locks.h.)
//
// They stand on pages (lock_pages.h); those of an arc of an older level, and what is left of them, have a record
// each.
//
// Pure functions over records; any thread.
// Errors: would_block; no_locks over kSessionLocksMax of a session on one inode; invalid for what is no lock.

#include <cstdint>
#include <string_view>
#include <vector>

#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/features.h"
#include "proto/wire/posix/lock_ranges.h"

namespace chordfs::tree {

inline constexpr std::size_t kSessionLocksMax = 65536;  ///< Of one session on one inode.
/// Before that level: of one kind on one inode. Each is looked at by every lock.
inline constexpr std::size_t kOlderLocksMax = 16384;
inline constexpr std::size_t kBlockersToldMax = 16;

/// On one inode: may both not be held?
bool conflict(const wire::FileLock& held, const wire::FileLock& wanted, std::uint32_t level = kLevelCurrent);
/// Which locks conflict with `wanted`, of any owner but its own (wanted.session, wanted.owner); kBlockersToldMax.
std::vector<wire::FileLock> blockers(const Records& records, std::uint64_t ino, const wire::FileLock& wanted);

/// `level`: of the arc.
Outcome set_file_lock(MutableRecords& records, std::uint32_t level, std::uint64_t session, const wire::SetLock& step);

/// Does nothing if the session has no lock on the file.
void revoke_file_locks(MutableRecords& records, const wire::RevokeLocks& operation);
/// Refuses a step that the session has made before it heard of a revocation.
Outcome check_not_revoked(const Records& records, std::uint64_t session, const wire::Step& step);
wire::QueryAnswer list_revocations(const Records& records, std::uint64_t session);

/// The session has ended: what it holds of so many inodes; `inodes_max` becomes less by their number.
void drop_file_locks_of_session(MutableRecords& records, std::uint64_t session, std::size_t& inodes_max);
/// The inode is no more.
void drop_file_locks_of_inode(MutableRecords& records, std::uint64_t ino);

bool is_valid(const wire::FileLock& lock);
/// The record of one lock.
bool is_file_lock(std::string_view key, std::string_view value);

}  // namespace chordfs::tree
