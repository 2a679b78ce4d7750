#include "tools/csi/controller/volumes.h"

#include <fmt/format.h>
#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <map>
#include <string_view>

#include "fuse/fs/core/ancestors.h"
#include "proto/base/at_once.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/ring_time.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/settings.h"
#include "tools/cli/output/text.h"
#include "tools/cli/volumes/volume_layout.h"
#include "tools/csi/controller/snapshots.h"
#include "tools/csi/protocol/promotion.h"
#include "tools/csi/protocol/server.h"
#include "tools/tree/class_walk.h"
#include "tools/tree/paths.h"
#include "tools/tree/roll_back.h"
#include "tools/tree/sums.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kVolumesPurgedAtOnce = 4;
constexpr Duration kAbandonedAfter = 24h;
static_assert(std::string_view(kDeletedVolumes) == fs::kSealedName);

Result<void> check_capabilities(const google::protobuf::RepeatedPtrField<v1::VolumeCapability>& capabilities) {
  if (capabilities.empty()) return {Errc::invalid, "the request has no volume capabilities"};
  for (const auto& capability : capabilities) TRY_VOID(parse_capability(capability));
  return {};
}

/// Returns 0 if no size is asked for.
Result<std::int64_t> size_in(const v1::CapacityRange& range) {
  const auto least = range.required_bytes(), most = range.limit_bytes();
  if (least < 0 || most < 0 || (most != 0 && least > most) || least > cli::kQuotaMax)
    return {Errc::out_of_range, fmt::format("no volume can have at least {} and at most {} bytes", least, most)};
  return least != 0 ? least : std::min(most, cli::kQuotaMax);
}

std::string clone_snapshot_name(const std::string& volume) {
  // No snapshot that a user asks the driver for begins with a dot.
  return ".clone-" + volume;
}

Claim claim_of(const v1::CreateVolumeRequest& request) {
  using Mode = v1::VolumeCapability::AccessMode;
  auto claim = claim_in(request.parameters());
  const auto add = [&](const char* mode) {
    if (std::ranges::count(claim.access_modes(), mode) == 0) claim.add_access_modes(mode);
  };
  for (const auto& capability : request.volume_capabilities()) {
    const auto mode = capability.access_mode().mode();
    const bool has_one_writer = mode == Mode::MULTI_NODE_SINGLE_WRITER;
    if (mode == Mode::MULTI_NODE_MULTI_WRITER)
      add("ReadWriteMany");
    else if (!is_reader_only(capability))
      add("ReadWriteOnce");
    if (is_reader_only(capability) || has_one_writer) add("ReadOnlyMany");
  }
  // Every capability has the options of the class.
  *claim.mutable_mount_options() = request.volume_capabilities(0).mount().mount_flags();
  return claim;
}

/// Returns the folder of the deleted volumes. Pods that still have one mounted cannot write there.
awaitable<Result<Ino>> sealed_folder(VolumeDirectory& directory) {
  auto& files = directory.files();
  CO_TRY(const auto deleted, co_await directory.folder(kDeletedVolumes));
  CO_TRY(const auto attr, co_await files.get_attributes(deleted));
  if (attr.mode() != fs::kSealedMode) CO_TRY_VOID(co_await files.set_attributes(deleted, {.mode = fs::kSealedMode}));
  co_return deleted;
}

/// A mirror's copies of deleted volumes have other inode numbers than their names say. This renames them, once after
/// each promotion.
awaitable<Result<void>> adopt_mirrored(VolumeDirectory& directory, Ino deleted) {
  // No inode has a smaller number, but a name such as keep.1 ends in one.
  constexpr Ino kInoMin = Ino{1} << 32U;
  const auto ring = directory.client().ring().hex();
  CO_TRY(const auto promotion, co_await last_promotion(directory.client(), directory.path()));
  CO_TRY(auto record, co_await directory.read_record(cli::kRingRecords, ring));
  if (!record || record->promotion() == promotion) co_return Result<void>();
  CO_TRY(const auto entries, co_await cli::read_entries(directory.files(), deleted));
  for (const auto& [name, attr] : entries)
    if (const auto ino = cli::ino_in_deleted_name(name); ino >= kInoMin && ino != attr.ino())
      CO_TRY_VOID(co_await directory.files().rename(
          deleted, name, deleted, cli::deleted_name(name.substr(0, name.rfind('.')), attr.ino()), Rename::no_replace));
  record->set_promotion(promotion);
  co_return co_await directory.replace_record(cli::kRingRecords, ring, *std::move(record));
}

