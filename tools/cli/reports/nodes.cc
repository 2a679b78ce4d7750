#include "tools/cli/reports/nodes.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <numeric>

#include "proto/rpc/endpoint.h"
#include "tools/cli/output/circle.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kIdentityDigits = 8;

std::string name(const NodeRow& row) {
  return fmt::format("{} {}", row.node.substr(0, kIdentityDigits), row.at.text());
}

/// Of table(), behind node, address and state.
struct Column {
  std::string_view title;
  std::size_t width;
  std::string (*text)(const NodeRow&);
  bool left = false;  ///< The last one: its texts begin below its title.

  std::string cell(std::string_view content) const {
    return left ? fmt::format("  {}", content) : fmt::format(" {:>{}}", content, width);
  }
};
constexpr std::size_t kFixedWidth = 41;
constexpr Column kColumns[] = {
    {"POSITIONS", 9, [](const NodeRow& row) { return std::to_string(row.positions.size()); }},
    {"CIRCLE", 6, [](const NodeRow& row) { return fmt::format("{:.1f}%", row.share() * 100); }},
    {"LEADS", 5, [](const NodeRow& row) { return std::to_string(row.arcs); }},
    {"COPIES", 6, [](const NodeRow& row) { return std::to_string(row.copies); }},
    {"INODES", 7, [](const NodeRow& row) { return std::to_string(row.inodes); }},
    {"BLOCKS", 7, [](const NodeRow& row) { return std::to_string(row.blocks); }},
    {"STORED", 10, [](const NodeRow& row) { return human(row.store_bytes); }},
    {"FREE", 10, [](const NodeRow& row) { return human(row.free_bytes); }},
    {"WEIGHT", 10, [](const NodeRow& row) { return human(row.weight); }},
    {"FILL", 4, [](const NodeRow& row) { return fmt::format("{:.0f}%", row.fill() * 100); }},
    {"VERSION", 8, [](const NodeRow& row) { return row.version; }, true},
};
/// On a narrow terminal.
constexpr std::string_view kLeftOutFirst[] = {"VERSION", "POSITIONS", "BLOCKS", "INODES", "COPIES", "WEIGHT", "FILL"};

void compare(const NodeRow& before, const NodeRow& after, std::vector<std::string>& lines) {
  if (before.state != after.state) lines.push_back(fmt::format("{} is {}", name(after), after.state));
  if (before.at != after.at) lines.push_back(fmt::format("{} was at {}", name(after), before.at.text()));
  if (before.arcs != after.arcs)
    lines.push_back(fmt::format("{} leads {} arcs, {} before", name(after), after.arcs, before.arcs));
}
}  // namespace

std::string headline(const RingView& view) {
  return fmt::format("ring {}: {} node{}, {} of {} arcs served", view.ring.brief(), view.nodes.size(),
                     view.nodes.size() == 1 ? "" : "s", view.arcs_served(), view.arcs.count());
}

std::string table(const RingView& view, std::size_t width_max) {
  std::vector<Column> columns(std::begin(kColumns), std::end(kColumns));
  auto width = std::accumulate(columns.begin(), columns.end(), kFixedWidth,
                               [](std::size_t sum, const Column& one) { return sum + 1 + one.width; });
  for (auto title : kLeftOutFirst) {
    if (width <= width_max) break;
    const auto column = std::ranges::find(columns, title, &Column::title);
    width -= 1 + column->width;
    columns.erase(column);
  }
  auto text = fmt::format("  {:<8}  {:<21} {:<7}", "NODE", "ADDRESS", "STATE");
  for (const auto& column : columns) text += column.cell(column.title);
  const bool has_zones = std::ranges::any_of(view.nodes, [](const NodeRow& row) { return !row.zone.empty(); });
  if (has_zones) text += "  ZONE";
  for (const auto& row : view.nodes) {
    text += fmt::format("\n{} {:<8}  {:<21} {:<7}", row.letter, row.node.substr(0, kIdentityDigits), row.at.text(),
                        row.state == "up" && row.full ? "full" : row.state);
    for (const auto& column : columns) text += column.cell(column.text(row));
    // The column VERSION is not padded, because it may be the last one.
    if (has_zones)
      text += fmt::format("{:{}}  {}", "",
                          columns.back().left
                              ? columns.back().title.size() - std::min(row.version.size(), columns.back().title.size())
                              : 0,
                          row.zone.empty() ? "-" : printable(row.zone));
  }
  return text + "\n";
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
      lines.push_back(fmt::format("{} joined, {} arcs", name(row), row.arcs));
    else
      compare(*earlier, row, lines);
  }
  for (const auto& row : before.nodes)
    if (std::ranges::find(after.nodes, row.node, &NodeRow::node) == after.nodes.end())
      lines.push_back(name(row) + " is gone");
  return lines;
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
  co_return Error{Errc::invalid,
                  fmt::format("{} nodes of this ring begin with {}: see chordfs ring", found.size(), typed)};
}

awaitable<Result<wire::Status>> ask_status(RingClient& client, Endpoint node, wire::StatusRequest request) {
  Request message;
  *message.header.mutable_status() = request;
  auto reply = answered(co_await client.call(node, std::move(message), kClientCallTimeout));
  if (!reply) co_return Error{reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
  co_return std::move(*reply->header.mutable_status());
}

}  // namespace chordfs::cli
