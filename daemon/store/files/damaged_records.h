#pragma once
// DamagedRecords is the folder of a data directory in which a damaged metadata database lies until the node has been
// refilled. Thread: any; blocking. Errors: io_error, disk_full, busy (a node runs in the directory).

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "proto/base/result.h"

namespace chordfs {

class DamagedRecords {
 public:
  static constexpr std::string_view kFolder = "damaged";

  explicit DamagedRecords(std::filesystem::path data_directory) : data_(std::move(data_directory)) {}

  std::filesystem::path path() const { return data_ / kFolder; }
  /// Moves the database here, or deletes it if the disk has no space for a second one. It may be repeated after a
  /// crash.
  Result<void> set_aside(std::string_view reason) const;
  /// Returns nothing unless a database was set aside.
  std::optional<std::string> reason() const;
  void remove() const;

 private:
  std::filesystem::path data_;
};

/// Returns true if the marker of this further disk can be read and written, as a new database needs to take it over.
bool has_usable_marker(const std::filesystem::path& disk);

}  // namespace chordfs
