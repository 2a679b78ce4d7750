#pragma once
// The names that the CSI driver and `chordfs csi` share (tools/csi/README.md). Pure; any thread.

#include <fmt/format.h>

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace chordfs::cli {

inline constexpr const char* kCsiDriverName = "csi.chordfs";
inline constexpr const char* kVolumeRecords = ".csi-volumes";
inline constexpr const char* kSnapshotRecords = ".csi-snapshots";
inline constexpr const char* kRingRecords = ".csi-rings";
inline constexpr const char* kDeletedVolumes = ".deleted";
/// The kubelet passes on only the first access mode of a volume. This attribute says that another one allows writes.
inline constexpr const char* kWritableAttribute = "writable";

inline std::string deleted_name(const std::string& volume, std::uint64_t ino) {
  return fmt::format("{}.{:x}", volume, ino);
}

inline std::optional<std::uint64_t> ino_in_deleted_name(std::string_view name) {
  const auto dot = name.rfind('.');
  if (dot == std::string_view::npos) return std::nullopt;
  std::uint64_t ino = 0;
  const auto [end, error] = std::from_chars(name.begin() + dot + 1, name.end(), ino, 16);
  return error == std::errc() && end == name.end() ? std::optional(ino) : std::nullopt;
}

}  // namespace chordfs::cli