/// Succeeds if there is no such directory.
awaitable<Result<void>> move_to_deleted(VolumeDirectory& directory, std::string name) {
  const auto found = co_await directory.resolve(cli::joined(directory.path(), name));
  if (!found) co_return found.code() == Errc::not_found ? Result<void>() : found.error();
  // A schedule would replace the snapshots by empty ones.
  CO_TRY(auto schedules, co_await list_schedules(directory.client(), found->ino()));
  for (auto& schedule : schedules) {
    schedule.clear_every_seconds();
    CO_TRY_VOID(co_await set_schedule(directory.client(), schedule));
  }
  CO_TRY(const auto deleted, co_await sealed_folder(directory));
  const auto moved = co_await directory.files().rename(directory.ino(), name, deleted,
                                                       cli::deleted_name(name, found->ino()), Rename::no_replace);
  if (moved.code() != Errc::not_permitted) co_return moved;
  co_return Error{moved.code(), fmt::format("{} is immutable or append-only: run chattr -ia on it",
                                            cli::joined(directory.path(), name))};
}

/// Removes all that belongs to a volume, except its own directory.
awaitable<Result<void>> discard_state(VolumeDirectory& directory, std::string name) {
  CO_TRY_VOID(co_await move_to_deleted(directory, cli::unfinished_name(name)));
  CO_TRY(const auto record, co_await directory.read_record(kVolumeRecords, name));
  if (!record) co_return Result<void>();
  if (record->source_ino() != 0)
    CO_TRY_VOID(co_await drop_snapshot(directory.client(), record->source_ino(), clone_snapshot_name(name)));
  co_return co_await directory.erase_record(kVolumeRecords, std::move(name));
}

class VolumeCreation {
 public:
  VolumeCreation(VolumeDirectory& directory, v1::CreateVolumeRequest request)
      : directory_(directory),
        files_(directory.files()),
        request_(std::move(request)),
        name_(request_.name()),
        id_(directory.id_of(cli::joined(directory.path(), name_))) {}

  awaitable<Result<v1::CreateVolumeResponse>> run() {
    CO_TRY_VOID(read_request());
    CO_TRY_VOID(co_await directory_.lock_volume(name_, wire::FileLock::EXCLUSIVE));
    CO_TRY(auto earlier, co_await directory_.read_record(kVolumeRecords, name_));
    if (earlier) {
      // The claim is no part of the volume, and records of version 0.4 have none.
      *earlier->mutable_claim() = record_.claim();
      record_.set_source_ino(earlier->source_ino());
      record_.set_snapshot_id(earlier->snapshot_id());
    }
    const bool is_repeat = earlier && google::protobuf::util::MessageDifferencer::Equals(*earlier, record_);
    CO_TRY(const auto existing, co_await cli::look_at(files_, {directory_.ino(), name_}));
    if (existing) {
      size_ = existing->quota().bytes();
      const auto& range = request_.capacity_range();
      if (!is_repeat || size_ < range.required_bytes() ||
          (range.limit_bytes() != 0 && (size_ == 0 || size_ > range.limit_bytes())))
        co_return Error{Errc::exists, id_.path + " exists with another size, source or parameters"};
    } else if (const auto built = co_await build(is_repeat); !built) {
      // After such an error the caller takes it that nothing was created, and may never ask again.
      if (is_final(built.code())) CO_TRY_VOID(co_await abandon());
      co_return built.error();
    }
    if (cloned_)
      CO_TRY_VOID(co_await drop_snapshot(directory_.client(), record_.source_ino(), clone_snapshot_name(name_)));

    v1::CreateVolumeResponse response;
    auto& volume = *response.mutable_volume();
    volume.set_volume_id(id_.text());
    volume.set_capacity_bytes(size_);
    if (const auto& all = request_.volume_capabilities();
        std::ranges::any_of(all, is_reader_only) && !std::ranges::all_of(all, is_reader_only))
      (*volume.mutable_volume_context())[cli::kWritableAttribute] = "true";
    if (cloned_ || restored_) *volume.mutable_content_source() = request_.volume_content_source();
    co_return response;
  }

 private:
  Result<void> read_request() {
    TRY_VOID(cli::check_volume_name(name_));
    TRY_VOID(check_capabilities(request_.volume_capabilities()));
    TRY(size_, size_in(request_.capacity_range()));
    std::map<std::string, std::string> parameters(request_.parameters().begin(), request_.parameters().end());
    std::erase_if(parameters, [](const auto& one) { return one.first.starts_with("csi.storage.k8s.io/"); });
    if (parameters.contains("size"))
      return {Errc::invalid, "remove the parameter 'size': a volume gets the size of its claim"};
    TRY(options_, cli::parse_volume_options(parameters));
    record_.mutable_parameters()->insert(parameters.begin(), parameters.end());
    *record_.mutable_claim() = claim_of(request_);
    if (const auto& source = request_.volume_content_source(); source.has_snapshot()) {
      TRY(restored_, SnapshotId::parse(source.snapshot().snapshot_id()));
      record_.set_source(restored_->path());
    } else if (source.has_volume()) {
      TRY(cloned_, VolumeId::parse(source.volume().volume_id()));
      record_.set_source(cloned_->path);
    }
    return {};
  }

