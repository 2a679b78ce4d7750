#include "tools/cli/retention/restore_choice.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

namespace chordfs::cli {
namespace {

/// The leaders of two arcs may stamp their times this far apart.
constexpr Duration kClocksApart = 1s;

/// An item of the trash, by its place in the list.
struct Gone {
  std::size_t index = 0;
  const Item* item = nullptr;
  const wire::Removal* what = nullptr;
};

/// Returns what was removed, the latest first, without temporary files.
std::vector<Gone> lasting_removals(const std::vector<Item>& items) {
  std::vector<Gone> all;
  for (std::size_t i = 0; i < items.size(); ++i)
    if (const auto& removed = items[i].removed) all.push_back({.index = i, .item = &items[i], .what = &removed->what});
  std::ranges::sort(all, std::greater(), [](const Gone& gone) { return gone.what->at(); });

  std::map<std::uint64_t, std::int64_t> next_removal;
  std::vector<Gone> lasting;
  for (const auto& gone : all) {
    const auto& what = *gone.what;
    const auto next = std::exchange(next_removal[what.process()], what.at());
    const auto lifetime = what.at() - gone.item->born;
    bool is_temporary = gone.item->parent != Item::kTop && what.by_creator() && lifetime < kTemporaryFor.count();
    // A process that removes a tree of its own making goes on at once with the next name.
    if (is_temporary)
      if (const auto& dir = items[gone.item->parent].removed; dir && dir->what.process() == what.process())
        is_temporary = lifetime < next - what.at();
    if (!is_temporary) lasting.push_back(gone);
  }
  return lasting;
}

/// Returns the removals that belong to the last deletion, the latest first.
std::vector<Gone> last_deletion(const std::vector<Gone>& all) {
  // A file that an editor has saved over is not what is missed.
  const auto last = std::ranges::find_if(
      all, [](const Gone& gone) { return !gone.item->name_in_use || gone.item->parent == Item::kTop; });
  if (last == all.end()) return {};
  const auto process = last->what->process();
  const bool by_process =
      process != 0 && last->item->parent == Item::kTop && std::ranges::any_of(all, [&](const Gone& gone) {
        return gone.item->parent == last->index && gone.what->process() == process;
      });

  std::vector<Gone> run{*last};
  Gone youngest = *last;
  for (auto gone = last + 1; gone != all.end() && gone->what->at() > run.back().what->at() - kRunGap.count(); ++gone) {
    if (by_process ? gone->what->process() != process : gone->what->uid() != last->what->uid()) continue;
    // A removal that came before one of the later ones was made is of another moment.
    const auto slack = gone->item->removed->arc == youngest.item->removed->arc ? 0 : kClocksApart.count();
    if (!by_process && gone->what->at() + slack < youngest.item->born) break;
    run.push_back(*gone);
    if (gone->item->born > youngest.item->born) youngest = *gone;
  }
  return run;
}

}  // namespace

RestoreChoice choose(const std::vector<Item>& items, std::optional<std::int64_t> at) {
  auto candidates = lasting_removals(items);
  if (at) {
    std::erase_if(candidates, [&](const Gone& gone) { return gone.what->at() < *at || gone.item->born > *at; });
    std::ranges::reverse(candidates);
  } else {
    candidates = last_deletion(candidates);
  }

  RestoreChoice choice{.chosen = std::vector<bool>(items.size()),
                       .moment = at.value_or(candidates.empty() ? 0 : candidates.back().what->at())};
  std::map<std::pair<std::size_t, std::string_view>, std::size_t> by_name;
  for (const auto& gone : candidates) by_name.try_emplace({gone.item->parent, gone.item->name}, gone.index);
  for (const auto& [name, index] : by_name) choice.chosen[index] = true;

  // What comes back needs its directory. Items stand after theirs, so one pass from the end reaches all of them.
  for (std::size_t i = items.size(); i-- > 0;)
    if (choice.chosen[i] && items[i].parent != Item::kTop) choice.chosen[items[i].parent] = true;
  return choice;
}

}  // namespace chordfs::cli
