#include "daemon/web/ring_json.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <map>
#include <set>

#include "proto/base/text/utf8.h"
#include "proto/cluster/cluster_map.h"
#include "proto/overview/nodes.h"
#include "proto/wire/work.h"

namespace chordfs {

namespace json = boost::json;

namespace {
struct Sum {
  std::uint64_t count = 0, microseconds = 0;

  void add(const wire::Timed& timed) {
    count += timed.count();
    microseconds += timed.microseconds();
  }
  double seconds() const { return static_cast<double>(microseconds) / 1e6; }
};

json::array store_json(const RingLook& look) {
  std::map<std::string, Sum> requests;
  std::map<std::string, std::uint64_t> disks;
  for (const auto& status : look.statuses) {
    requests[hex(status.peer().node())].add(wire::sum_of(status.work().requests()));
    disks[hex(status.peer().node())] = status.disk_total();
  }
  const auto view = view_of(look, ArcMap());
  json::array rows;
  for (const auto& node : view.nodes)
    rows.push_back(json::object{{"node", node.node},
                                {"version", utf8(node.version)},
                                {"arcs", node.arcs},
                                {"copies", node.copies},
                                {"store_bytes", node.store_bytes},
                                {"free_bytes", node.free_bytes},
                                {"disk_bytes", disks[node.node]},
                                {"disks", node.disks.size()},
                                {"requests", requests[node.node].count},
                                {"request_seconds", requests[node.node].seconds()}});
  return rows;
}

json::array circle_json(const Health& health) {
  std::map<std::string, int> places;
  for (std::size_t i = 0; i < health.nodes.size(); ++i) places.emplace(health.nodes[i].node, static_cast<int>(i));
  const auto place = [&](const std::string& node) {
    const auto found = places.find(node);
    return node.empty() || found == places.end() ? -1 : found->second;
  };
  const auto wanted = health.wanted();
  const auto arcs_each = std::max<std::size_t>(1, health.arcs.size() / kPiecesMax);
  json::array pieces;
  for (std::size_t first = 0; first < health.arcs.size(); first += arcs_each) {
    const auto& arc = health.arcs[first];
    json::array holders;
    for (const auto& member : arc.members)
      if (const int at = place(member.node); at >= 0) holders.push_back(at);
    // A piece looks as bad as the worst of its arcs.
    auto copies = arc.copies(wanted);
    for (auto i = first; i < std::min(first + arcs_each, health.arcs.size()); ++i)
      copies = std::max(copies, health.arcs[i].copies(wanted));
    pieces.push_back(
        json::object{{"leader", place(arc.leader)}, {"holders", std::move(holders)}, {"copies", name_of(copies)}});
  }
  return pieces;
}

json::array calls_json(const std::vector<wire::Status>& statuses) {
  std::map<std::string, Sum> kinds;
  for (const auto& status : statuses)
    for (const auto& mount : status.work().mounts())
      for (const auto& call : mount.calls()) kinds[call.what()].add(call);
  json::array rows;
  for (const auto& [what, sum] : kinds)
    rows.push_back(json::object{{"what", utf8(what)}, {"count", sum.count}, {"seconds", sum.seconds()}});
  return rows;
}

json::array history_json(const std::vector<wire::Status>& statuses) {
  struct Work {
    std::uint64_t calls = 0, microseconds = 0, bytes_read = 0, bytes_written = 0;
  };
  std::map<std::int64_t, Work> minutes;
  for (const auto& status : statuses)
    for (const auto& minute : status.work().history()) {
      auto& sum = minutes[minute.number()];
      sum.calls += minute.calls();
      sum.microseconds += minute.microseconds();
      sum.bytes_read += minute.bytes_read();
      sum.bytes_written += minute.bytes_written();
    }
  json::array rows;
  for (const auto& [number, sum] : minutes)
    rows.push_back(json::object{{"minute", number},
                                {"calls", sum.calls},
                                {"seconds", static_cast<double>(sum.microseconds) / 1e6},
                                {"bytes_read", sum.bytes_read},
                                {"bytes_written", sum.bytes_written}});
  return rows;
}

json::array mounts_json(const std::vector<wire::Status>& statuses) {
  json::array rows;
  for (const auto& status : statuses)
    for (const auto& mount : status.work().mounts()) {
      Sum calls;
      calls.add(wire::sum_of(mount.calls()));
      rows.push_back(json::object{{"name", utf8(mount.name())},
                                  {"calls", calls.count},
                                  {"seconds", calls.seconds()},
                                  {"bytes_read", mount.bytes_read()},
                                  {"bytes_written", mount.bytes_written()},
                                  {"blocks_cached", mount.blocks_cached()},
                                  {"blocks_fetched", mount.blocks_fetched()}});
    }
  return rows;
}
}  // namespace

json::object ring_json(const RingLook& look, const Filling& filling) {
  auto object = to_json(look.health, filling);
  object["store"] = store_json(look);
  object["circle"] = circle_json(look.health);
  object["calls"] = calls_json(look.statuses);
  object["mounts"] = mounts_json(look.statuses);
  const auto space = space_of(look.statuses);
  object["usable"] = json::object{{"bytes_total", space.bytes_total}, {"bytes_free", space.bytes_free}};
  object["history"] = history_json(look.statuses);
  return object;
}

}  // namespace chordfs