  awaitable<Result<void>> abandon() {
    CO_TRY_VOID(co_await directory_.confirm_locks());
    co_return co_await discard_state(directory_, name_);
  }

  awaitable<Result<void>> start_anew() {
    CO_TRY_VOID(co_await discard_state(directory_, name_));
    co_return co_await directory_.write_record(kVolumeRecords, name_, record_);
  }

  /// These two return the snapshot to copy. An unfinished copy stays only if it is of that very snapshot.
  awaitable<Result<wire::Snapshot>> begin_restore(bool is_repeat) {
    CO_TRY_VOID(co_await directory_.lock_snapshot(restored_->name, wire::FileLock::SHARED));
    CO_TRY(auto snapshot, co_await locate_snapshot(directory_, *restored_));
    if (is_repeat && record_.snapshot_id() == snapshot.id()) co_return snapshot;
    record_.set_snapshot_id(snapshot.id());
    CO_TRY_VOID(co_await start_anew());
    co_return snapshot;
  }

  awaitable<Result<wire::Snapshot>> begin_clone(bool is_repeat) {
    const auto snapshot_name = clone_snapshot_name(name_);
    CO_TRY(const auto path, co_await directory_.locate(request_.volume_content_source().volume().volume_id()));
    const std::string source_name(cli::base_name(path));
    if (source_name != name_) CO_TRY_VOID(co_await directory_.lock_volume(source_name, wire::FileLock::SHARED));
    std::optional<wire::Snapshot> earlier;
    if (is_repeat) {
      CO_TRY(earlier, co_await find_snapshot(directory_.client(), record_.source_ino(), snapshot_name));
    }
    if (!earlier) {
      CO_TRY(const auto source, co_await directory_.resolve(path));
      record_.set_source_ino(source.ino());
      CO_TRY_VOID(co_await start_anew());
    }
    CO_TRY(auto snapshot, co_await ensure_snapshot(directory_, record_.source_ino(), snapshot_name));
    // The source may be expanded or deleted during the copy.
    if (source_name != name_) CO_TRY_VOID(co_await directory_.lock_volume(source_name, wire::FileLock::NONE));
    co_return snapshot;
  }

  awaitable<Result<std::optional<ClassNumber>>> wanted_class() {
    if (options_.storage_class.empty()) co_return std::optional<ClassNumber>();
    CO_TRY_VOID(co_await require_feature(directory_.client(), feature::kStorageClasses));
    CO_TRY(const auto classes, co_await read_classes(directory_.client()));
    const auto number = find_class(classes, options_.storage_class);
    // To the caller, not_found would mean the volume's source.
    if (!number) co_return Error{Errc::invalid, number.error().context};
    co_return std::optional(*number);
  }

  awaitable<Result<void>> build(bool is_repeat) {
    CO_TRY(const auto storage_class, co_await wanted_class());
    std::optional<wire::Snapshot> source;
    if (restored_ || cloned_) {
      CO_TRY(source, restored_ ? co_await begin_restore(is_repeat) : co_await begin_clone(is_repeat));
    } else if (!is_repeat) {
      CO_TRY_VOID(co_await start_anew());
    }
    const auto unfinished = cli::unfinished_name(name_);
    CO_TRY(const auto ino, co_await directory_.folder(unfinished));
    if (storage_class) CO_TRY_VOID(co_await cli::set_directory_class(files_, ino, *storage_class, true));
    const auto files = static_cast<std::int64_t>(std::min<std::uint64_t>(options_.files, cli::kQuotaMax));
    const auto quota = wire::amount_of(size_, files);
    auto while_copying = quota;
    if (source) {
      // A copy must be possible at the size that was announced. Its source can be above its quota, or have hard links
      // that count in another directory.
      CO_TRY(const auto announced, co_await restore_size(directory_, *source));
      CO_TRY(const auto had, co_await quota_in(directory_.client(), *source));
      if (announced != 0 && size_ >= announced) while_copying.clear_bytes();
      if (had.files() != 0 && files >= had.files()) while_copying.clear_files();
    }
    CO_TRY_VOID(co_await cli::enforce_quota(directory_.client(), ino, while_copying));
    // This also refreshes the cached attributes, from which a copy learns of the quota.
    const SetAttributes owner{
        .mode = options_.mode.value_or(cli::kVolumeModeDefault), .uid = options_.uid, .gid = options_.gid};
    CO_TRY_VOID(co_await files_.set_attributes(ino, owner));
    if (source) CO_TRY_VOID(co_await copy(*source, ino));
    if (while_copying != quota) CO_TRY_VOID(co_await cli::enforce_quota(directory_.client(), ino, quota));
    CO_TRY_VOID(co_await files_.sync_all());
    CO_TRY_VOID(co_await directory_.confirm_locks());
    co_return co_await files_.rename(directory_.ino(), unfinished, directory_.ino(), name_, Rename::no_replace);
  }

