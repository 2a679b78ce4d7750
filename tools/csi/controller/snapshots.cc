#include "tools/csi/controller/snapshots.h"

#include <fmt/format.h>
#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <charconv>

#include "proto/base/at_once.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_view.h"
#include "tools/cli/output/text.h"
#include "tools/cli/volumes/volume_layout.h"
#include "tools/csi/protocol/promotion.h"
#include "tools/csi/protocol/server.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kRecordsReadAtOnce = 16;
/// A larger answer would exceed the 4 MiB that gRPC clients accept.
constexpr int kPageEntriesMax = 10'000;

/// Returns the current usage, rounded up. It is never 0, which no claim can ask for.
awaitable<Result<std::int64_t>> measure(Client& client, Ino dir) {
  constexpr std::int64_t kUnitBytes = 1 << 20;
  CO_TRY_VOID(co_await settle_sums(client));
  CO_TRY(const auto used, co_await read_sum(client, dir));
  co_return std::max<std::int64_t>((used.sum().bytes() + kUnitBytes - 1) / kUnitBytes, 1) * kUnitBytes;
}

/// A snapshot, with the path that its volume had.
struct Located {
  std::string volume_path;
  wire::Snapshot snapshot;
};

awaitable<Result<v1::Snapshot>> describe(VolumeDirectory& directory, Located located) {
  const auto& snapshot = located.snapshot;
  const SnapshotId id{.volume = directory.id_of(located.volume_path), .name = snapshot.name()};
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, id.name));
  const auto own = record && record->source_ino() == snapshot.dir() ? *record : Record();
  v1::Snapshot described;
  described.set_snapshot_id(directory.id_of(id.path()).text());
  described.set_source_volume_id(own.source_id().empty() ? id.volume.text() : own.source_id());
  *described.mutable_creation_time() = google::protobuf::util::TimeUtil::NanosecondsToTimestamp(snapshot.at());
  described.set_ready_to_use(snapshot.cut() != 0);
  if (!described.ready_to_use()) co_return described;
  CO_TRY(const auto size, co_await restore_size(directory, snapshot));
  described.set_size_bytes(size);
  co_return described;
}

/// Returns nothing unless the record and its snapshot both exist.
awaitable<Result<std::optional<Located>>> recorded_snapshot(VolumeDirectory& directory, std::string name) {
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, name));
  if (!record) co_return std::optional<Located>();
  CO_TRY(const auto found, co_await find_snapshot(directory.client(), record->source_ino(), std::move(name)));
  co_return found ? std::optional(Located{.volume_path = record->source(), .snapshot = *found}) : std::nullopt;
}

awaitable<Result<Located>> snapshot_by_id(VolumeDirectory& directory, std::string text) {
  CO_TRY(const auto id, SnapshotId::parse(text));
  CO_TRY(auto found, co_await locate_snapshot(directory, id));
  co_return Located{.volume_path = id.volume.path, .snapshot = std::move(found)};
}

awaitable<Result<Located>> take_recorded(VolumeDirectory& directory, std::string name, Record record) {
  const auto path = record.source();
  CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, name));
  // A volume that is deleted meanwhile would be half empty in the snapshot.
  CO_TRY_VOID(co_await directory.lock_volume(std::string(cli::base_name(path)), wire::FileLock::SHARED));
  CO_TRY(const auto volume, co_await directory.resolve(path));
  CO_TRY(const auto foreign, co_await find_snapshot(directory.client(), volume.ino(), name));
  if (foreign)
    co_return Error{Errc::exists, fmt::format("{} has a snapshot {} that the driver did not take", path, name)};
  record.set_source_ino(volume.ino());
  CO_TRY_VOID(co_await directory.write_record(kSnapshotRecords, name, std::move(record)));
  auto taken = co_await ensure_snapshot(directory, volume.ino(), name);
  if (is_final(taken.code())) CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, name));
  CO_TRY_VOID(taken);
  co_return Located{.volume_path = path, .snapshot = *std::move(taken)};
}

