#pragma once
// FileDirectory: the files of a Disk, in 256 folders of one data directory, through blocking system calls.
// Owner: RealDisk. Thread: any number at once, but not two changes of one name. Errors: io_error, disk_full, no_block.
// Format and crash behaviour: ../FORMAT.md, "blocks/".

#include <atomic>
#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/disk.h"
#include "daemon/store/files/os_error.h"
#include "daemon/store/files/recent_files.h"

namespace chordfs {

class FileDirectory {
 public:
  /// Touches nothing until create_folders().
  explicit FileDirectory(std::filesystem::path root);
  Result<void> create_folders();

  /// Durable under its name when it returns.
  Result<void> put(std::string_view name, std::span<const Bytes> pieces);
  Result<Bytes> read(std::string_view name, std::uint64_t offset, std::size_t size) const;
  /// read(), if it need not wait for the disk.
  std::optional<Bytes> read_at_once(const std::string& name, std::uint64_t offset, std::size_t size) const {
    return RecentFiles::is_part(offset, size) ? recent_.read_at_once(name, offset, size) : std::nullopt;
  }
  Result<void> erase(std::string_view name);
  void close_files() { recent_.forget_all(); }
  /// Lists one folder, and removes from it what an earlier process left half written.
  Result<FilePage> list(const std::string& cursor) const;
  static std::string cursor_after(const std::string& cursor);
  Result<std::optional<std::uint64_t>> size_of(std::string_view name) const;

 private:
  std::string folder_of(std::string_view name) const;
  std::string path_of(std::string_view name) const;

  /// Fills the file at `temporary`, syncs it and renames it to `path`.
  Result<void> write_and_publish(int file, std::span<const Bytes> pieces, const std::string& path,
                                 const std::string& temporary);

  std::filesystem::path root_;
  mutable RecentFiles recent_;
  const std::string temporary_prefix_;  ///< This tells the unfinished files of this object from older ones.
  std::atomic<std::uint64_t> next_temporary_ = 0;
};

}  // namespace chordfs
