#include "tools/cli/reports/nodes.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <numeric>

#include "proto/rpc/endpoint.h"
#include "tools/cli/output/circle.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {

std::string name(const NodeRow& row) {
  return fmt::format("{} {}", row.node.substr(0, kIdentityDigits), row.at.text());
}

std::string state_text(const NodeRow& row) {
  if (row.state != "up") return row.state;
  if (row.is_in_maintenance) return "maintenance";
  return row.full ? "full" : "up";
}

/// On a narrow terminal.
constexpr std::string_view kLeftOutFirst[] = {"VERSION", "POSITIONS", "BLOCKS", "INODES", "REPLICAS", "WEIGHT", "FILL"};

void compare(const NodeRow& before, const NodeRow& after, std::vector<std::string>& lines) {
  if (before.state != after.state) lines.push_back(fmt::format("{} is {}", name(after), after.state));
  if (before.at != after.at) lines.push_back(fmt::format("{} has moved from {}", name(after), before.at.text()));
  if (before.arcs != after.arcs)
    lines.push_back(fmt::format("{} leads {} arcs (was {})", name(after), after.arcs, before.arcs));
}
}  // namespace

std::string headline(const RingView& view) {
  return fmt::format("ring {}: {} node{}, {} of {} arcs served", view.ring.brief(), view.nodes.size(),
                     view.nodes.size() == 1 ? "" : "s", view.arcs_served(), view.arcs.count());
}

std::string table(const RingView& view, std::size_t width_max) {
  using enum Table::Align;
  Table nodes({{"  NODE"},
               {"ADDRESS"},
               {"STATE"},
               {"POSITIONS", right},
               {"CIRCLE", right},
               {"LEADS", right},
               {"REPLICAS", right},
               {"INODES", right},
               {"BLOCKS", right},
               {"STORED", right},
               {"FREE", right},
               {"WEIGHT", right},
               {"FILL", right},
               {"VERSION"},
               {"ZONE"}});
  for (const auto& row : view.nodes)
    nodes.add({fmt::format("{} {}", row.letter, row.node.substr(0, kIdentityDigits)), printable(row.at.text()),
               state_text(row), std::to_string(row.positions.size()), fmt::format("{:.1f}%", row.share() * 100),
               std::to_string(row.arcs), std::to_string(row.copies), std::to_string(row.inodes),
               std::to_string(row.blocks), human(row.store_bytes), human(row.free_bytes), human(row.weight),
               fmt::format("{:.0f}%", row.fill() * 100), row.version, row.zone.empty() ? "-" : printable(row.zone)});
  for (const auto& node : view.down)
    nodes.add({"- " + hex(node.identity).substr(0, kIdentityDigits), printable(node.at.text()),
               std::string(state_of_absent(node)), "-", "-", "-", "-", "-", "-", "-", "-", human(node.weight), "-", "-",
               node.zone.empty() ? "-" : printable(node.zone)});
  const auto has_zone = [](const auto& node) { return !node.zone.empty(); };
  if (std::ranges::none_of(view.nodes, has_zone) && std::ranges::none_of(view.down, has_zone))
    nodes.remove_column("ZONE");
  for (const auto title : kLeftOutFirst)
    if (nodes.width() > width_max) nodes.remove_column(title);
  return nodes.text();
}

std::string drawing(const RingView& view, int radius) {
  std::vector<Mark> marks;
  for (const auto& row : view.nodes)
    for (const auto& point : row.positions) marks.push_back({point.id, row.letter});
  auto count = marks.size();
  return draw_circle(
      std::move(marks), radius,
      {"ring " + view.ring.brief(), fmt::format("nodes {}", view.nodes.size()), fmt::format("positions {}", count),
       fmt::format("arcs {}/{}", view.arcs_served(), view.arcs.count())});
}

std::vector<std::string> changes(const RingView& before, const RingView& after) {
  std::vector<std::string> lines;
  for (const auto& row : after.nodes) {
    auto earlier = std::ranges::find(before.nodes, row.node, &NodeRow::node);
    if (earlier == before.nodes.end())
      lines.push_back(fmt::format("{} joined, and leads {} arcs", name(row), row.arcs));
    else
      compare(*earlier, row, lines);
  }
  for (const auto& row : before.nodes)
    if (std::ranges::find(after.nodes, row.node, &NodeRow::node) == after.nodes.end())
      lines.push_back(name(row) + " is gone");
  return lines;
}

std::set<std::string> silent_members(const std::vector<wire::Status>& statuses) {
  std::set<std::string> answering, silent;
  for (const auto& status : statuses) answering.insert(status.peer().node());
  for (const auto& status : statuses)
    for (const auto& arc : status.arcs())
      for (const auto& member : arc.members())
        // A leader has not yet heard a learner that it has just added.
        if (!member.live() && !(member.learner() && answering.contains(member.peer().node())))
          silent.insert(endpoint_of(member.peer()).text());
  return silent;
}

bool may_be_identity(const std::string& typed) {
  constexpr std::size_t kDigitsMin = 4;
  const bool is_port = typed.find_first_not_of("0123456789") == std::string::npos && parse_endpoint(typed);
  return typed.size() >= kDigitsMin && typed.find_first_not_of("0123456789abcdef") == std::string::npos && !is_port;
}

std::string wrong_node(const std::string& typed) {
  auto endpoint = parse_endpoint(typed);
  return endpoint || may_be_identity(typed) ? "" : endpoint.error().context;
}

void enter_by(const std::string& node, Shared& shared) {
  if (shared.via.empty() && !may_be_identity(node) && parse_endpoint(node)) shared.via = node;
}

void prefer_to_enter_by(const std::string& node, Shared& shared) {
  if (!may_be_identity(node)) shared.likely_via = node;
}

awaitable<Result<Endpoint>> find_node(RingClient& client, std::string typed) {
  auto endpoint = parse_endpoint(typed);
  if (!may_be_identity(typed)) co_return endpoint;
  CO_TRY(auto view, co_await look_at_nodes(client));
  std::vector<Endpoint> found;
  for (const auto& row : view.nodes)
    if (row.node.starts_with(typed)) found.push_back(row.at);
  // A host may have a name of hexadecimal digits, such as db01.
  if (endpoint && std::ranges::count(view.nodes, *endpoint, &NodeRow::at) > 0) co_return endpoint;
  if (found.size() == 1) co_return found.front();
  co_return Error{Errc::invalid, fmt::format("{} nodes of this ring have an ID that begins with {}: see chordfs ring",
                                             found.size(), typed)};
}

awaitable<Result<wire::Status>> ask_status(RingClient& client, Endpoint node, wire::StatusRequest request) {
  // Before it reports on placement, a node waits up to a second for its last puts.
  const auto timeout = kClientCallTimeout + (request.placement() ? 1s : 0s);
  auto status = co_await client.status_of(node, std::move(request), timeout);
  if (!status) co_return Error{status.code(), fmt::format("{}: {}", node.text(), status.error().context)};
  co_return status;
}

}  // namespace chordfs::cli
