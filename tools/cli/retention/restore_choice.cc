#include "tools/cli/retention/restore_choice.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "proto/wire/posix/names.h"

namespace chordfs::cli {
namespace {

/// The leaders of two arcs may stamp their times this far apart.
constexpr Duration kClocksApart = 1s;

using Items = std::deque<ItemFacts>;
/// Places in the list of items.
using Places = std::vector<std::size_t>;

/// Returns what was removed, the latest first, without temporary files.
Places lasting_removals(const Items& items) {
  Places all;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (items[i].is_removed) all.push_back(i);
  std::ranges::sort(all, std::greater(), [&](std::size_t i) { return items[i].at; });

  std::map<std::uint64_t, std::int64_t> next_removal;
  Places lasting;
  for (const auto i : all) {
    const auto& item = items[i];
    const auto next = std::exchange(next_removal[item.process], item.at);
    const auto lifetime = item.at - item.born;
    bool is_temporary = item.parent != ItemFacts::kTop && item.by_creator && lifetime < kTemporaryFor.count();
    // A process that removes a tree of its own making goes on at once with the next name.
    if (is_temporary && items[item.parent].is_removed && items[item.parent].process == item.process)
      is_temporary = lifetime < next - item.at;
    if (!is_temporary) lasting.push_back(i);
  }
  return lasting;
}

/// Returns the removals that belong to the last deletion, the latest first.
Places last_deletion(const Items& items, const Places& all) {
  // A file that an editor has saved over is not what is missed.
  const auto place = std::ranges::find_if(
      all, [&](std::size_t i) { return !items[i].name_in_use || items[i].parent == ItemFacts::kTop; });
  if (place == all.end()) return {};
  const auto& last = items[*place];
  const bool by_process =
      last.process != 0 && last.parent == ItemFacts::kTop && std::ranges::any_of(all, [&](std::size_t i) {
        return items[i].parent == *place && items[i].process == last.process;
      });

  Places run{*place};
  const auto* youngest = &last;
  for (auto i = place + 1; i != all.end() && items[*i].at > items[run.back()].at - kRunGap.count(); ++i) {
    const auto& item = items[*i];
    if (by_process ? item.process != last.process : item.uid != last.uid) continue;
    // One process, such as a volume plugin, may have removed an earlier directory of that name too.
    if (by_process && item.parent == ItemFacts::kTop && item.name == last.name) break;
    // A removal that came before one of the later ones was made is of another moment.
    const auto slack = item.arc == youngest->arc ? 0 : kClocksApart.count();
    if (!by_process && item.at + slack < youngest->born) break;
    run.push_back(*i);
    if (item.born > youngest->born) youngest = &item;
  }
  return run;
}

}  // namespace

ItemFacts ItemFacts::of(const Item& item, std::size_t parent) {
  const auto& what = item.removed ? item.removed->what : wire::Removal::default_instance();
  return {.parent = parent,
          .ino = item.ino,
          .name = name_hash(item.name),
          .process = what.process(),
          .at = what.at(),
          .born = item.born,
          .uid = what.uid(),
          .arc = static_cast<std::uint16_t>(item.removed ? item.removed->arc : 0),
          .is_removed = item.removed.has_value(),
          .is_directory = item.is_directory,
          .name_in_use = item.name_in_use,
          .by_creator = what.by_creator()};
}

RestoreChoice choose(const std::deque<ItemFacts>& items, std::optional<std::int64_t> at) {
  auto candidates = lasting_removals(items);
  std::vector<bool> is_lasting(items.size());
  for (const auto i : candidates) is_lasting[i] = true;
  if (at) {
    std::erase_if(candidates, [&](std::size_t i) { return items[i].at < *at || items[i].born > *at; });
    std::ranges::reverse(candidates);
  } else {
    candidates = last_deletion(items, candidates);
  }

  RestoreChoice choice{.chosen = std::vector<bool>(items.size()),
                       .moment = at.value_or(candidates.empty() ? 0 : items[candidates.back()].at)};
  std::set<std::pair<std::size_t, decltype(ItemFacts::name)>> names;
  for (const auto i : candidates) choice.chosen[i] = names.emplace(items[i].parent, items[i].name).second;
  // The deletion may have begun with a temporary file.
  const auto from = at.value_or(choice.moment - kRunGap.count());
  for (std::size_t i = 0; i < items.size(); ++i)
    choice.temporary += items[i].is_removed && !is_lasting[i] && items[i].at >= from ? 1 : 0;

  // What comes back needs its directory. Items stand after theirs, so one pass from the end reaches all of them.
  for (std::size_t i = items.size(); i-- > 0;)
    if (choice.chosen[i] && items[i].parent != ItemFacts::kTop) choice.chosen[items[i].parent] = true;
  return choice;
}

}  // namespace chordfs::cli
