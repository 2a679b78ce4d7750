#include "tools/csi/protocol/promotion.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/util/json_util.h>

#include <set>

#include "proto/base/process/mount_table.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/mirrors.h"
#include "tools/cli/access/csi_layout.h"
#include "tools/mirror/record.h"
#include "tools/tree/paths.h"

namespace chordfs::csi {

namespace {
struct Promotion {
  Uuid ring;
  std::string path_there, path_here;
  std::int64_t added = 0;
};

awaitable<Result<std::vector<Promotion>>> list_promotions(RingClient& client) {
  CO_TRY(const auto settings, co_await read_settings(client));
  std::vector<Promotion> promotions;
  for (const auto& mirror : settings.former_mirrors()) {
    Uuid ring;
    if (!Uuid::parse(mirror.source().ring(), ring) || !has_commit(mirror)) continue;
    CO_TRY(const auto dir, co_await mirror::live_directory(client, mirror.dir()));
    if (dir.ino() == 0) continue;
    auto here = co_await known_path(client, mirror.dir());
    if (!here) co_return Error{Errc::unavailable, "cannot find the path of a promoted mirror: see chordfs status"};
    promotions.push_back(
        {.ring = ring, .path_there = mirror.source().path(), .path_here = *std::move(here), .added = mirror.added()});
  }
  co_return promotions;
}

/// Returns the part of the path below `top`, or nothing if it lies elsewhere.
std::optional<std::string> part_below(const std::string& top, std::string_view path) {
  if (top == "/" || path == top || path.starts_with(top + "/")) return "/" + std::string(path.substr(top.size()));
  return std::nullopt;
}

/// The records travel with the volumes, so they also know a ring that was replaced before a failback.
awaitable<Result<bool>> is_recorded(FileSystem& files, VolumeId id) {
  const auto directory = normal_directory(id.path + "/..");
  const auto folder = co_await cli::resolve(files, cli::joined(directory, cli::kRingRecords), cli::LastLink::keep);
  if (folder.code() == Errc::not_found || folder.code() == Errc::not_directory) co_return false;
  CO_TRY_VOID(folder);
  CO_TRY(const auto links, co_await cli::read_entries(files, folder->ino()));
  const auto link = links.lower_bound(id.ring);
  if (link == links.end() || !link->first.starts_with(id.ring)) co_return false;
  CO_TRY(const auto json, co_await files.read_link(link->second.ino()));
  const auto record = parse_record(json);
  co_return record && record->source() == directory;
}

/// Returns true if the path lies in a secondary, which is inconsistent during a round.
awaitable<Result<bool>> is_in_mirror(FileSystem& files, std::string path) {
  auto found = co_await cli::resolve(files, path, cli::LastLink::keep);
  if (found.code() == Errc::not_found)
    found = co_await cli::resolve(files, normal_directory(path + "/.."), cli::LastLink::keep);
  if (found.code() == Errc::not_found) co_return false;
  CO_TRY_VOID(found);
  const auto writable = co_await files.check_writable(found->ino());
  if (writable.code() != Errc::read_only) CO_TRY_VOID(writable);
  co_return !writable;
}
}  // namespace

awaitable<Result<std::string>> local_path(RingClient& client, FileSystem& files, VolumeId id) {
  if (id.is_of(client.ring())) co_return id.path;
  const auto refusal = [&](const std::string& why) {
    return Error{Errc::wrong_ring, fmt::format("{} is in ring {}, but the driver has a key of ring {}, {}", id.path,
                                               id.ring, client.ring().brief(), why)};
  };
  std::set<std::string> copies;
  CO_TRY(const auto promotions, co_await list_promotions(client));
  CO_TRY(const bool has_record, co_await is_recorded(files, id));
  for (const auto& promotion : promotions) {
    if (const auto rest = part_below(promotion.path_there, id.path); rest && id.is_of(promotion.ring))
      copies.insert(normal_directory(promotion.path_here + *rest));
    if (has_record && part_below(promotion.path_here, id.path)) copies.insert(id.path);
  }
  // A rehearsal may have left another copy, and only the operator knows which one is current.
  if (copies.size() > 1)
    co_return refusal(
        fmt::format("which has several promoted mirrors of it: remove the mirrors' directories, except for one of {}",
                    fmt::join(copies, ", ")));
  const auto& path = copies.empty() ? id.path : *copies.begin();
  CO_TRY(const bool is_mirror, co_await is_in_mirror(files, path));
  if (is_mirror) co_return refusal("whose mirror of it is not promoted: see chordfs mirror status");
  if (copies.empty()) co_return refusal("which has no promoted mirror of it");
  co_return *copies.begin();
}

awaitable<Result<std::vector<VolumeId>>> former_places(RingClient& client, std::string path) {
  CO_TRY(const auto promotions, co_await list_promotions(client));
  std::vector<VolumeId> places;
  for (const auto& promotion : promotions)
    if (const auto rest = part_below(promotion.path_here, path))
      places.push_back({.ring = promotion.ring.hex(), .path = normal_directory(promotion.path_there + *rest)});
  co_return places;
}

awaitable<Result<std::int64_t>> last_promotion(RingClient& client, std::string path) {
  CO_TRY(const auto promotions, co_await list_promotions(client));
  std::int64_t last = 0;
  for (const auto& promotion : promotions)
    if (part_below(promotion.path_here, path)) last = promotion.added;
  co_return last;
}

std::optional<Record> parse_record(const std::string& json) {
  Record record;
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  if (!google::protobuf::util::JsonStringToMessage(json, &record, options).ok()) return std::nullopt;
  return record;
}

}  // namespace chordfs::csi
