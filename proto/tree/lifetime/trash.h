#pragma once
// The trash. The arc of a directory keeps each removed name, in the log entry that removes it. The arc of an inode
// keeps the orphan: when the leader would purge it, it leaves the list of orphans for the trash. Both stand in a list
// by age, from which Expire takes the oldest. Each storage class has a list of its own, and a file stands in that of
// each class that has some of its bytes. How long things stay only the leader knows (daemon/node/background/trash.h).
//
// Name and inode may expire at different moments, so a name counts only while its inode can be revived.
// Pure functions over records; any thread. Limits: kRemovalsOfNameMax, kExpiredAtOnce, kRemovalsPerPage.

#include <string_view>

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"
#include "proto/wire/table_id.h"

namespace chordfs::tree {

/// Programs such as SQLite remove one name again and again.
inline constexpr int kRemovalsOfNameMax = 4;
/// A name must last as long as its file, whatever class that has. So in an arc with storage classes the files of the
/// default class leave the list of the names and directories, for one with this number.
inline constexpr ClassNumber kDefaultFilesList = kClassesMax;
TUNABLE(std::size_t, kExpiredAtOnce, 200, 2);
TUNABLE(int, kRemovalsPerPage, 2000, 2);

/// The entry is about to go.
void keep_name(State& state, std::uint64_t dir, std::string_view name, const Entry& entry,
               const wire::Remover& remover);
void forget_removal(State& state, const wire::ForgetRemoval& step);
/// The inode has just lost a name in `dir`, which was kept.
void keep_inode(State& state, wire::Inode& inode, std::uint64_t dir);
/// An orphan that is open nowhere.
void move_to_trash(State& state, const wire::Inode& inode);
/// An old version of the inode was trimmed, so snapshots may hold fewer of its bytes.
void recount_in_trash(State& state, std::uint64_t ino);
/// From now on it is an orphan like any other, wherever it stood.
void stop_keeping(State& state, wire::Inode& inode);
wire::Answer expire(State& state, const wire::Expire& operation);

bool is_in_trash(const Records& records, const wire::Inode& inode);
wire::TrashUsage trash_usage(const Records& records);
wire::QueryAnswer list_trash_directories(const Records& records, std::uint64_t after);
wire::QueryAnswer list_removals(const Records& records, const wire::ListRemovals& query);

}  // namespace chordfs::tree
