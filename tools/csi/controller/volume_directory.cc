#include "tools/csi/controller/volume_directory.h"

#include <fmt/format.h>
#include <google/protobuf/util/json_util.h>

#include "tools/cli/volumes/volume_layout.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

awaitable<Result<void>> VolumeDirectory::open() {
  const auto found = co_await resolve(id_of(path_));
  // This must not read as a missing volume, whose deletion succeeds.
  if (found.code() == Errc::not_found)
    co_return Error{
        Errc::not_permitted,
        fmt::format("the ring has no directory {}: create it, or correct the chart's value `directory`", path_)};
  CO_TRY_VOID(found);
  ino_ = found->ino();
  co_return Result<void>();
}

awaitable<Result<wire::Attr>> VolumeDirectory::resolve(VolumeId id) {
  CO_TRY_VOID(id.check_ring(client_.ring()));
  auto found = co_await files_.get_attributes(kRootIno);
  for (auto& name : cli::split_path(id.path)) {
    if (found) found = co_await files_.lookup(found->ino(), std::move(name));
    if (found && found->type() != wire::FILE_DIRECTORY)
      co_return Error{Errc::not_directory, id.path + " is no directory, or leads through a symbolic link"};
  }
  co_return found ? found : cli::about(id.path, found.error());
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
  Record record;
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  if (!google::protobuf::util::JsonStringToMessage(text, &record, options).ok())
    co_return Error{Errc::corrupt,
                    fmt::format("{}/{}/{} is not a record of the driver: remove it", path_, folder_name, name)};
  co_return std::optional(std::move(record));
}

awaitable<Result<void>> VolumeDirectory::write_record(std::string folder_name, std::string name, Record record) {
  CO_TRY(const auto records, co_await folder(std::move(folder_name)));
  // A symbolic link appears together with its contents.
  NewObject link{.type = wire::FILE_SYMLINK, .mode = 0777};
  std::ignore = google::protobuf::util::MessageToJsonString(record, &link.target);
  CO_TRY_VOID(co_await files_.make(records, std::move(name), std::move(link), {}));
  co_return Result<void>();
}

awaitable<Result<void>> VolumeDirectory::erase_record(std::string folder_name, std::string name) {
  CO_TRY(const auto records, co_await folder(std::move(folder_name)));
  co_return co_await cli::remove_all(files_, {records, name}, name);
}

}  // namespace chordfs::csi
