#include "tools/csi/protocol/ids.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/process/mount_table.h"
#include "proto/base/text/printable.h"
#include "proto/client/introductions.h"
#include "proto/wire/settings.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kIdBytesMax = 1000;
}

Result<VolumeId> VolumeId::parse(std::string_view text) {
  if (text.empty()) return {Errc::invalid, "the request has no volume or snapshot ID"};
  const auto malformed = [text](Errc code) {
    return Error{code, fmt::format("'{}' is not a valid ID: write /PATH or RING:/PATH, without '..'", printable(text))};
  };
  const auto slash = text.find('/');
  if (slash == text.npos) return malformed(text == ".." ? Errc::invalid : Errc::not_found);
  const std::string path(text.substr(slash));
  if (text.size() > kIdBytesMax || text.contains('\0') || std::ranges::count(cli::split_path(path), "..") > 0)
    return malformed(Errc::invalid);
  VolumeId id{.path = normal_directory(path)};
  if (slash == 0) return id;
  const auto digits = parse_ring(text.substr(0, slash - 1));
  if (text[slash - 1] != ':' || !digits) return malformed(Errc::invalid);
  id.ring = *digits;
  return id;
}

Result<SnapshotId> SnapshotId::parse(std::string_view text) {
  TRY(auto id, VolumeId::parse(text));
  const auto names = cli::split_path(id.path);
  if (names.size() < 2 || names[names.size() - 2] != kSnapshotsName)
    return {Errc::invalid,
            fmt::format("'{}' is not the ID of a snapshot: write /PATH/{}/NAME", printable(text), kSnapshotsName)};
  id.path = normal_directory(id.path + "/../..");
  return SnapshotId{.volume = std::move(id), .name = names.back()};
}

std::string SnapshotId::path() const {
  return cli::joined(volume.path, fmt::format("{}/{}", kSnapshotsName, name));
}

}  // namespace chordfs::csi