/// A snapshot does not know its usage. That of the volume is nearest to it now, when the mounts have just flushed.
awaitable<Result<void>> record_size(VolumeDirectory& directory, wire::Snapshot snapshot) {
  CO_TRY(const auto quota, co_await quota_in(directory.client(), snapshot));
  CO_TRY(auto record, co_await directory.read_record(kSnapshotRecords, snapshot.name()));
  if (quota.bytes() != 0 || !record || record->size_bytes() != 0) co_return Result<void>();
  CO_TRY(const auto size, co_await measure(directory.client(), snapshot.dir()));
  record->set_size_bytes(size);
  co_return co_await directory.replace_record(kSnapshotRecords, snapshot.name(), *std::move(record));
}

/// A deleted volume stays for as long as it has snapshots. Of several with one name, the latest snapshot counts.
awaitable<Result<std::optional<wire::Snapshot>>> snapshot_of_deleted(VolumeDirectory& directory, SnapshotId id,
                                                                     Ino except = 0) {
  std::optional<wire::Snapshot> latest;
  const std::string volume(cli::base_name(id.volume.path));
  CO_TRY(const auto deleted, co_await cli::look_at(directory.files(), {directory.ino(), cli::kDeletedVolumes}));
  if (!deleted || id.volume.path != cli::joined(directory.path(), volume)) co_return latest;
  CO_TRY(const auto entries, co_await cli::read_entries(directory.files(), deleted->ino()));
  for (const auto& [name, attr] : entries) {
    if (attr.ino() == except || name != cli::deleted_name(volume, attr.ino())) continue;
    CO_TRY(auto found, co_await find_snapshot(directory.client(), attr.ino(), id.name));
    if (found && (!latest || found->at() > latest->at())) latest = std::move(found);
  }
  co_return latest;
}

/// An ID has only names, so a repeated DeleteSnapshot would go on to the other snapshot with this ID.
awaitable<Result<void>> check_unambiguous(VolumeDirectory& directory, SnapshotId id, Ino dir) {
  CO_TRY(const auto other, co_await snapshot_of_deleted(directory, id, dir));
  if (!other) co_return Result<void>();
  const auto deleted = cli::deleted_name(std::string(cli::base_name(id.volume.path)), other->dir());
  co_return Error{
      Errc::not_permitted,
      fmt::format("{} also names a snapshot of the deleted volume {}: remove that with chordfs snapshot rm, "
                  "or keep it by moving that volume elsewhere with chordfs mv",
                  id.path(), cli::joined(cli::joined(directory.path(), cli::kDeletedVolumes), deleted))};
}

Error still_being_taken(const std::string& name) {
  return {Errc::busy, fmt::format("snapshot {} is still being taken", name)};
}
}  // namespace

awaitable<Result<wire::Snapshot>> locate_snapshot(VolumeDirectory& directory, SnapshotId id) {
  if (!id.volume.is_of(directory.client().ring())) {
    CO_TRY_VOID(co_await local_path(directory.client(), directory.files(), id.volume));
    co_return Error{Errc::not_found,
                    fmt::format("{} was taken in ring {}, and a mirror copies no snapshots: use the volume, "
                                "or fail back to that ring",
                                id.path(), id.volume.ring)};
  }
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, id.name));
  std::optional<wire::Snapshot> found;
  if (record && record->source() == id.volume.path) {
    CO_TRY(found, co_await find_snapshot(directory.client(), record->source_ino(), id.name));
  } else {
    if (const auto volume = co_await directory.resolve(id.volume.path); volume.code() != Errc::not_found) {
      CO_TRY_VOID(volume);
      CO_TRY(found, co_await find_snapshot(directory.client(), volume->ino(), id.name));
    }
    // A new volume may have the name of a deleted one.
    if (!found) {
      CO_TRY(found, co_await snapshot_of_deleted(directory, id));
    }
  }
  if (!found)
    co_return Error{Errc::not_found, fmt::format("the ring has no snapshot {}: see chordfs snapshot ls", id.path())};
  co_return *std::move(found);
}