  awaitable<Result<void>> copy(wire::Snapshot source, Ino ino) {
    const auto turn = co_await directory_.turn_to_copy();
    CO_TRY(const auto snapshots, co_await files_.lookup(source.dir(), std::string(kSnapshotsName)));
    CO_TRY(auto top, co_await files_.lookup(snapshots.ino(), source.name()));
    CO_TRY(auto target, co_await files_.get_attributes(ino));
    // An immutable directory could not be renamed.
    top.set_flags(top.flags() & ~kFlagsSticking);
    // A repeat cleans up after an interruption.
    cli::Undo unused;
    const auto copied = co_await cli::roll_back(
        files_, unused, std::move(top),
        {.path = id_.path, .directory = std::move(target), .resumes = true, .check_exclusive = [this] {
           return directory_.confirm_locks();
         }});
    if (copied.code() == Errc::over_quota)
      co_return Error{Errc::out_of_range,
                      fmt::format("{} does not fit into the new volume: {}", record_.source(), copied.error().context)};
    co_return copied ? Result<void>() : copied.error();
  }

  VolumeDirectory& directory_;
  FileSystem& files_;
  const v1::CreateVolumeRequest request_;
  const std::string name_;
  const VolumeId id_;
  std::int64_t size_ = 0;
  cli::VolumeOptions options_;
  std::optional<SnapshotId> restored_;
  std::optional<VolumeId> cloned_;
  Record record_;
};

awaitable<Result<void>> purge(VolumeDirectory& directory, Ino deleted, DirectoryEntry volume) {
  auto& files = directory.files();
  const auto path = cli::joined(cli::joined(directory.path(), kDeletedVolumes), volume.name);
  // An administrator rescues a volume by moving it away. The lookup is leased, and costs no request.
  const auto is_still_deleted = [&]() -> awaitable<Result<void>> {
    CO_TRY(const auto there, co_await cli::look_at(files, {deleted, volume.name}));
    if (there && there->ino() == volume.ino) co_return Result<void>();
    co_return Error{Errc::stale, path + " was moved away, and is left alone"};
  };
  CO_TRY_VOID(co_await cli::remove_entries(files, volume.ino, path, is_still_deleted));
  CO_TRY_VOID(co_await wait_until_unmarked(directory.client(), volume.ino));
  CO_TRY(const auto emptied, co_await files.get_attributes(volume.ino));
  if (emptied.has_snapshots()) co_return Result<void>();
  co_return co_await cli::remove_all(files, {deleted, volume.name}, path, is_still_deleted);
}
}  // namespace

awaitable<Result<v1::CreateVolumeResponse>> create_volume(VolumeDirectory& directory, v1::CreateVolumeRequest request) {
  VolumeCreation creation(directory, std::move(request));
  co_return co_await creation.run();
}

awaitable<Result<v1::DeleteVolumeResponse>> delete_volume(VolumeDirectory& directory, v1::DeleteVolumeRequest request) {
  const auto path = co_await directory.locate(request.volume_id());
  if (path.code() == Errc::not_found) co_return v1::DeleteVolumeResponse();
  CO_TRY_VOID(path);
  const std::string name(cli::base_name(*path));
  CO_TRY_VOID(co_await directory.lock_volume(name, wire::FileLock::EXCLUSIVE));
  const auto found = co_await directory.resolve(*path);
  if (found.code() != Errc::not_found) CO_TRY_VOID(found);
  std::optional<Record> record;
  if (cli::check_volume_name(name) && *path == cli::joined(directory.path(), name)) {
    CO_TRY(record, co_await directory.read_record(kVolumeRecords, name));
  }
  if (record) {
    CO_TRY_VOID(co_await move_to_deleted(directory, name));
    CO_TRY_VOID(co_await discard_state(directory, name));
    // Afterwards every mount knows of the move.
    co_await directory.client().runtime().sleep(fs::kAncestorsKnownFor);
  } else if (found) {
    co_return Error{Errc::not_permitted, fmt::format("{} stays, because the driver deletes only what it has created in "
                                                     "{}: use the reclaim policy Retain, or chordfs rm -r",
                                                     *path, directory.path())};
  }
  co_return v1::DeleteVolumeResponse();
}

