// Where on the ring a file lives, for people: what `getfattr -n user.chordfs.location` shows.
#include <fmt/format.h>

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "fuse/fs/entries/xattrs.h"
#include "proto/client/routing/holders.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/map_pages.h"

namespace chordfs::fs {

namespace {
/// How much of a file's map is searched for its blocks, and how many of their arcs are looked up in the ring.
constexpr int kMapPagesShown = 16;
constexpr std::size_t kBlockArcsShown = 8;

std::string text(const Location& location) {
  std::string line =
      fmt::format("key {} arc {} node {}", location.point.hex(), location.arc, endpoint_of(location.owner).text());
  if (location.successors.empty()) return line;
  line += " (further:";
  for (const auto& peer : location.successors) line += " " + endpoint_of(peer).text();
  return line + ")";
}

struct Blocks {
  std::map<std::string, wire::Extent> extents;
  bool all = true;
};

awaitable<Result<Blocks>> find_blocks(Core& core, wire::Attr attr) {
  Blocks blocks;
  MapPages pages(attr.ino(), {.to = attr.size()});
  for (int read = 0; pages.has_next() && read < kMapPagesShown; ++read) {
    CO_TRY(const auto page, co_await core.metadata.ask(attr.ino(), pages.next()));
    pages.advance(page);
    for (const auto& extent : page.extents())
      if (!extent.block().empty()) blocks.extents.emplace(extent.block(), extent);
  }
  blocks.all = !pages.has_next();
  co_return blocks;
}

awaitable<Result<std::string>> describe_blocks(Core& core, wire::Attr attr) {
  CO_TRY(auto blocks, co_await find_blocks(core, std::move(attr)));
  if (blocks.extents.empty() && blocks.all) co_return "blocks: none, the contents are in the inode\n";
  std::map<ArcNumber, std::vector<wire::Extent>> arcs;
  for (auto& [block, extent] : blocks.extents) arcs[core.client.arc_of_block(block)].push_back(std::move(extent));

  std::string text =
      fmt::format("blocks: {}{} in {} arcs\n", blocks.all ? "" : "at least ", blocks.extents.size(), arcs.size());
  Holders holders(core.client);
  std::size_t shown = 0;
  for (const auto& [arc, extents] : arcs) {
    if (shown++ == kBlockArcsShown) {
      text += fmt::format("  and {} further arcs\n", arcs.size() - kBlockArcsShown);
      break;
    }
    // In an arc without a placement table, its Chord owner and the successors hold the blocks.
    CO_TRY(auto location, co_await core.client.locate(core.client.arcs().point(arc)));
    std::map<std::string, std::size_t> places;
    for (const auto& extent : extents) {
      CO_TRY(const auto found, co_await holders.of(extent));
      if (!found.nodes.empty()) {
        location.owner = found.nodes.front();
        location.successors.assign(found.nodes.begin() + 1, found.nodes.end());
      }
      ++places[fs::text(location)];
    }
    for (const auto& [place, count] : places) text += fmt::format("  {} of them: {}\n", count, place);
  }
  co_return text;
}
std::string describe_entries(Core& core, Ino ino) {
  const auto partitions = core.partitions.all(ino);
  if (partitions.empty()) return "entries: beside the inode\n";
  std::set<ArcNumber> arcs;
  for (const auto& partition : partitions) arcs.insert(partition.arc);
  return fmt::format("entries: {} partitions in {} arcs\n", partitions.size(), arcs.size());
}
}  // namespace

awaitable<Result<std::string>> describe_location(Core& core, Ino ino) {
  CO_TRY(auto attr, co_await core.metadata.get_attr(ino));
  CO_TRY(auto location, co_await core.client.locate(core.client.arcs().point(core.client.arc_of_ino(ino))));
  auto description = fmt::format("ino {:#x} {}\n", ino, text(location));
  if (attr.type() == wire::FILE_DIRECTORY) {
    CO_TRY_VOID(co_await core.partitions.learn(ino));
    co_return description + describe_entries(core, ino);
  }
  if (attr.type() != wire::FILE_REGULAR) co_return description;
  CO_TRY(auto blocks, co_await describe_blocks(core, std::move(attr)));
  co_return description + blocks;
}

}  // namespace chordfs::fs
