#pragma once
// These functions read and change the snapshot catalog of arc 0 (proto/tree/admin/snapshot_catalog.h), whether or not
// the ring is upgraded. Thread: the Runtime's. Errors: those of Client and of the catalog.

#include <optional>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"

namespace chordfs {

awaitable<Result<wire::SnapshotAnswer>> query_snapshots(Client& client, wire::SnapshotQuery query);
/// Returns the settings afterwards. `now` counts only in a ring that is not upgraded, where no leader stamps the
/// change.
awaitable<Result<wire::RingSettings>> change_snapshots(RingClient& client, wire::ChangeSnapshots change,
                                                       std::optional<std::int64_t> now = {});
wire::SnapshotTotals snapshot_totals(const wire::RingSettings& settings);

/// Returns the ring's recovery epoch (proto/wire/epochs.h). A snapshot can be trusted only if its cut is of that.
awaitable<Result<std::uint64_t>> recovery_epoch(Client& client);
/// Returns the arcs' part of it, from the answers of all leaders to FindLeader.
std::uint64_t sum_of_epochs(const std::vector<wire::QueryAnswer>& leaders);

/// Returns the snapshots that are taken, the oldest first. `dir` 0 stands for all directories.
awaitable<Result<std::vector<wire::Snapshot>>> list_snapshots(Client& client, std::uint64_t dir = 0);
awaitable<Result<std::vector<wire::Schedule>>> list_schedules(Client& client, std::uint64_t dir = 0);
/// It may not be taken yet.
awaitable<Result<std::optional<wire::Snapshot>>> find_snapshot(Client& client, std::uint64_t dir, std::string name);

using SnapshotHolder = std::optional<wire::ChangeSnapshots::Holder>;
/// Returns once it is taken. busy: it was given up.
awaitable<Result<wire::Snapshot>> take_snapshot(RingClient& client, std::uint64_t dir, std::string name,
                                                SnapshotHolder holder = {});
awaitable<Result<void>> remove_snapshot(RingClient& client, wire::Snapshot snapshot, SnapshotHolder holder = {});
/// Returns once the directory has a snapshot, or can be removed.
awaitable<Result<void>> wait_until_unmarked(Client& client, std::uint64_t dir);
/// An interval of 0 ends the directory's schedule.
awaitable<Result<void>> set_schedule(RingClient& client, wire::Schedule schedule);

}  // namespace chordfs
