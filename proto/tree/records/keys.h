#pragma once
// Keys of an arc's records: one letter, then numbers in big-endian order, so that the order of keys is the order that
// scans need. The table of all keys is in ../README.md. Pure; any thread.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/wire/table_id.h"

namespace chordfs::tree {

/// Keys in [from, to).
struct KeyRange {
  std::string from;
  std::string to;
};

/// Every key that begins with `prefix`.
KeyRange keys_with_prefix(std::string prefix);

// ---- Keys ----

std::string inode_key(std::uint64_t ino);
/// What stands in a small file, if it does not stand in the inode's record.
std::string contents_key(std::uint64_t ino);
/// All that belongs to one inode: its record, contents, entries, extents, blocks, cuts, further names.
std::vector<KeyRange> keys_of_inode(std::uint64_t ino);
std::string entry_key(std::uint64_t dir, std::string_view name);
/// Entries of `dir` from this hash on.
std::string entry_key_from(std::uint64_t dir, std::uint64_t hash);
KeyRange entry_keys(std::uint64_t dir);
/// An extent's key is where it ends, so that the first key above x is the first extent that reaches beyond x.
std::string extent_key(std::uint64_t ino, std::uint64_t end);
/// The bytes of a loose extent.
std::string loose_key(std::uint64_t ino, std::uint64_t end);
/// A block's identifier begins with its inode.
std::string block_key(std::string_view block);
// Dead blocks (dead_blocks.h): a session's low-water mark, and after it the session's blocks by number.
std::string block_mark_key(std::uint64_t session);
std::string dead_blocks_key_from(std::uint64_t session, std::uint64_t number);
std::string dead_block_key(std::string_view block);
std::string outbox_key(std::uint64_t seq);
std::string orphan_key(std::uint64_t ino);
/// What a session did here: the header, and below it one record per remembered answer.
std::string session_key(std::uint64_t session);
std::string answer_key(std::uint64_t session, std::uint64_t seq);
std::string open_session_key(std::uint64_t session);
std::string session_counter_key();
std::string closed_sessions_key(std::uint32_t home);
std::string coordinated_key(std::uint64_t number);
std::string prepared_key(std::uint32_t arc, std::uint64_t number);
std::string entry_lock_key(std::uint64_t dir, std::string_view name);
std::string entry_lock_key_from(std::uint64_t dir, std::uint64_t hash);
KeyRange entry_lock_keys(std::uint64_t dir);
/// A partition's key is where it ends, so that the first key at or above x is the partition of x, if it begins early
/// enough. Those of a directory that end at `end` or later.
std::string partition_key(std::uint64_t dir, std::uint64_t end);
KeyRange partition_keys(std::uint64_t dir, std::uint64_t end = 0);
std::string partition_lock_key(std::uint64_t dir, std::uint64_t end);
KeyRange partition_lock_keys(std::uint64_t dir, std::uint64_t end);
/// What the inode's arc knows of the partition that begins at `from`; all of a directory.
std::string noted_partition_key(std::uint64_t dir, std::uint64_t from);
KeyRange noted_partition_keys(std::uint64_t dir);
std::string inode_lock_key(std::uint64_t ino);
std::string dirmove_lock_key();
/// A program's lock; all of one kind on an inode, or of a session there.
std::string file_lock_key(std::uint64_t ino, int kind, std::uint64_t session, std::uint64_t owner, std::uint64_t start);
std::string file_locks_key(std::uint64_t ino);
std::string file_locks_key(std::uint64_t ino, int kind);
std::string file_locks_key(std::uint64_t ino, int kind, std::uint64_t session);
/// A page of locks (lock_pages.h): `end`, `session`, `owner`: the last place on it. All of one kind on an inode.
std::string lock_page_key(std::uint64_t ino, int kind, std::uint64_t end, std::uint64_t session, std::uint64_t owner);
std::string lock_pages_key(std::uint64_t ino);
std::string lock_pages_key(std::uint64_t ino, int kind);
/// The session has locks on the inode.
std::string locking_session_key(std::uint64_t session, std::uint64_t ino);
std::string locking_session_key(std::uint64_t session);
/// The session is the inode's writer.
std::string writing_session_key(std::uint64_t session, std::uint64_t ino);
std::string writing_session_key(std::uint64_t session);
/// The session's locks on the inode were revoked.
std::string revocations_key(std::uint64_t session, std::uint64_t ino);
std::string revocations_key(std::uint64_t session);
std::string low_water_key(std::uint32_t arc);
std::string usage_key();
std::string settings_key();
/// Whose session it is.
std::string session_owner_key(std::uint64_t session);
// Members (members.h), by key and by name; invites by hash; who did what; revoked keys in their order. The counters
// have the last number of each, and stand before all of them.
std::string member_key(std::string_view key);
std::string member_name_key(std::string_view name);
std::string invite_key(std::string_view hash);
std::string key_event_key(std::uint64_t number);
std::string key_event_counter_key();
std::string revoked_key(std::uint64_t number);
std::string revoked_counter_key();
/// Stands there once a node's key was revoked.
std::string listed_only_key();
std::string ring_settings_key();
std::string placement_key(ClassNumber storage_class = kDefaultClass);
std::string roster_key();
/// The names of an inode besides the one in its record (inode_names.h).
std::string further_names_key(std::uint64_t ino);
std::string further_name_key(std::uint64_t ino, std::uint64_t dir, std::uint64_t hash);
// The trash (trash.h): removals of a name; all that is there by age, with the key of a name or an inode; its usage.
std::string removals_key(std::uint64_t dir);
std::string removals_key(std::uint64_t dir, std::string_view name);
/// Each storage class has its own list by age, and its own usage. All lists follow that of the default class.
std::string trash_age_key(std::int64_t at, std::string_view key = {}, ClassNumber storage_class = kDefaultClass);
/// Returns the key of the name or inode. It is empty if `age_key` is too short.
std::string_view key_in_trash_age(std::string_view age_key);
std::string trash_usage_key(ClassNumber storage_class = kDefaultClass);
// Sums (sums.h): of a directory; what another arc has told of it; that it has news; the last version of a note.
std::string sum_key(std::uint64_t dir);
std::string told_sum_key(std::uint64_t dir, std::uint32_t arc);
std::string sum_news_key(std::uint64_t dir);
std::string sum_version_key();
// Quotas (quotas.h): the directory has one; what a session holds of it.
std::string quota_key(std::uint64_t dir);
std::string ceiling_key(std::uint64_t dir, std::uint64_t session);
// Snapshots (history.h): the arc's last cut; an old value of a record; how many old extents name a block.
std::string history_key();
std::string old_value_key(std::string_view key, std::uint64_t cut);
std::string old_block_key(std::string_view block);
/// The snapshot of `dir` with this cut needs the old value (trimming.h). Later cuts come first.
std::string pin_key(std::uint64_t dir, std::uint64_t cut, std::string_view old_key = {});
/// Stands for the directory of a pin while it is unknown whether any snapshot needs the old value.
inline constexpr std::uint64_t kUnexamined = 0;

// ---- And back. Each takes a key that the function above of the same kind has made. ----

std::uint64_t number_in(std::string_view key);  ///< The first number: an ino, a seq, a session, a transaction.
struct EntryName {
  std::uint64_t hash;
  std::string_view name;
};
EntryName entry_name_in(std::string_view key);
std::uint64_t extent_end_in(std::string_view key);
/// Where a partition ends, or begins: the second number.
std::uint64_t partition_in(std::string_view key);
struct OldValueKey {
  std::string_view key;
  std::uint64_t cut;
};
OldValueKey old_value_in(std::string_view key);
struct Pin {
  std::uint64_t dir, cut;
  std::string_view old_key;
};
Pin pin_in(std::string_view key);

}  // namespace chordfs::tree
