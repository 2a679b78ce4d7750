#include "tools/cli/removed.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "tools/cli/progress.h"
#include "tools/cli/text.h"
#include "tools/cli/tree.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kDirectoriesAtOnce = 16;

Item item_of(Removed removed, const std::string& directory) {
  const auto& what = removed.what;
  Item item{.name = what.name(),
            .path = joined(directory, what.name()),
            .ino = what.ino(),
            .is_directory = what.type() == wire::FILE_DIRECTORY};
  item.removed = std::move(removed);
  return item;
}

/// Removed names are left out where the inode is a directory that cannot come back: nothing below it could.
awaitable<Result<std::vector<Item>>> removed_from(Client& client, Ino dir, std::string path, std::string name) {
  auto listed = co_await list_removed(client, dir, std::move(name));
  std::vector<Item> items;
  if (listed.code() == Errc::bad_handle) co_return items;
  if (!listed) co_return about(path, listed.error());
  for (auto& removed : *listed) {
    if (removed.what.type() == wire::FILE_DIRECTORY) {
      CO_TRY(const auto inode, co_await restorable(client, removed.what.ino()));
      if (!inode) continue;
    }
    items.push_back(item_of(std::move(removed), path));
  }
  co_return items;
}

void note_today(std::vector<Item>& items, const std::string& name, Ino ino, wire::FileType type, std::string path) {
  const bool is_directory = type == wire::FILE_DIRECTORY;
  const auto [first, end] = std::ranges::equal_range(items, name, {}, &Item::name);
  for (auto item = first; item != end; ++item) item->name_in_use = !(is_directory && item->is_directory);
  if (is_directory) items.insert(end, {.name = name, .path = std::move(path), .ino = ino, .is_directory = true});
}

awaitable<Result<std::vector<Item>>> items_in(FileSystem& files, Item dir, Depth depth) {
  CO_TRY(auto items, co_await removed_from(files.client(), dir.ino, dir.path, {}));
  if (dir.removed || depth == Depth::one_level) co_return items;
  const auto listed = co_await for_each_entry(files, dir.ino, [&](DirectoryEntry entry) -> awaitable<Result<void>> {
    note_today(items, entry.name, entry.ino, entry.type, joined(dir.path, entry.name));
    co_return Result<void>();
  });
  if (!listed && listed.code() != Errc::bad_handle) co_return about(dir.path, listed.error());
  co_return items;
}

Error not_in_trash(const std::string& path) {
  return {Errc::not_found, printable(path) + ": it is not there, and not in the trash: see chordfs trash"};
}
}  // namespace

awaitable<Result<Way>> find_way(FileSystem& files, std::string path, std::optional<std::int64_t> at) {
  Way way;
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const std::string last(base_name(path));
  if (last.empty() || last == "." || last == "..") {
    CO_TRY(const auto dir, co_await resolve_directory(files, path));
    way.ends.push_back({.name = last, .path = path, .ino = dir.ino(), .is_directory = true});
    co_return way;
  }
  std::deque<std::string> names;
  auto above = path;
  Result<wire::Attr> there = Error{Errc::not_found, ""};
  while (there.code() == Errc::not_found && above != "/") {
    names.emplace_front(base_name(above));
    above.resize(std::max<std::size_t>(above.rfind('/'), 1));
    while (above.size() > 1 && above.ends_with('/')) above.pop_back();
    there = co_await resolve_directory(files, above);
  }
  if (!there) co_return there.error();
  auto dir = way.from = there->ino();
  for (; names.size() > 1; names.pop_front()) {
    CO_TRY(auto all, co_await removed_from(files.client(), dir, above, names.front()));
    std::erase_if(all, [&](const Item& one) { return !one.is_directory || one.removed->what.at() < at.value_or(0); });
    if (all.empty()) co_return not_in_trash(path);
    const auto& taken = at ? all.front() : all.back();
    way.through.push_back(*taken.removed);
    dir = taken.ino;
    above = taken.path;
  }
  CO_TRY(way.ends, co_await removed_from(files.client(), dir, above, last));
  std::optional<wire::Attr> today;
  if (way.through.empty()) {
    CO_TRY(today, co_await look_at(files, {dir, last}));
  }
  if (today && files.is_in_snapshot(today->ino())) co_return about(path, {Errc::read_only, ""});
  if (today) note_today(way.ends, last, today->ino(), today->type(), path);
  if (way.ends.empty() && !today) co_return not_in_trash(path);
  co_return way;
}

awaitable<Result<void>> add_removed(FileSystem& files, std::vector<Item>& items, Depth depth) {
  std::set<Ino> seen;
  for (std::size_t done = 0; done < items.size();) {
    std::vector<std::size_t> dirs;
    for (; done < items.size(); ++done)
      if (items[done].is_directory && seen.insert(items[done].ino).second) dirs.push_back(done);
    std::vector<std::vector<Item>> found(dirs.size());
    CO_TRY_VOID(co_await at_once(files.client().runtime(), dirs.size(), kDirectoriesAtOnce,
                                 [&](std::size_t i) -> awaitable<Result<void>> {
                                   CO_TRY(found[i], co_await items_in(files, items[dirs[i]], depth));
                                   co_return Result<void>();
                                 }));
    for (std::size_t i = 0; i < dirs.size(); ++i)
      for (auto& item : found[i]) items.emplace_back(std::move(item)).parent = dirs[i];
    if (depth == Depth::one_level) break;
    show_status(fmt::format("{} names so far", items.size()));
  }
  show_status("");
  co_return Result<void>();
}

// ---- Choosing ----

namespace {
struct RemovalRun {
  std::uint32_t uid = 0;
  std::int64_t from = 0;
};

std::optional<RemovalRun> last_run(const std::vector<Item>& items) {
  std::vector<const wire::Removal*> all;
  const wire::Removal* last = nullptr;
  for (const auto& item : items) {
    if (!item.removed) continue;
    const auto* removal = all.emplace_back(&item.removed->what);
    // A file that an editor has saved over is not what is missed.
    const bool is_missed = !item.name_in_use || item.parent == Item::kTop;
    if (is_missed && (!last || removal->at() > last->at())) last = removal;
  }
  if (!last) return std::nullopt;
  std::ranges::sort(all, std::greater(), &wire::Removal::at);
  RemovalRun run{last->uid(), last->at()};
  for (const auto* removal : all)
    if (removal->uid() == run.uid && removal->at() > run.from - kRunGap.count())
      run.from = std::min(run.from, removal->at());
  return run;
}
}  // namespace

std::vector<bool> choose(const std::vector<Item>& items, std::optional<std::int64_t> at) {
  const auto run = at ? std::nullopt : last_run(items);
  std::map<std::pair<std::size_t, std::string_view>, std::size_t> by_name;
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (!items[i].removed) continue;
    const auto& removal = items[i].removed->what;
    if (at ? removal.at() < *at : !run || removal.uid() != run->uid || removal.at() < run->from) continue;
    auto& best = by_name.try_emplace({items[i].parent, items[i].name}, i).first->second;
    if (at ? removal.at() < items[best].removed->what.at() : removal.at() > items[best].removed->what.at()) best = i;
  }
  std::vector<bool> chosen(items.size());
  for (const auto& [name, best] : by_name) chosen[best] = true;
  for (std::size_t i = 0; i < items.size(); ++i)
    chosen[i] = (chosen[i] || !items[i].removed) && (items[i].parent == Item::kTop || chosen[items[i].parent]);
  return chosen;
}

}  // namespace chordfs::cli
