#include "tools/csi/controller/snapshots.h"

#include <fmt/format.h>
#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <charconv>

#include "proto/base/at_once.h"
#include "proto/snapshots/catalog.h"
#include "tools/cli/output/text.h"
#include "tools/cli/volumes/volume_layout.h"
#include "tools/csi/protocol/server.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kRecordsReadAtOnce = 16;
/// A larger answer would exceed the 4 MiB that gRPC clients accept.
constexpr int kPageEntriesMax = 10'000;

v1::Snapshot describe(const VolumeDirectory& directory, const std::string& volume_path,
                      const wire::Snapshot& snapshot) {
  const SnapshotId id{.volume = directory.id_of(volume_path), .name = snapshot.name()};
  v1::Snapshot described;
  described.set_snapshot_id(directory.id_of(id.path()).text());
  described.set_source_volume_id(id.volume.text());
  *described.mutable_creation_time() = google::protobuf::util::TimeUtil::NanosecondsToTimestamp(snapshot.at());
  described.set_ready_to_use(snapshot.cut() != 0);
  return described;
}

/// Returns nothing unless the record and its snapshot both exist.
awaitable<Result<std::optional<v1::Snapshot>>> recorded_snapshot(VolumeDirectory& directory, std::string name) {
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, name));
  if (!record) co_return std::optional<v1::Snapshot>();
  CO_TRY(const auto found, co_await find_snapshot(directory.client(), record->source_ino(), std::move(name)));
  co_return found ? std::optional(describe(directory, record->source(), *found)) : std::nullopt;
}

awaitable<Result<v1::Snapshot>> snapshot_by_id(VolumeDirectory& directory, std::string text) {
  CO_TRY(const auto id, SnapshotId::parse(text));
  CO_TRY(const auto found, co_await locate_snapshot(directory, id));
  co_return describe(directory, id.volume.path, found);
}

Error still_being_taken(const std::string& name) {
  return {Errc::busy, fmt::format("snapshot {} is still being taken", name)};
}
}  // namespace

awaitable<Result<wire::Snapshot>> locate_snapshot(VolumeDirectory& directory, SnapshotId id) {
  CO_TRY_VOID(id.volume.check_ring(directory.client().ring()));
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, id.name));
  Ino dir = record && record->source() == id.volume.path ? record->source_ino() : 0;
  if (dir == 0) {
    CO_TRY(const auto volume, co_await directory.resolve(id.volume));
    dir = volume.ino();
  }
  CO_TRY(auto found, co_await find_snapshot(directory.client(), dir, id.name));
  if (!found)
    co_return Error{Errc::not_found, fmt::format("the ring has no snapshot {}: see chordfs snapshot ls", id.path())};
  co_return *std::move(found);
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
  CO_TRY_VOID(source.check_ring(directory.client().ring()));
  CO_TRY_VOID(co_await directory.lock_snapshot(name, wire::FileLock::EXCLUSIVE));
  CO_TRY(auto snapshot, co_await recorded_snapshot(directory, name));
  if (snapshot && snapshot->source_volume_id() != directory.id_of(source.path).text())
    co_return Error{Errc::exists, fmt::format("snapshot {} exists, and is of {}", name, snapshot->source_volume_id())};
  if (snapshot && !snapshot->ready_to_use()) co_return still_being_taken(name);
  if (!snapshot) {
    CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, name));
    // A volume that is deleted meanwhile would be half empty in the snapshot.
    CO_TRY_VOID(co_await directory.lock_volume(std::string(cli::base_name(source.path)), wire::FileLock::SHARED));
    CO_TRY(const auto volume, co_await directory.resolve(source));
    CO_TRY(const auto foreign, co_await find_snapshot(directory.client(), volume.ino(), name));
    if (foreign)
      co_return Error{Errc::exists,
                      fmt::format("{} has a snapshot {} that the driver did not take", source.path, name)};
    Record record;
    record.set_source(source.path);
    record.set_source_ino(volume.ino());
    CO_TRY_VOID(co_await directory.write_record(kSnapshotRecords, name, std::move(record)));
    const auto taken = co_await ensure_snapshot(directory, volume.ino(), name);
    if (is_final(taken.code())) CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, name));
    CO_TRY_VOID(taken);
    snapshot = describe(directory, source.path, *taken);
  }
  v1::CreateSnapshotResponse response;
  *response.mutable_snapshot() = *std::move(snapshot);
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
    CO_TRY_VOID(co_await remove_snapshot(directory.client(), *found));
  }
  CO_TRY(const auto record, co_await directory.read_record(kSnapshotRecords, id->name));
  if (record && record->source() == id->volume.path)
    CO_TRY_VOID(co_await directory.erase_record(kSnapshotRecords, id->name));
  co_return v1::DeleteSnapshotResponse();
}

awaitable<Result<v1::ListSnapshotsResponse>> list_snapshot_page(VolumeDirectory& directory,
                                                                v1::ListSnapshotsRequest request) {
  if (request.max_entries() < 0) co_return Error{Errc::invalid, "max_entries is negative"};
  v1::ListSnapshotsResponse response;
  const auto source = VolumeId::parse(request.source_volume_id());
  const auto is_wanted = [&](const v1::Snapshot& snapshot) {
    return request.source_volume_id().empty() || (source && source->check_ring(directory.client().ring()) &&
                                                  directory.id_of(source->path).text() == snapshot.source_volume_id());
  };
  if (!request.snapshot_id().empty()) {
    const auto found = co_await snapshot_by_id(directory, request.snapshot_id());
    if (found.code() != Errc::not_found) CO_TRY_VOID(found);
    if (found && is_wanted(*found)) *response.add_entries()->mutable_snapshot() = *found;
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
                                   CO_TRY(found[i], co_await recorded_snapshot(directory, page[i].name));
                                   co_return Result<void>();
                                 }));
    for (std::size_t i = 0; i < page.size(); cookie = page[i++].cookie) {
      if (!found[i] || !is_wanted(*found[i])) continue;
      if (response.entries_size() == most) {
        response.set_next_token(std::to_string(cookie));
        co_return response;
      }
      *response.add_entries()->mutable_snapshot() = *std::move(found[i]);
    }
  }
}

}  // namespace chordfs::csi
