#include "tools/csi/controller/volume_directory.h"

#include <fmt/format.h>
#include <google/protobuf/util/json_util.h>

#include "tools/cli/volumes/volume_layout.h"
#include "tools/csi/protocol/promotion.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

Claim claim_in(const google::protobuf::Map<std::string, std::string>& parameters) {
  Claim claim;
  for (const auto& [key, value] : parameters) {
    if (key == "csi.storage.k8s.io/pvc/name" || key == "csi.storage.k8s.io/volumesnapshot/name")
      claim.set_name(value);
    else if (key == "csi.storage.k8s.io/pvc/namespace" || key == "csi.storage.k8s.io/volumesnapshot/namespace")
      claim.set_namespace_name(value);
    else if (key == "csi.storage.k8s.io/pv/name" || key == "csi.storage.k8s.io/volumesnapshotcontent/name")
      claim.set_bound_to(value);
  }
  return claim;
}

awaitable<Result<void>> VolumeDirectory::open() {
  const auto found = co_await resolve(path_);
  // This must not read as a missing volume, whose deletion succeeds.
  if (found.code() == Errc::not_found)
    co_return Error{
        Errc::not_permitted,
        fmt::format("the ring has no directory {}: create it, or correct the chart's value `directory`", path_)};
  CO_TRY_VOID(found);
  ino_ = found->ino();
  co_return Result<void>();
}

awaitable<Result<std::string>> VolumeDirectory::locate(std::string volume_id) {
  CO_TRY(auto id, VolumeId::parse(volume_id));
  co_return co_await local_path(client_, files_, std::move(id));
}

awaitable<Result<void>> VolumeDirectory::record_rings() {
  CO_TRY(auto places, co_await former_places(client_, path_));
  places.push_back({.ring = client_.ring().hex(), .path = path_});
  for (const auto& place : places) {
    CO_TRY(const auto known, co_await read_record(cli::kRingRecords, place.ring));
    if (known) continue;
    Record record;
    record.set_source(place.path);
    const auto written = co_await write_record(cli::kRingRecords, place.ring, std::move(record));
    // Another controller may have been faster.
    if (written.code() != Errc::exists) CO_TRY_VOID(written);
  }
  co_return Result<void>();
}

awaitable<Result<wire::Attr>> VolumeDirectory::resolve(std::string path) {
  auto found = co_await files_.get_attributes(kRootIno);
  for (auto& name : cli::split_path(path)) {
    if (found) found = co_await files_.lookup(found->ino(), std::move(name));
    if (found && found->type() != wire::FILE_DIRECTORY)
      co_return Error{Errc::not_directory, path + " is no directory, or leads through a symbolic link"};
  }
  co_return found ? found : cli::about(path, found.error());
}

awaitable<Result<wire::Attr>> VolumeDirectory::find_or_make(std::string name, NewObject object) {
  auto found = co_await files_.lookup(ino_, name);
  if (found.code() == Errc::not_found) found = co_await files_.make(ino_, name, std::move(object), {});
  if (found.code() == Errc::exists) found = co_await files_.lookup(ino_, name);
  co_return found ? found : cli::about(cli::joined(path_, name), found.error());
}

awaitable<Result<Ino>> VolumeDirectory::folder(std::string name) {
  CO_TRY(const auto found, co_await find_or_make(std::move(name), {.type = wire::FILE_DIRECTORY, .mode = 0700}));
  co_return found.ino();
}

awaitable<Result<void>> VolumeDirectory::lock(std::string key, wire::FileLock::Type type, std::string what) {
  if (!lock_file_) {
    CO_TRY(const auto file, co_await find_or_make(cli::kVolumeLockFile, {.mode = 0600}));
    CO_TRY(const auto opened, co_await files_.open(file.ino()));
    lock_file_ = opened.handle;
  }
  wire::FileLock byte;
  byte.set_type(type);
  byte.set_owner(1);
  byte.set_start(cli::lock_offset(key));
  byte.set_end(byte.start());
  const auto locked = co_await files_.lock(*lock_file_, std::move(byte), nullptr);
  if (locked.code() == Errc::would_block)
    co_return Error{Errc::busy, fmt::format("another call is still working on {}", what)};
  co_return locked ? Result<void>() : locked.error();
}

awaitable<Result<void>> VolumeDirectory::lock_volume(std::string name, wire::FileLock::Type type) {
  return lock(name, type, "volume " + name);
}

awaitable<Result<void>> VolumeDirectory::lock_snapshot(std::string name, wire::FileLock::Type type) {
  return lock("@" + name, type, "snapshot " + name);
}

awaitable<Result<void>> VolumeDirectory::confirm_locks() {
  return files_.check_usable(*lock_file_);
}

awaitable<Result<std::optional<Record>>> VolumeDirectory::read_record(std::string folder_name, std::string name) {
  CO_TRY(const auto records, co_await folder(folder_name));
  CO_TRY(const auto link, co_await cli::look_at(files_, {records, name}));
  if (!link) co_return std::optional<Record>();
  CO_TRY(const auto text, co_await files_.read_link(link->ino()));
  auto record = parse_record(text);
  if (!record)
    co_return Error{Errc::corrupt,
                    fmt::format("{}/{}/{} is not a record of the driver: remove it", path_, folder_name, name)};
  co_return record;
}

awaitable<Result<void>> VolumeDirectory::write_record(std::string folder_name, std::string name, Record record) {
  CO_TRY(const auto records, co_await folder(std::move(folder_name)));
  // A symbolic link appears together with its contents.
  NewObject link{.type = wire::FILE_SYMLINK, .mode = 0777};
  std::ignore = google::protobuf::util::MessageToJsonString(record, &link.target);
  CO_TRY_VOID(co_await files_.make(records, std::move(name), std::move(link), {}));
  co_return Result<void>();
}

awaitable<Result<void>> VolumeDirectory::replace_record(std::string folder_name, std::string name, Record record) {
  const auto unfinished = cli::unfinished_name(name);
  CO_TRY_VOID(co_await erase_record(folder_name, unfinished));
  CO_TRY_VOID(co_await write_record(folder_name, unfinished, std::move(record)));
  CO_TRY(const auto records, co_await folder(std::move(folder_name)));
  co_return co_await files_.rename(records, unfinished, records, std::move(name), Rename::plain);
}

awaitable<Result<void>> VolumeDirectory::erase_record(std::string folder_name, std::string name) {
  CO_TRY(const auto records, co_await folder(std::move(folder_name)));
  co_return co_await cli::remove_all(files_, {records, name}, name);
}

}  // namespace chordfs::csi
