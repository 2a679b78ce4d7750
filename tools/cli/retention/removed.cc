#include "tools/cli/retention/removed.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/wire/posix/names.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kDirectoriesAtOnce = 16, kInodesAskedAtOnce = 8;
/// Of the removed directories that once had one path, only so many of the latest are searched.
constexpr std::size_t kFormerDirectoriesMax = 64;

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
  for (auto& removed : *listed) items.push_back(item_of(std::move(removed), path));
  CO_TRY_VOID(co_await at_once(client.runtime(), items.size(), kInodesAskedAtOnce,
                               [&](std::size_t i) -> awaitable<Result<void>> {
                                 CO_TRY(const auto inode, co_await restorable(client, items[i].ino));
                                 if (inode) {
                                   items[i].size = inode->attr().size();
                                   items[i].born = inode->attr().born();
                                 }
                                 co_return Result<void>();
                               }));
  std::erase_if(items, [](const Item& item) { return item.is_directory && !item.size; });
  co_return items;
}

/// Returns the removals of one name from all directories that have or had the path `above`, the latest first.
awaitable<Result<std::vector<Item>>> removals_of(Client& client, std::vector<Item> dirs, std::string above,
                                                 std::string name) {
  std::vector<Item> all;
  for (auto& dir : dirs) {
    if (dir.removed) dir.through.push_back(*dir.removed);
    CO_TRY(auto items, co_await removed_from(client, dir.ino, above, name));
    // Where a directory of today has the path, nothing above it has to come back.
    for (auto& item : items)
      all.emplace_back(std::move(item)).through = dirs.front().removed ? dir.through : std::vector<Removed>();
  }
  std::ranges::sort(all, std::greater(), [](const Item& item) { return item.removed->what.at(); });
  co_return all;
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
  return {Errc::not_found, printable(path) + ": it does not exist, and is not in the trash: see chordfs trash"};
}
}  // namespace

awaitable<Result<Way>> find_way(FileSystem& files, std::string path) {
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const std::string last(base_name(path));
  if (last.empty() || last == "." || last == "..") {
    CO_TRY(const auto dir, co_await resolve_directory(files, path));
    co_return Way{.from = dir.ino(), .ends = {{.name = last, .path = path, .ino = dir.ino(), .is_directory = true}}};
  }

  // These directories have or had the path `above`. That of today comes first, if there is one.
  std::vector<Item> dirs{{.ino = kRootIno}};
  std::string above = "/";
  Way way{.from = kRootIno};
  auto names = split_path(path);
  for (; names.size() > 1; names.pop_front()) {
    std::vector<Item> former;
    if (is_name(names.front())) {
      CO_TRY(former, co_await removals_of(files.client(), dirs, above, names.front()));
    }
    std::erase_if(former, [](const Item& item) { return !item.is_directory; });
    former.resize(std::min(former.size(), kFormerDirectoriesMax));
    above = joined(above, names.front());
    const auto today = co_await resolve_directory(files, above);
    const bool is_missing = today.code() == Errc::not_found || (today.code() == Errc::not_directory && !former.empty());
    if (!today && !is_missing) co_return today.error();
    if (today) former.insert(former.begin(), {.ino = way.from = today->ino()});
    if (former.empty()) co_return not_in_trash(path);
    dirs = std::move(former);
  }

  CO_TRY(way.ends, co_await removals_of(files.client(), dirs, above, last));
  std::optional<wire::Attr> today;
  if (!dirs.front().removed) {
    CO_TRY(today, co_await look_at(files, {way.from, last}));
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
    show_status(fmt::format("{} entries so far", items.size()));
  }
  show_status("");
  co_return Result<void>();
}

}  // namespace chordfs::cli
