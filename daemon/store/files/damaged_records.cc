#include "daemon/store/files/damaged_records.h"

#include <spdlog/spdlog.h>

#include <cstdint>
#include <fstream>
#include <system_error>

#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/directory_lock.h"
#include "daemon/store/files/os_error.h"

namespace chordfs {

namespace {

namespace fs = std::filesystem;

/// A database takes up to twice its size while it is filled and compacted.
bool has_space_for_another(const fs::path& database) {
  std::error_code error, ignored;
  std::uint64_t bytes = 0;
  for (fs::directory_iterator file(database, error), end; !error && file != end; file.increment(error))
    if (const auto size = file->file_size(ignored); !ignored) bytes += size;
  return fs::space(database, ignored).available >= 2 * bytes;
}

}  // namespace

Result<void> DamagedRecords::set_aside(std::string_view reason) const {
  TRY(const auto lock, DirectoryLock::take(data_));
  TRY_VOID(create_directories_durably(path()));
  TRY_VOID(write_durably(path() / "reason", std::string(reason) + "\n"));
  std::error_code error;
  // The sync mark goes last: without it the damaged database would open.
  for (const std::string_view name : {"records", "records.synced"}) {
    const auto from = data_ / name;
    if (!fs::exists(from, error) && !error) continue;
    if (fs::is_directory(from, error) && fs::is_empty(from, error)) continue;
    fs::remove_all(path() / name, error);
    if (fs::rename(from, path() / name, error); error) return os_error(error.value(), "move " + from.string());
    TRY_VOID(sync_directory(path()));
    TRY_VOID(sync_directory(data_));
  }
  if (!has_space_for_another(path() / "records")) fs::remove_all(path() / "records", error);
  return {};
}

std::optional<std::string> DamagedRecords::reason() const {
  std::ifstream file(path() / "reason");
  std::string line;
  return std::getline(file, line) ? std::optional(line) : std::nullopt;
}

void DamagedRecords::remove() const {
  std::error_code error;
  if (fs::remove_all(path(), error); error)
    spdlog::warn("cannot delete {}, which is no longer needed: {}", path().string(), error.message());
}

bool has_usable_marker(const std::filesystem::path& disk) {
  std::string marker;
  return std::getline(std::fstream(disk / kDiskMarker), marker) && !marker.empty();
}

}  // namespace chordfs
