#include "daemon/main/note_keeper.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr Duration kNoteEvery = 10s;
/// Without a noted peer a node cannot replace a damaged database.
constexpr Duration kNoteFirstPeerEvery = 1s;
/// The notes written longest ago are the first to be deleted.
constexpr Duration kWriteAgainAfter = 24h;

std::vector<std::string> further_disks_of(const Node& node) {
  std::vector<std::string> paths;
  for (const auto* disk : node.blocks()->disks().all())
    if (disk->number() != 0 && !disk->failure() && !disk->is_forgotten()) paths.push_back(disk->record().path());
  return paths;
}

std::vector<std::string> lost_disks_of(const Node& node) {
  const auto in_use = further_disks_of(node);
  std::vector<std::string> paths;
  for (DiskNumber number = 1; const auto* disk = node.blocks()->disks().find(number); ++number)
    if (std::ranges::count(in_use, disk->record().path()) == 0) paths.push_back(disk->record().path());
  return paths;
}
}  // namespace

void NoteKeeper::write() {
  const auto& ring = *node_.ring();
  noted_ = {.ring = node_.ring_id(),
            .left = ring.members().empty(),
            .disks = further_disks_of(node_),
            .lost_disks = lost_disks_of(node_)};
  for (const auto& peer : ring.known_peers())
    if (noted_.peers.size() < kNotedPeersMax) noted_.peers.push_back(endpoint_of(peer));
  written_at_ = runtime_.now();
  if (auto written = note_.write(noted_); !written && !std::exchange(complained_, true))
    spdlog::warn(
        "{}: cannot record which ring this data directory belongs to, so a later start will not notice if its disk is "
        "missing (see --notes, --ring)",
        written.error().text());
}

bool NoteKeeper::out_of_date() const {
  if (noted_.disks != further_disks_of(node_)) return true;
  const auto known = node_.ring()->known_peers();
  return !known.empty() && std::ranges::none_of(known, [this](const auto& peer) {
    return std::ranges::find(noted_.peers, endpoint_of(peer)) != noted_.peers.end();
  });
}

awaitable<void> NoteKeeper::keep() {
  for (;;) {
    co_await runtime_.sleep(runtime_.jitter(noted_.peers.empty() ? kNoteFirstPeerEvery : kNoteEvery));
    if (out_of_date() || runtime_.now() - written_at_ > kWriteAgainAfter) write();
  }
}

}  // namespace chordfs