awaitable<Result<v1::ControllerExpandVolumeResponse>> expand_volume(VolumeDirectory& directory,
                                                                    v1::ControllerExpandVolumeRequest request) {
  CO_TRY(const auto size, size_in(request.capacity_range()));
  if (size == 0) co_return Error{Errc::invalid, "the request has no size"};
  CO_TRY(const auto path, co_await directory.locate(request.volume_id()));
  CO_TRY_VOID(co_await directory.lock_volume(std::string(cli::base_name(path)), wire::FileLock::EXCLUSIVE));
  CO_TRY(const auto volume, co_await directory.resolve(path));
  const auto& quota = volume.quota();
  if (const auto most = request.capacity_range().limit_bytes(); most != 0 && quota.bytes() > most)
    co_return Error{Errc::out_of_range, fmt::format("{} has {} bytes, and cannot shrink", path, quota.bytes())};
  // A volume without a quota is large enough.
  if (quota.bytes() != 0 && quota.bytes() < size)
    CO_TRY_VOID(co_await cli::enforce_quota(directory.client(), volume.ino(), wire::amount_of(size, quota.files())));
  v1::ControllerExpandVolumeResponse response;
  response.set_capacity_bytes(std::max(size, quota.bytes()));
  co_return response;
}

awaitable<Result<v1::ValidateVolumeCapabilitiesResponse>> validate_volume(
    VolumeDirectory& directory, v1::ValidateVolumeCapabilitiesRequest request) {
  const auto supported = check_capabilities(request.volume_capabilities());
  if (request.volume_capabilities().empty()) co_return supported.error();
  CO_TRY(auto path, co_await directory.locate(request.volume_id()));
  CO_TRY_VOID(co_await directory.resolve(std::move(path)));
  v1::ValidateVolumeCapabilitiesResponse response;
  if (supported)
    *response.mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
  else
    response.set_message(supported.error().context);
  co_return response;
}

awaitable<Result<void>> discard_abandoned_volumes(VolumeDirectory& directory) {
  const auto prefix = cli::unfinished_name("");
  co_return co_await cli::for_each_entry(
      directory.files(), directory.ino(), [&](DirectoryEntry entry) -> awaitable<Result<void>> {
        if (!entry.name.starts_with(prefix)) co_return Result<void>();
        const auto name = entry.name.substr(prefix.size());
        const auto attr = co_await directory.files().get_attributes(entry.ino);
        CO_TRY(const auto now, co_await ring_time(directory.client()));
        if (!attr || Duration(now.earliest - attr->ctime()) < kAbandonedAfter) co_return Result<void>();
        if (!co_await directory.lock_volume(name, wire::FileLock::EXCLUSIVE)) co_return Result<void>();
        CO_TRY(const auto finished, co_await cli::look_at(directory.files(), {directory.ino(), name}));
        if (!finished) CO_TRY_VOID(co_await discard_state(directory, name));
        co_return co_await directory.lock_volume(name, wire::FileLock::NONE);
      });
}

awaitable<Result<void>> purge_deleted_volumes(VolumeDirectory& directory) {
  CO_TRY(const auto deleted, co_await sealed_folder(directory));
  CO_TRY_VOID(co_await adopt_mirrored(directory, deleted));
  Result<void> result;
  for (std::uint64_t cookie = 0;;) {
    CO_TRY(const auto page, co_await directory.files().read_directory(deleted, cookie, cli::kEntriesPerAsk, false));
    if (page.empty()) co_return result;
    cookie = page.back().cookie;
    CO_TRY_VOID(co_await at_once(directory.client().runtime(), page.size(), kVolumesPurgedAtOnce,
                                 [&](std::size_t i) -> awaitable<Result<void>> {
                                   // The inode number in a name shows that the driver has put it here.
                                   if (cli::ino_in_deleted_name(page[i].name) != page[i].ino) co_return Result<void>();
                                   // One volume with an immutable file must not hold up the others.
                                   if (auto purged = co_await purge(directory, deleted, page[i]); !purged)
                                     result = std::move(purged);
                                   co_return Result<void>();
                                 }));
  }
}

}  // namespace chordfs::csi
