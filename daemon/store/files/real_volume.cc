#include "daemon/store/files/real_volume.h"

#include <sys/stat.h>
#include <unistd.h>

#include <fstream>

#include "daemon/store/file_name.h"
#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/device_kind.h"
#include "daemon/store/files/os_error.h"
#include "daemon/store/files/pool_call.h"

namespace chordfs {

RealVolume::RealVolume(asio::any_io_executor executor, std::filesystem::path directory)
    : executor_(std::move(executor)), directory_(std::move(directory)), files_(directory_ / "blocks") {}

Result<VolumeProbe> RealVolume::look() const {
  struct stat status{};
  const int failure = ::stat(directory_.c_str(), &status) == 0 ? 0 : errno;
  if (failure != 0 && failure != ENOENT && failure != ENOTDIR) return os_error(failure, directory_.string());
  if (failure != 0 || !S_ISDIR(status.st_mode))
    return {Errc::not_found, directory_.string() + " is not a directory: mount its disk, and create it there"};
  VolumeProbe probe{.marker = {}, .is_empty = true, .filesystem = status.st_dev, .kind = device_kind_of(directory_)};
  probe.is_on_root_filesystem = ::stat("/", &status) == 0 && status.st_dev == probe.filesystem;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory_, error), end; !error && entry != end;
       entry.increment(error)) {
    const auto name = entry->path().filename().string();
    probe.is_empty = probe.is_empty && (name == "lost+found" || name == std::string(kDiskMarker) + ".new");
  }
  if (error) return os_error(error.value(), "list " + directory_.string());
  if (std::ifstream file(directory_ / kDiskMarker); file)
    std::getline(std::getline(file, probe.marker.emplace()), probe.owner);
  return probe;
}

awaitable<Result<VolumeProbe>> RealVolume::probe() {
  return call_in<VolumeProbe>(readers_, executor_, "", [this] { return look(); });
}

awaitable<Result<void>> RealVolume::open(std::string marker) {
  return call_in<void>(writers_, executor_, "", [this, marker = std::move(marker)]() -> Result<void> {
    TRY(const auto found, look());
    if (found.marker && found.marker != marker)
      return {Errc::not_permitted, directory_.string() + " is a different disk than the one this node used there"};
    if (!found.marker) TRY_VOID(write_durably(directory_ / kDiskMarker, marker + "\n"));
    TRY(marker_id_, marker_id());
    pool_ = pool_of(directory_.string());
    keep_from_others(directory_);
    TRY_VOID(create_directories_durably(directory_ / "blocks"));
    return files_.create_folders();
  });
}

awaitable<Result<void>> RealVolume::set_owner(std::string owner) {
  return call_in<void>(writers_, executor_, "", [this, owner = std::move(owner)]() -> Result<void> {
    TRY(const auto found, look());
    if (!found.marker) return os_error(ENOENT, (directory_ / kDiskMarker).string());
    marker_id_ = 0;
    auto written = write_durably(directory_ / kDiskMarker, *found.marker + "\n" + owner + "\n");
    TRY(marker_id_, marker_id());
    return written;
  });
}

void RealVolume::close_files() {
  // Closing a file of a broken disk may block.
  readers_.add({"", [this] { files_.close_files(); }, [] {}});
}

Result<std::uint64_t> RealVolume::marker_id() const {
  struct stat status{};
  if (::stat((directory_ / kDiskMarker).c_str(), &status) != 0)
    return os_error(errno, (directory_ / kDiskMarker).string());
  // Two disks that were formatted alike give their markers the same inode number.
  return status.st_ino ^ (std::uint64_t{status.st_dev} << 32U);
}

/// A node that adopts the disk replaces its marker, and this one may only have been frozen.
Result<void> RealVolume::check_marker() const {
  const auto expected = marker_id_.load();
  TRY(const auto found, marker_id());
  // In the other two cases this node is replacing it.
  if (found == expected || expected == 0 || expected != marker_id_) return {};
  return {Errc::io_error, (directory_ / kDiskMarker).string() + " was replaced"};
}

Result<FreeSpace> RealVolume::free_space() const {
  TRY_VOID(check_marker());
  TRY(auto disk, look_at_disk(directory_.string()));
  disk.has_records = false;
  return disk;
}

awaitable<Result<void>> RealVolume::put_file(std::string name, std::vector<Bytes> pieces, Room purpose) {
  check_file_name(name);
  return call_in<void>(writers_, executor_, name, [this, name, pieces = std::move(pieces), purpose]() -> Result<void> {
    std::size_t size = 0;
    for (const auto& piece : pieces) size += piece.size();
    TRY(const auto disk, free_space());
    TRY_VOID(check_room(disk, size, purpose, directory_.string()));
    return files_.put(name, pieces);
  });
}

awaitable<Result<Bytes>> RealVolume::read_file(std::string name, std::uint64_t offset, std::size_t size) {
  check_file_name(name);
  return call_in<Bytes>(readers_, executor_, "", [this, name = std::move(name), offset, size] {
    auto cached = files_.read_at_once(name, offset, size);
    return cached ? Result<Bytes>(*std::move(cached)) : files_.read(name, offset, size);
  });
}

awaitable<Result<void>> RealVolume::erase_file(std::string name) {
  check_file_name(name);
  return call_in<void>(writers_, executor_, name, [this, name]() -> Result<void> {
    TRY_VOID(check_marker());
    return files_.erase(name);
  });
}

awaitable<Result<FilePage>> RealVolume::list_files(std::string cursor) {
  return call_in<FilePage>(readers_, executor_, "", [this, cursor = std::move(cursor)] { return files_.list(cursor); });
}

awaitable<Result<Volume::Sizes>> RealVolume::sizes_of(std::vector<std::string> names) {
  return call_in<Sizes>(readers_, executor_, "", [this, names = std::move(names)]() -> Result<Sizes> {
    Sizes sizes;
    for (const auto& name : names) {
      TRY(sizes.emplace_back(), files_.size_of(name));
    }
    // An unmounted disk must not pass for one that has lost its files.
    TRY_VOID(free_space());
    return sizes;
  });
}

awaitable<Result<DiskSpace>> RealVolume::space() {
  return call_in<DiskSpace>(readers_, executor_, "", [this]() -> Result<DiskSpace> {
    TRY(const auto disk, free_space());
    return DiskSpace{.total = disk.total,
                     .free = free_for_blocks(disk),
                     .used = 0,
                     .room = room_in(disk),
                     .pool = pool_,
                     .free_without_inodes = disk.free_without_inodes};
  });
}

}  // namespace chordfs
