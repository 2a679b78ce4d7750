#include "tools/cli/reports/layouts.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <boost/json/array.hpp>
#include <charconv>

#include "proto/base/text/words.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
/// A conversion needs free space for the blocks under way, and nodes never fill exactly alike.
constexpr std::uint64_t kFillPercentMax = 90;

std::vector<Outlook> possible_layouts(const RingLook& look) {
  std::vector outlooks{outlook_with(look, Layout())};
  for (std::uint8_t parity = 1; parity <= kParityFragmentsMax && parity < look.health.replicas; ++parity)
    for (std::uint8_t data = kDataFragmentsMin; data <= kDataFragmentsMax; ++data)
      if (const Layout layout{data, parity}; layout.width() <= outlooks.front().nodes)
        outlooks.push_back(outlook_with(look, layout));
  return outlooks;
}

bool can_finish(const Outlook& before, const Outlook& after) {
  const bool grows = after.stored_bytes > before.stored_bytes;
  return grows ? after.file_bytes * 100 <= after.usable_bytes * kFillPercentMax : after.has_enough_space();
}

bool has_enough_hosts(const Outlook& outlook) {
  return !outlook.layout.is_coded() || outlook.shards_per_host <= outlook.layout.parity;
}

double overhead_of(Layout layout, const Health& health) {
  return layout.is_coded() ? static_cast<double>(layout.width()) / layout.data : static_cast<double>(health.wanted());
}

std::string_view remark_on(const Outlook& present, const Outlook& outlook) {
  if (outlook.layout == present.layout) return "in use";
  if (!can_finish(present, outlook)) return "too little space";
  if (!has_enough_hosts(outlook)) return "too few hosts";
  return exposes_data(present.safety, outlook.safety) ? "too few zones" : "";
}

/// Returns 0 unless the text is a number.
std::size_t fragments_in(std::string_view text) {
  std::size_t number = 0;
  return std::from_chars(text.begin(), text.end(), number).ptr == text.end() ? number : 0;
}
}  // namespace

Result<Layout> parse_layout(std::string_view typed) {
  const auto text = lower_case(trimmed(typed));
  if (text == "off" || text == "none" || text == "replicas" || text == "copies") return Layout();
  auto sign = text.find_first_of("+:,");
  if (sign == std::string::npos) sign = text.find(' ');
  if (sign != std::string::npos)
    if (const auto code =
            Layout::code(fragments_in(trimmed(text.substr(0, sign))), fragments_in(trimmed(text.substr(sign + 1)))))
      return *code;
  return {Errc::invalid,
          fmt::format("'{}' is neither off nor a code like 4+2, with {} to {} data and 1 to {} parity fragments",
                      printable(typed), kDataFragmentsMin, kDataFragmentsMax, kParityFragmentsMax)};
}

Outlook outlook_with(const RingLook& look, const ClusterMap& map) {
  return Outlook::of(map, StoredBytes::of(look.health.map, look.statuses));
}

Outlook outlook_with(const RingLook& look, Layout layout) {
  auto map = look.health.map;
  map.layout = layout;
  return outlook_with(look, map);
}

void warn_of_change(const RingLook& look, const ClusterMap& map_before, const ClusterMap& map_after) {
  const auto stored = StoredBytes::of(look.health.map, look.statuses);
  for (ClassNumber number = 0; number < count_classes(map_after.classes); ++number) {
    if (!map_after.has_data(number)) continue;
    const auto before = Outlook::of(map_before, stored, number), after = Outlook::of(map_after, stored, number);
    auto phrases = given_up(before.safety, after.safety);
    if (!after.has_enough_space() && after.usable_bytes < before.usable_bytes)
      phrases.push_back(fmt::format(
          "only {} of the {} {} of files would have space for all their replicas or fragments",
          human(after.usable_bytes), number == kDefaultClass ? "ring's" : "class's", human(after.file_bytes)));
    if (!phrases.empty())
      fmt::print(stderr, "Note{}: after this change {}.\n",
                 number == kDefaultClass ? "" : " for class " + after.class_name, fmt::join(phrases, ", and "));
  }
}

Result<void> check_layout(const Outlook& before, const Outlook& outlook) {
  const auto layout = outlook.layout;
  if (!outlook.has_enough_nodes())
    return {Errc::invalid, fmt::format("the erasure code {} needs {} nodes, and only {} are up and not leaving: add "
                                       "nodes, or see chordfs coding for other codes",
                                       layout.text(), layout.width(), outlook.nodes)};
  if (layout.parity >= outlook.replicas)
    return {Errc::invalid, fmt::format("the metadata would survive fewer failures than blocks under the erasure code "
                                       "{}: run chordfs replicas {} first",
                                       layout.text(), (layout.parity + 1U) | 1U)};
  if (!can_finish(before, outlook))
    return {Errc::not_permitted,
            fmt::format("the {} has {} of files, and would have space for {}, of which a conversion can fill {} %: add "
                        "nodes or disks, or use --force",
                        outlook.class_name.empty() ? "ring" : "class", human(outlook.file_bytes),
                        human(outlook.usable_bytes), kFillPercentMax)};
  if (!has_enough_hosts(outlook))
    return {Errc::not_permitted,
            fmt::format("one host would have {} fragments of a block, but the code {} survives the loss of "
                        "only {} of them: add hosts, or use --force",
                        outlook.shards_per_host, layout.text(), layout.parity)};
  if (exposes_data(before.safety, outlook.safety))
    return {Errc::not_permitted, fmt::format("{}: choose another code, add zones, or use --force",
                                             fmt::join(given_up(before.safety, outlook.safety), ", and "))};
  return {};
}

