#include "proto/overview/nodes.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <tuple>

#include "proto/base/text/printable.h"
#include "proto/base/text/utf8.h"
#include "proto/client/position.h"
#include "proto/overview/health.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/replica_role.h"

namespace chordfs {

namespace json = boost::json;

namespace {
double share_of(const Id& predecessor, const Id& self) {
  constexpr double kCircle = 18446744073709551616.0;  // 2^64
  // Alone on the circle, it precedes itself and owns everything.
  return predecessor == self ? 1.0 : static_cast<double>((self - predecessor).top()) / kCircle;
}

void add_positions(NodeRow& row, const wire::Status& status) {
  for (const auto& wire : status.positions()) {
    Position self, predecessor;
    if (!parse(wire.self(), self)) continue;
    auto& point = row.positions.emplace_back();
    point.index = self.index;
    point.id = self.id;
    if (parse(wire.predecessor(), predecessor)) point.share = share_of(predecessor.id, self.id);
  }
}

NodeRow row_of(const wire::Status& status) {
  NodeRow row{.node = hex(status.peer().node()),
              .at = endpoint_of(status.peer()),
              .version = printable(status.version()),
              .state = status.leaving() ? "leaving" : "up",
              .store_bytes = status.disk_used(),
              .free_bytes = status.disk_free(),
              .full = status.disk_total() > 0 && status.disk_free() == 0,
              .zone = status.zone(),
              .host = status.host()};
  add_positions(row, status);
  for (const auto& arc : status.arcs()) {
    const bool leads = replica_role(arc) == ReplicaRole::leader;
    row.arcs += leads;
    (leads || replica_role(arc) == ReplicaRole::voter ? row.copies : row.arcs_moving) += 1;
    row.blocks += arc.blocks();
    row.file_bytes += arc.bytes();
    row.inodes += arc.inodes();
  }
  if (!status.has_blocks()) return row;
  const auto& blocks = status.blocks();
  row.blocks = blocks.blocks();
  row.block_bytes = blocks.bytes();
  row.weight = blocks.weight();
  row.arcs_moving = std::max<std::size_t>(row.arcs_moving, blocks.arcs_moving());
  row.disks.assign(blocks.disks().begin(), blocks.disks().end());
  return row;
}

json::object to_json(const NodeRow& row) {
  json::array positions, disks;
  for (const auto& disk : row.disks) disks.push_back(chordfs::to_json(disk));
  for (const auto& point : row.positions)
    positions.push_back(json::object{{"index", point.index}, {"id", point.id.hex()}, {"share", point.share}});
  return {{"node", row.node},
          {"endpoint", row.at.text()},
          {"version", row.version},
          {"state", row.state},
          {"positions", std::move(positions)},
          {"arcs", row.arcs},
          {"copies", row.copies},
          {"arcs_moving", row.arcs_moving},
          {"blocks", row.blocks},
          {"inodes", row.inodes},
          {"file_bytes", row.file_bytes},
          {"store_bytes", row.store_bytes},
          {"free_bytes", row.free_bytes},
          {"full", row.full},
          {"zone", utf8(row.zone)},
          {"host", utf8(row.host)},
          {"weight", row.weight},
          {"block_bytes", row.block_bytes},
          {"disks", std::move(disks)},
          {"maintenance", row.is_in_maintenance}};
}

}  // namespace

json::object to_json(const wire::DiskStatus& disk) {
  return {{"path", utf8(disk.path())},
          {"state", utf8(disk.state())},
          {"failure", utf8(disk.failure())},
          {"total_bytes", disk.total()},
          {"free_bytes", disk.free()},
          {"blocks", disk.blocks()},
          {"block_bytes", disk.block_bytes()},
          {"damaged_blocks", disk.damaged()},
          {"quarantined_blocks", disk.quarantined_blocks()},
          {"quarantined_bytes", disk.quarantined_bytes()},
          {"read_only", disk.read_only()},
          {"being_adopted", disk.adoption() != wire::DiskRecord::DONE},
          {"tag", utf8(disk.tag().name())},
          {"tag_is_guess", disk.tag().is_guess()}};
}

std::string_view state_of_absent(const ClusterNode& node) {
  if (node.state == ClusterNode::State::out) return "lost";
  return node.maintenance_left ? "maintenance" : "down";
}

char letter_of(std::size_t number) {
  static constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
  return number < kLetters.size() ? kLetters[number] : '*';
}

double NodeRow::share() const {
  double sum = 0;
  for (const auto& point : positions) sum += point.share;
  return sum;
}

RingView view_of(const Uuid& ring, const ArcMap& arcs, const std::vector<wire::Status>& statuses) {
  return view_of({statuses, health_of(ring, arcs, statuses)}, arcs);
}

RingView view_of(const RingLook& look, const ArcMap& arcs) {
  const auto& [statuses, health] = look;
  RingView view{health.ring, arcs, {}, {}};
  const auto& map = health.map;
  for (const auto& node : map.nodes) {
    // A replaced node counts as lost for as long as an arc waits for its blocks.
    const bool is_lost = std::ranges::count(health.lost, hex(node.identity), &LostNode::node) > 0;
    if (!node.answers && (!node.is_replaced || is_lost)) view.down.push_back(node);
  }
  for (const auto& status : statuses) {
    if (status.stalled_milliseconds() > 0) continue;
    view.nodes.push_back(row_of(status));
    const auto& mapped = *map.find(status.peer().node());
    view.nodes.back().is_in_maintenance = mapped.maintenance_left.has_value();
    if (mapped.state == ClusterNode::State::out) view.nodes.back().state = "evicted";
    for (const auto& arc : status.arcs())
      if (replica_role(arc) == ReplicaRole::leader && arc.arc() < arcs.count()) view.led.insert(arc.arc());
  }
  std::ranges::sort(view.nodes, {}, [](const NodeRow& row) { return std::tie(row.at, row.node); });
  for (std::size_t i = 0; i < view.nodes.size(); ++i) view.nodes[i].letter = letter_of(i);
  return view;
}

json::object to_json(const RingView& view) {
  json::array nodes, down;
  for (const auto& row : view.nodes) nodes.push_back(to_json(row));
  for (const auto& node : view.down)
    down.push_back(json::object{{"node", hex(node.identity)},
                                {"endpoint", utf8(node.at.text())},
                                {"state", state_of_absent(node)},
                                {"zone", utf8(node.zone)},
                                {"host", utf8(node.host)},
                                {"weight", node.weight}});
  return {{"ring", view.ring.hex()},
          {"arcs", view.arcs.count()},
          {"arcs_served", view.arcs_served()},
          {"nodes", std::move(nodes)},
          {"down", std::move(down)}};
}

awaitable<Result<RingView>> look_at_nodes(RingClient& client) {
  CO_TRY(auto statuses, co_await client.walk(true));
  co_return view_of(client.ring(), client.arcs(), statuses);
}

}  // namespace chordfs