awaitable<Result<std::int64_t>> restore_size(VolumeDirectory& directory, wire::Snapshot snapshot) {
  CO_TRY(const auto quota, co_await quota_in(directory.client(), snapshot));
  if (quota.bytes() != 0) co_return quota.bytes();
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, snapshot.name()));
  co_return record && record->source_ino() == snapshot.dir() ? record->size_bytes() : 0;
}

awaitable<Result<wire::Amount>> quota_in(Client& client, wire::Snapshot snapshot) {
  TreeView view(client, snapshot.dir(), snapshot.cut());
  const auto top = co_await view.top();
  if (top.code() == Errc::bad_handle)
    co_return Error{Errc::not_found, fmt::format("snapshot {} has just been removed", snapshot.name())};
  CO_TRY_VOID(top);
  co_return top->quota();
}

awaitable<Result<wire::Snapshot>> ensure_snapshot(VolumeDirectory& directory, Ino dir, std::string name) {
  CO_TRY(auto found, co_await find_snapshot(directory.client(), dir, name));
  if (found && found->cut() == 0) co_return still_being_taken(name);
  if (found) co_return *std::move(found);
  CO_TRY_VOID(co_await cli::check_snapshots_visible(directory.files(), dir));
  auto taken = co_await take_snapshot(directory.client(), dir, std::move(name));
  // The name is valid, so only the limit is left.
  co_return taken.code() == Errc::invalid ? Error{Errc::too_big, taken.error().context} : taken;
}

awaitable<Result<void>> drop_snapshot(RingClient& client, Ino dir, std::string name) {
  CO_TRY(auto found, co_await find_snapshot(client, dir, std::move(name)));
  if (found) CO_TRY_VOID(co_await remove_snapshot(client, *std::move(found)));
  co_return Result<void>();
}

awaitable<Result<v1::CreateSnapshotResponse>> create_snapshot(VolumeDirectory& directory,
                                                              v1::CreateSnapshotRequest request) {
  const auto& name = request.name();
  CO_TRY_VOID(cli::check_volume_name(name));
  CO_TRY(const auto source, VolumeId::parse(request.source_volume_id()));
  CO_TRY(const auto path, co_await directory.locate(request.source_volume_id()));
  CO_TRY_VOID(co_await directory.lock_snapshot(name, wire::FileLock::EXCLUSIVE));
  CO_TRY(auto located, co_await recorded_snapshot(directory, name));
  if (located && located->volume_path != path)
    co_return Error{Errc::exists, fmt::format("snapshot {} exists, and is of {}", name,
                                              directory.id_of(located->volume_path).text())};
  if (located && located->snapshot.cut() == 0) co_return still_being_taken(name);
  if (!located) {
    Record record;
    record.set_source(path);
    if (!source.is_of(directory.client().ring())) record.set_source_id(source.text());
    *record.mutable_claim() = claim_in(request.parameters());
    CO_TRY(located, co_await take_recorded(directory, name, std::move(record)));
  }
  CO_TRY_VOID(co_await record_size(directory, located->snapshot));
  v1::CreateSnapshotResponse response;
  CO_TRY(*response.mutable_snapshot(), co_await describe(directory, *std::move(located)));
  response.mutable_snapshot()->set_source_volume_id(request.source_volume_id());
  co_return response;
}

