#include "tools/tree/class_definitions.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <utility>

#include "proto/client/whole_ring.h"
#include "proto/wire/settings.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {

bool has_same_placement(const wire::StorageClass& one, const wire::StorageClass& other) {
  return one.tag() == other.tag() && one.replicas() == other.replicas() && one.layout() == other.layout();
}

Result<void> edit_ageing(const StorageClasses& classes, const ClassChange& change, wire::StorageClass& one) {
  if (change.then && change.then->empty()) {
    one.clear_then();
    one.clear_after_seconds();
    return {};
  }
  if (one.after_seconds() == 0 && change.then.has_value() != change.after.has_value())
    return {Errc::invalid, "ageing needs both --then CLASS and --after TIME"};
  if (change.then) {
    TRY(const auto then, find_class(classes, *change.then));
    one.set_then(then);
  }
  if (change.after) one.set_after_seconds(static_cast<std::uint64_t>(change.after->count()));
  return {};
}

Result<ClassNumber> edit(StorageClasses& classes, const ClassChange& change, std::uint32_t ring_replicas) {
  if (change.creates) {
    auto& added = *classes.Add();
    added.set_name(change.subject);
    added.set_replicas(ring_replicas);
    TRY_VOID(check_classes(classes));
  }
  TRY(const auto number, find_class(classes, change.subject));
  auto& one = classes[static_cast<int>(number)];
  TRY_VOID(edit_ageing(classes, change, one));
  if (change.name) one.set_name(*change.name);
  if (change.disks) one.set_tag(*change.disks == kAllDisks ? "" : *change.disks);
  if (change.replicas) {
    one.set_replicas(*change.replicas);
    one.clear_layout();
  }
  if (const auto layout = change.layout; layout && layout->number() != one.layout()) {
    one.set_layout(layout->number());
    // Blocks that are too small for the code survive as many failures.
    one.set_replicas(layout->is_coded() ? (layout->parity + 1U) | 1U : ring_replicas);
  }
  TRY_VOID(check_classes(classes));
  return number;
}

Result<void> check_nodes(const ClusterMap& map, const Outlook& after) {
  std::set<std::string> tags;
  for (const auto& node : map.nodes)
    for (const auto& space : node.tags) tags.insert(printable(space.tag()));
  if (!after.tag.empty() && !tags.contains(after.tag))
    return {Errc::not_found, fmt::format("no disk has the tag '{}'; the ring has: {}. See chordfs disk ls and chordfs "
                                         "disk tag",
                                         after.tag, fmt::join(tags, ", "))};
  const auto needed = after.layout.is_coded() ? after.layout.width() : after.replicas;
  if (after.nodes >= needed) return {};
  return {Errc::invalid,
          fmt::format("{} {} nodes{}, and the ring has {} that {} up and not leaving: add some, or choose less "
                      "redundancy",
                      after.layout.is_coded() ? "the erasure code " + after.layout.text() + " needs"
                                              : fmt::format("{} replicas need", needed),
                      needed, after.tag.empty() ? "" : " with " + after.tag + " disks", after.nodes,
                      after.nodes == 1 ? "is" : "are")};
}

Result<void> check_placement(const RingLook& look, const StorageClasses& classes, ClassNumber number, bool is_new,
                             const ClassJudge& judge) {
  const auto& now = look.health.map;
  auto map = now;
  map.classes = classes;
  const auto stored = StoredBytes::of(now, look.statuses);
  const auto after = Outlook::of(map, stored, number);
  TRY_VOID(check_nodes(map, after));
  auto before = is_new ? after : Outlook::of(now, stored, number);
  if (is_new) {
    before.safety = safety_of(now, kDefaultClass);
    before.replicas = now.replicas;
  }
  return judge(before, after);
}

}  // namespace

awaitable<Result<DefinedClass>> define_class(RingClient& client, ClassChange change, ClassJudge judge) {
  CO_TRY_VOID(co_await require_feature(client, feature::kStorageClasses));
  CO_TRY(const auto known, co_await read_classes(client));
  CO_TRY(const auto look, co_await look_at_ring(client));
  std::optional<DefinedClass> defined;
  CO_TRY_VOID(co_await change_settings(client, [&](wire::RingSettings& settings) -> Result<void> {
    auto& classes = *settings.mutable_classes();
    // An earlier attempt may have succeeded without an answer.
    if (defined &&
        listed_class(classes, defined->number).SerializeAsString() == defined->definition.SerializeAsString())
      return {};
    // A number that the settings have lost may still have blocks.
    append_missing(classes, known);
    const auto before = classes;
    TRY(const auto number, edit(classes, change, static_cast<std::uint32_t>(look.health.map.replicas)));
    const auto& one = listed_class(classes, number);
    const bool was_judged = defined && has_same_placement(defined->definition, one);
    if (!was_judged && !has_same_placement(listed_class(before, number), one))
      TRY_VOID(check_placement(look, classes, number, change.creates, judge));
    defined = {.number = number, .definition = one};
    return {};
  }));
  co_return defined.value_or(DefinedClass());
}

bool is_in_force(const Health& health, const DefinedClass& defined) {
  auto listed = listed_class(health.map.classes, defined.number);
  listed.clear_has_data();
  return defined.number < health.classes.size() && listed.SerializeAsString() == defined.definition.SerializeAsString();
}

}  // namespace chordfs::cli
