#include "proto/wire/storage_class.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <utility>
#include <vector>

#include "proto/base/text/printable.h"
#include "proto/wire/layout.h"
#include "proto/wire/limits.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {

constexpr std::size_t kLabelBytesMax = 32;

Result<void> check_label(std::string_view label, std::string_view what) {
  const auto is_plain = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  const auto fits = [&](char c) { return is_plain(c) || c == '-' || c == '_' || c == '.'; };
  if (!label.empty() && label.size() <= kLabelBytesMax && is_plain(label.front()) && std::ranges::all_of(label, fits))
    return {};
  return {Errc::invalid, fmt::format("'{}' is no valid {}: use up to {} of a-z, 0-9, '-', '_' and '.', and begin with "
                                     "a letter or a digit",
                                     printable(label), what, kLabelBytesMax)};
}

Result<void> check_class(const wire::StorageClass& one, ClassNumber classes) {
  TRY_VOID(check_class_name(one.name()));
  if (!one.tag().empty()) TRY_VOID(check_tag(one.tag()));
  if (one.replicas() != 0) TRY_VOID(check_replica_count(one.replicas()));
  const auto layout = Layout::from_number(one.layout());
  if (!layout || (layout->is_coded() && layout->parity >= one.replicas()))
    return {Errc::invalid, fmt::format("class {} has an invalid erasure code", one.name())};
  if (std::cmp_greater(one.after_seconds(), kSettingTimeMax.count()) || one.then() >= classes)
    return {Errc::invalid, fmt::format("class {} must age into a class that exists, within ten years", one.name())};
  return {};
}

}  // namespace

Result<void> check_class_name(std::string_view name) {
  if (name == kNoClass) return {Errc::invalid, "'none' stands for no class, so no class can have it as its name"};
  return check_label(name, "name of a class");
}

Result<void> check_tag(std::string_view tag) {
  if (tag == kAllDisks) return {Errc::invalid, "'all' stands for all disks, so no disk can have it as its tag"};
  return check_label(tag, "tag");
}

Result<void> check_classes(const StorageClasses& classes) {
  if (classes.empty()) return {};
  if (std::cmp_greater(classes.size(), kClassesMax))
    return {Errc::invalid, fmt::format("a ring can have {} classes besides the default one: reuse one with chordfs "
                                       "class change",
                                       kClassesMax - 1)};
  if (classes[0].name() != kDefaultClassName || !classes[0].tag().empty() || classes[0].replicas() != 0)
    return {Errc::invalid, "the default class keeps its name and all disks: change it with chordfs replicas or coding"};
  std::set<std::string_view> names;
  for (const auto& one : classes) {
    TRY_VOID(check_class(one, count_classes(classes)));
    if (!names.insert(one.name()).second) return {Errc::exists, fmt::format("class {} exists already", one.name())};
  }
  for (ClassNumber number = 0; number < count_classes(classes); ++number)
    if (const auto& one = listed_class(classes, number);
        one.after_seconds() != 0 && ages_into(classes, one.then(), number))
      return {Errc::invalid, fmt::format("files of class {} would age into that class again: end the cycle with "
                                         "--then none",
                                         one.name())};
  return {};
}

const wire::StorageClass& listed_class(const StorageClasses& classes, ClassNumber number) {
  return std::cmp_less(number, classes.size()) ? classes[static_cast<int>(number)]
                                               : wire::StorageClass::default_instance();
}

std::string class_name(const StorageClasses& classes, ClassNumber number) {
  if (number == kDefaultClass) return std::string(kDefaultClassName);
  const auto& name = listed_class(classes, number).name();
  return name.empty() ? fmt::format("unknown-{}", number) : printable(name);
}

std::string_view class_tag(const StorageClasses& classes, ClassNumber number) {
  return listed_class(classes, number).tag();
}

bool covers_disks(const StorageClasses& classes, ClassNumber outer, ClassNumber inner) {
  return class_tag(classes, outer).empty() || class_tag(classes, outer) == class_tag(classes, inner);
}

Result<ClassNumber> find_class(const StorageClasses& classes, std::string_view name) {
  std::vector<std::string> names;
  for (ClassNumber number = 0; number < count_classes(classes); ++number)
    if (names.emplace_back(class_name(classes, number)) == name) return number;
  return {Errc::not_found,
          fmt::format("there is no class '{}'; the ring has: {}", printable(name), fmt::join(names, ", "))};
}

void extend_classes(StorageClasses& classes, ClassNumber count) {
  for (auto number = static_cast<ClassNumber>(classes.size()); number < std::min(count, kClassesMax); ++number) {
    auto name = class_name(classes, number);
    while (number != kDefaultClass && find_class(classes, name)) name += '_';
    classes.Add()->set_name(std::move(name));
  }
}

void append_missing(StorageClasses& classes, const StorageClasses& more) {
  for (auto number = classes.size(); number < more.size(); ++number) {
    auto one = more[number];
    // An earlier name of another class may be the same, and an earlier ageing may close a cycle.
    while (number != 0 && find_class(classes, one.name())) one.mutable_name()->push_back('_');
    one.clear_after_seconds();
    one.clear_then();
    *classes.Add() = std::move(one);
  }
}

ClassNumber aged_class(const StorageClasses& classes, ClassNumber first, std::uint64_t seconds) {
  for (ClassNumber steps = 0; steps < kClassesMax; ++steps) {
    const auto& one = listed_class(classes, first);
    if (one.after_seconds() == 0 || seconds < one.after_seconds()) break;
    first = one.then();
  }
  return first;
}

bool ages_into(const StorageClasses& classes, ClassNumber first, ClassNumber later) {
  for (ClassNumber steps = 0; steps < kClassesMax && first != later; ++steps)
    if (const auto& one = listed_class(classes, first); one.after_seconds() != 0) first = one.then();
  return first == later;
}

const wire::TagSpace* find_tag(const TagSpaces& tags, std::string_view tag) {
  const auto found = std::ranges::find(tags, tag, &wire::TagSpace::tag);
  return found == tags.end() ? nullptr : &*found;
}

wire::Roster roster_for(wire::Roster roster, ClassNumber number) {
  const auto& wanted = listed_class(roster.classes(), number);
  if (wanted.replicas() != 0) {
    roster.set_replicas(wanted.replicas());
    roster.set_layout(wanted.layout());
  }
  if (wanted.tag().empty()) return roster;
  for (auto& node : *roster.mutable_nodes()) {
    const auto* space = find_tag(node.tags(), wanted.tag());
    node.set_weight(space == nullptr ? 0 : space->weight());
    // Every disk has a tag, so a node without any has not reported yet.
    node.set_is_ineligible(node.weight() == 0 && !node.tags().empty());
  }
  return roster;
}

}  // namespace chordfs