awaitable<Result<v1::DeleteSnapshotResponse>> delete_snapshot(VolumeDirectory& directory,
                                                              v1::DeleteSnapshotRequest request) {
  const auto id = SnapshotId::parse(request.snapshot_id());
  if (id.code() == Errc::not_found) co_return v1::DeleteSnapshotResponse();
  CO_TRY_VOID(id);
  CO_TRY_VOID(co_await directory.lock_snapshot(id->name, wire::FileLock::EXCLUSIVE));
  if (const auto found = co_await locate_snapshot(directory, *id); found.code() != Errc::not_found) {
    CO_TRY_VOID(found);
    CO_TRY_VOID(co_await check_unambiguous(directory, *id, found->dir()));
    CO_TRY_VOID(co_await remove_snapshot(directory.client(), *found));
  }
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, id->name));
  // After a mirror's promotion the name may be that of a newer snapshot in this ring.
  CO_TRY(const auto newer, co_await recorded_snapshot(directory, id->name));
  if (record && record->source() == id->volume.path && !newer) {
    CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, cli::unfinished_name(id->name)));
    CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, id->name));
  }
  co_return v1::DeleteSnapshotResponse();
}

awaitable<Result<v1::ListSnapshotsResponse>> list_snapshot_page(VolumeDirectory& directory,
                                                                v1::ListSnapshotsRequest request) {
  if (request.max_entries() < 0) co_return Error{Errc::invalid, "max_entries is negative"};
  v1::ListSnapshotsResponse response;
  std::optional<std::string> source;
  if (!request.source_volume_id().empty()) {
    auto path = co_await directory.locate(request.source_volume_id());
    // An ID that names nothing here has no snapshots.
    if (!path) co_return is_final(path.code()) ? Result<v1::ListSnapshotsResponse>(response) : path.error();
    source = *std::move(path);
  }
  const auto describe_wanted = [&](Located located) -> awaitable<Result<std::optional<v1::Snapshot>>> {
    if (source && *source != located.volume_path) co_return std::optional<v1::Snapshot>();
    auto described = co_await describe(directory, std::move(located));
    if (described.code() != Errc::not_found) CO_TRY_VOID(described);
    co_return described ? std::optional(*std::move(described)) : std::nullopt;
  };
  if (!request.snapshot_id().empty()) {
    const auto found = co_await snapshot_by_id(directory, request.snapshot_id());
    if (found.code() == Errc::not_found) co_return response;
    CO_TRY_VOID(found);
    CO_TRY(const auto described, co_await describe_wanted(*found));
    if (described) *response.add_entries()->mutable_snapshot() = *described;
    co_return response;
  }

  // The token is the directory's cookie, which stays valid while snapshots come and go.
  std::uint64_t cookie = 0;
  const std::string_view token = request.starting_token();
  if (const auto read = std::from_chars(token.begin(), token.end(), cookie);
      !token.empty() && (read.ec != std::errc() || read.ptr != token.end()))
    co_return Error{Errc::stale, "the starting token is not valid: list again from the start"};
  const int most = request.max_entries() == 0 ? kPageEntriesMax : std::min(request.max_entries(), kPageEntriesMax);
  CO_TRY(const auto records, co_await directory.folder(kSnapshotRecords));
  for (;;) {
    CO_TRY(const auto page, co_await directory.files().read_directory(records, cookie, kRecordsReadAtOnce, false));
    if (page.empty()) co_return response;
    std::vector<std::optional<v1::Snapshot>> found(page.size());
    CO_TRY_VOID(co_await at_once(directory.client().runtime(), page.size(), page.size(),
                                 [&](std::size_t i) -> awaitable<Result<void>> {
                                   CO_TRY(const auto located, co_await recorded_snapshot(directory, page[i].name));
                                   if (!located) co_return Result<void>();
                                   CO_TRY(found[i], co_await describe_wanted(*located));
                                   co_return Result<void>();
                                 }));
    for (std::size_t i = 0; i < page.size(); cookie = page[i++].cookie) {
      if (!found[i]) continue;
      if (response.entries_size() == most) {
        response.set_next_token(std::to_string(cookie));
        co_return response;
      }
      *response.add_entries()->mutable_snapshot() = *std::move(found[i]);
    }
  }
}

}  // namespace chordfs::csi
