#include <fmt/format.h>
#include <fmt/ranges.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/base/text/utf8.h"
#include "proto/client/routing/holders.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace json = boost::json;

namespace {
struct Locate {
  std::string path;
  bool trace = false;
  bool json = false;
};

/// So many blocks from the start of a file are shown.
constexpr std::uint32_t kBlocksLocated = 8;

struct LocatedBlock {
  std::uint64_t offset = 0;
  std::string id;
  ArcNumber arc = 0;
  Layout layout = {};
  std::vector<std::string> holders = {};
};

awaitable<Result<std::vector<LocatedBlock>>> locate_blocks(RingClient& client, wire::Attr attr) {
  std::vector<LocatedBlock> blocks;
  if (attr.type() != wire::FILE_REGULAR) co_return blocks;
  wire::Query query;
  query.mutable_read_map()->set_ino(attr.ino());
  query.mutable_read_map()->set_length(attr.size());
  query.mutable_read_map()->set_extents_max(kBlocksLocated);
  const auto map = co_await client.query(client.arc_of_ino(attr.ino()), std::move(query));
  // A file in a snapshot has another number than its records.
  if (map.code() == Errc::bad_handle) co_return blocks;
  CO_TRY_VOID(map);
  Holders holders(client);
  for (const auto& extent : map->extents()) {
    if (extent.block().empty() || blocks.size() == kBlocksLocated) continue;
    CO_TRY(const auto found, co_await holders.ask(client, extent));
    auto& block =
        blocks.emplace_back(extent.offset(), extent.block(), client.arc_of_block(extent.block()), found.layout);
    for (const auto& node : found.nodes) block.holders.push_back(address(node));
  }
  co_return blocks;
}

json::array to_json(const std::vector<LocatedBlock>& blocks, const StorageClasses& classes) {
  json::array rows;
  for (const auto& block : blocks)
    rows.push_back(json::object{{"offset", block.offset},
                                {"block", hex(block.id)},
                                {"arc", block.arc},
                                {"bucket", bucket_of(block.id)},
                                {"coding", block.layout.text()},
                                {"holders", json::array(block.holders.begin(), block.holders.end())},
                                {"class", class_name(classes, class_of_block(block.id))}});
  return rows;
}

void print_trace(const Location& location) {
  int number = 0;
  Duration sum{};
  for (const auto& hop : location.hops) {
    fmt::print("  hop {}  {:<22} position {:<2} {}  {:<12} {:.2f} ms\n", ++number, hop.node.text(), hop.index,
               hop.position.brief(), hop.outcome, milliseconds(hop.took));
    sum += hop.took;
  }
  fmt::print("  in all {:.2f} ms\n", milliseconds(sum));
}

json::object to_json(const Locate& asked, Ino ino, const Location& location) {
  json::array hops, successors;
  for (const auto& hop : location.hops)
    hops.push_back(json::object{{"node", hop.node.text()},
                                {"index", hop.index},
                                {"position", hop.position.hex()},
                                {"outcome", hop.outcome},
                                {"milliseconds", milliseconds(hop.took)}});
  for (const auto& peer : location.successors) successors.emplace_back(address(peer));
  return {{"path", utf8(asked.path)}, {"ino", fmt::format("{:016x}", ino)}, {"key", location.point.hex()},
          {"arc", location.arc},      {"node", address(location.owner)},    {"successors", std::move(successors)},
          {"hops", std::move(hops)}};
}

awaitable<Result<int>> show(RingClient& client, FileSystem& files, Locate asked) {
  CO_TRY(auto attr, co_await resolve(files, asked.path, LastLink::keep));
  CO_TRY(auto location, co_await client.locate(client.arcs().point(client.arc_of_ino(attr.ino()))));
  CO_TRY(const auto blocks, co_await locate_blocks(client, attr));
  StorageClasses classes;
  if (class_of(attr) != kDefaultClass ||
      std::ranges::any_of(blocks, [](const auto& block) { return class_of_block(block.id) != kDefaultClass; })) {
    CO_TRY(classes, co_await read_classes(client));
  }
  if (asked.json) {
    auto object = to_json(asked, attr.ino(), location);
    object["blocks"] = to_json(blocks, classes);
    object["class"] = class_name(classes, class_of(attr));
    print_json(object);
    co_return kDone;
  }
  fmt::print("{}\n  inode  {:016x}\n  key    {}\n  arc    {} of {}\n  node   {}\n", shown(asked.path), attr.ino(),
             location.point.hex(), location.arc, client.arcs().count(), address(location.owner));
  for (const auto& peer : location.successors) fmt::print("  then   {}\n", address(peer));
  if (!classes.empty()) fmt::print("  class  {}\n", class_name(classes, class_of(attr)));
  if (asked.trace) print_trace(location);
  for (const auto& block : blocks)
    fmt::print(
        "  block  at {}: arc {}, bucket {}, {}{}on {}\n", human(block.offset), block.arc, bucket_of(block.id),
        classes.empty() ? "" : "class " + class_name(classes, class_of_block(block.id)) + ", ",
        block.layout.is_coded() ? "coded " + block.layout.text() + ", " : "",
        block.holders.empty() ? "the arc's replicas" : printable(fmt::format("{}", fmt::join(block.holders, " "))));
  co_return kDone;
}
}  // namespace

void add_locate(Program& program) {
  auto asked = std::make_shared<Locate>();
  const auto sub =
      add(program,
          {.name = "locate",
           .what = "Shows where a file's inode and first blocks are stored: key, arc, nodes",
           .example = "chordfs locate /report.pdf --trace",
           .json = "one object: path, ino, key, arc, node, successors[], hops[node, index, position, outcome,\n"
                   "milliseconds], blocks[offset, block, arc, bucket, coding, holders[], class], class"},
          [asked](Shared shared) {
            asked->path = path_of(asked->path, shared, Means::link);
            asked->json = shared.json;
            return with_client_and_files(
                shared, [&](RingClient& client, FileSystem& files) { return show(client, files, *asked); });
          });
  sub.option("PATH", asked->path, "A path in a mount, or a path that starts at the ring's root directory").required();
  sub.flag("--trace", asked->trace, "Show every hop of the lookup, with its time");
}

}  // namespace chordfs::cli