std::string conversion_text(const Health& health) {
  const auto& transfers = health.transfers;
  auto text = health.layout.is_coded() ? "erasure code " + health.layout.text() : "erasure coding is off";
  if (health.is_converted())
    return text + (health.layout.is_coded() ? ": all large blocks are coded" : ": all blocks have replicas");
  text += transfers.convert_bytes > 0
              ? fmt::format(": {} to convert", human(transfers.convert_bytes))
              : fmt::format(": {} of stored blocks are not converted yet", human(transfers.unconverted_bytes));
  if (transfers.is_paused) return text + ", paused";
  if (transfers.bytes_per_second > 0) text += fmt::format(", {}/s", human(transfers.bytes_per_second));
  if (transfers.time_left) return text + fmt::format(", {} left", human(*transfers.time_left));
  if (!transfers.stalls.empty())
    return text + fmt::format("; {}: {}", printable(transfers.stalls[0].node), printable(transfers.stalls[0].why));
  const bool lacks_nodes = health.count(NodeHealth::State::down) > 0 || health.nodes.size() < health.layout.width();
  return lacks_nodes ? text + "; waiting for a node" : text;
}

std::string layouts_text(const RingLook& look) {
  using enum Table::Align;
  Table table({{"CODE"},
               {"OVERHEAD", right},
               {"STORED", right},
               {"SAVED", right},
               {"CAPACITY", right},
               {"DATA SURVIVES", right},
               {"STAYS AVAILABLE", right},
               {}});
  const auto outlooks = possible_layouts(look);
  const auto present = outlook_with(look, look.health.map);
  const auto replicated = outlooks.front().stored_bytes;
  const bool has_zones =
      std::ranges::any_of(look.health.map.nodes, [](const auto& node) { return !node.zone.empty(); });
  const auto text_of = [&](const Tolerance& lost) {
    return fmt::format("{} / {}{}", lost.nodes, lost.hosts, has_zones ? fmt::format(" / {}", lost.zones) : "");
  };
  for (const auto& one : outlooks)
    table.add({one.layout.text(), fmt::format("{:.2f}x", overhead_of(one.layout, look.health)), human(one.stored_bytes),
               human(replicated - std::min(replicated, one.stored_bytes)), human(one.usable_bytes),
               text_of(one.safety.data), text_of(one.safety.service), std::string(remark_on(present, one))});
  return table.text() + fmt::format(
                            "The last two columns show how many nodes / hosts{} can be lost. A code K+M needs K+M "
                            "nodes,\nand a replication factor greater than M.\n",
                            has_zones ? " / zones" : "");
}

boost::json::object coding_json(const RingLook& look) {
  const auto& health = look.health;
  const auto& transfers = health.transfers;
  const auto present = outlook_with(look, health.map);
  boost::json::array choices;
  for (const auto& one : possible_layouts(look))
    choices.push_back(boost::json::object{{"coding", one.layout.text()},
                                          {"overhead", overhead_of(one.layout, health)},
                                          {"stored_bytes", one.stored_bytes},
                                          {"capacity_bytes", one.usable_bytes},
                                          {"data_survives_nodes", one.safety.data.nodes},
                                          {"data_survives_hosts", one.safety.data.hosts},
                                          {"data_survives_zones", one.safety.data.zones},
                                          {"service_survives_nodes", one.safety.service.nodes},
                                          {"service_survives_hosts", one.safety.service.hosts},
                                          {"service_survives_zones", one.safety.service.zones},
                                          {"needs_force", !check_layout(present, one)}});
  std::uint64_t stored = 0;
  for (const auto& status : look.statuses) stored += status.blocks().bytes();
  return {
      {"coding", health.layout.text()},
      {"done", health.is_converted()},
      {"paused", transfers.is_paused},
      {"stored_bytes", stored},
      {"unconverted_bytes", transfers.unconverted_bytes},
      {"convert_bytes", transfers.convert_bytes},
      {"bytes_per_second", transfers.bytes_per_second},
      {"seconds_left",
       transfers.time_left ? boost::json::value(std::chrono::duration<double>(*transfers.time_left).count()) : nullptr},
      {"choices", std::move(choices)}};
}

}  // namespace chordfs::cli
