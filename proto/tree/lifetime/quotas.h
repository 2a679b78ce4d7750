#pragma once
// Quotas, in the arc of the directory. No step is refused for a quota: mounts keep to it (fuse/fs/data/quotas.h), and
// this arc shares the room among them. Each session *holds* what it has added and the directory's sum may lack, and
// what it may still add. A grant leaves the sum and all that is held within the limit. A session says that it holds
// less only after the sums have settled, so nothing is missing in both.
//
// Pure functions over records; any thread. Limits: a grant reads a record of each session that holds something there.

#include "proto/tree/records/state.h"

namespace chordfs::tree {

inline constexpr int kQuotasPerPage = 2000;

/// A limit of nothing removes the quota.
void put_quota(State& state, wire::Inode& directory, const wire::Amount& limit);
wire::Grant grant_room(State& state, const wire::Inode& directory, std::uint64_t session, const wire::SetCeiling& step);

wire::QueryAnswer list_quotas(const Records& records, const wire::ListQuotas& query);

}  // namespace chordfs::tree
