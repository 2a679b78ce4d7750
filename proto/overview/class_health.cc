#include "proto/overview/class_health.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"
#include "proto/overview/health.h"

namespace chordfs {

namespace {

void add_arcs(ClassHealth& one, const Health& health, ClassNumber number) {
  auto can_lose = static_cast<int>(health.nodes.size()), survives = can_lose;
  for (const auto& whole : health.arcs) {
    const auto arc = whole.only(number);
    one.arcs_degraded += arc.copies(health.wanted()) == ArcHealth::Copies::all ? 0 : 1;
    one.arcs_moving += arc.is_moving() ? 1 : 0;
    can_lose = std::min(can_lose, arc.tolerance());
    survives = std::min(survives, arc.margin_without({}));
  }
  if (health.transfers.lost_blocks > 0) return;
  one.can_lose = std::max(can_lose, 0);
  one.data_survives = std::max(survives, 0);
}

ClassHealth health_of_class(const Health& health, const std::vector<wire::Status>& statuses, ClassNumber number) {
  const auto& classes = health.map.classes;
  const auto members = health.map.for_class(number).members();
  const auto tag = class_tag(classes, number);
  ClassHealth one{.name = class_name(classes, number),
                  .tag = printable(tag.empty() ? kAllDisks : tag),
                  .replicas = members.replicas,
                  .layout = members.layout,
                  .has_data = health.map.has_data(number),
                  .nodes = members.count_answering(),
                  .space = space_of(statuses, number)};
  for (const auto& node : members.nodes) one.full_nodes += node.answers && node.free == 0 ? 1 : 0;
  for (const auto& status : statuses) {
    const auto usage = usage_in(status.blocks(), number);
    one.stored_bytes += usage.bytes();
    one.misplaced_bytes += usage.misplaced_bytes();
    one.unconverted_bytes += unconverted_bytes(usage, one.layout);
  }
  add_arcs(one, health, number);
  return one;
}

}  // namespace

std::vector<ClassHealth> classes_of(const Health& health, const std::vector<wire::Status>& statuses) {
  std::vector<ClassHealth> classes;
  if (health.map.classes.empty()) return classes;
  for (ClassNumber number = 0; number < count_classes(health.map.classes); ++number)
    classes.push_back(health_of_class(health, statuses, number));
  return classes;
}

std::string ClassHealth::redundancy_text() const {
  return layout.is_coded() ? "code " + layout.text() : count_text(replicas, "replica");
}

std::vector<std::string> notes_on(const std::vector<ClassHealth>& classes) {
  std::vector<std::string> lines;
  for (std::size_t number = 1; number < classes.size(); ++number) {
    const auto &one = classes[number], &ring = classes.front();
    const auto nodes = [](int count) {
      return count == 0 ? "no node" : count_text(static_cast<std::size_t>(count), "node");
    };
    if (one.has_data && (one.can_lose < ring.can_lose || one.data_survives < ring.data_survives))
      lines.push_back(
          fmt::format("class {} ({}) is less safe than the ring: its files stay available through the loss of {}, and "
                      "survive that of {}",
                      one.name, one.redundancy_text(), nodes(one.can_lose), nodes(one.data_survives)));
    if (one.lacks_nodes())
      lines.push_back(fmt::format("class {} ({}) has working {} disks on only {} that answer{}: see chordfs disk ls",
                                  one.name, one.redundancy_text(), one.tag, count_text(one.nodes, "node"),
                                  one.nodes == 1 ? "s" : ""));
    if (one.full_nodes > ring.full_nodes)
      lines.push_back(fmt::format("class {} is full on {}: delete files, add {} disks, or move files to another class",
                                  one.name, count_text(one.full_nodes, "node"), one.tag));
    if (one.misplaced_bytes > 0)
      lines.push_back(fmt::format("{} MiB of class {} still have to move to {} disks",
                                  ((one.misplaced_bytes - 1) >> 20U) + 1, one.name, one.tag));
  }
  return lines;
}

boost::json::object to_json(const ClassHealth& one) {
  return {{"name", one.name},
          {"disks", one.tag},
          {"replicas", one.replicas},
          {"coding", one.layout.text()},
          {"has_data", one.has_data},
          {"nodes", one.nodes},
          {"full_nodes", one.full_nodes},
          {"bytes_total", one.space.bytes_total},
          {"bytes_free", one.space.bytes_free},
          {"stored_bytes", one.stored_bytes},
          {"misplaced_bytes", one.misplaced_bytes},
          {"unconverted_bytes", one.unconverted_bytes},
          {"arcs_degraded", one.arcs_degraded},
          {"settled", one.is_settled()},
          {"can_lose", one.can_lose},
          {"data_survives", one.data_survives}};
}

}  // namespace chordfs
