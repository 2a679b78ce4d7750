#include "tools/cli/retention/removed.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <iterator>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kDirectoriesAtOnce = 16, kInodesAskedAtOnce = 8;
/// With more removed names than this, the directory is listed to find those in use.
constexpr std::size_t kNamesLookedUpMax = 16;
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
                                 auto& what = items[i].removed->what;
                                 if (!what.has_state()) {
                                   CO_TRY(const auto inode, co_await restorable(client, items[i].ino));
                                   if (inode) *what.mutable_state() = state_in_trash(*inode);
                                 }
                                 if (what.state().is_restorable()) {
                                   items[i].size = what.state().size();
                                   items[i].born = what.state().born();
                                 }
                                 what.clear_state();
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
    if (dir.removed && !dirs.front().removed) {
      dir.through.clear();
      dir.merges.push_back({.path = above, .removed = dir.ino, .today = dirs.front().ino});
    }
    for (auto& item : items) {
      item.through = dir.through;
      item.merges = dir.merges;
      all.push_back(std::move(item));
    }
  }
  std::ranges::sort(all, std::greater(), [](const Item& item) { return item.removed->what.at(); });
  co_return all;
}

/// An entry of today has this name. The items are in the order of their names.
void note_name(std::vector<Item>& items, const std::string& name, wire::FileType type) {
  for (auto& item : std::ranges::equal_range(items, name, {}, &Item::name))
    item.name_in_use = type != wire::FILE_DIRECTORY || !item.is_directory;
}

struct Access {
  Acl::Owner owner;
  Acl acl;
};

awaitable<Result<Access>> read_access(Client& client, Ino dir) {
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  query.mutable_get_inode()->set_with_xattrs(true);
  CO_TRY(const auto answer, co_await client.query(client.arc_of_ino(dir), std::move(query)));
  const auto& attr = answer.inode().attr();
  auto acl = Acl::from_mode(attr.mode());
  for (const auto& xattr : answer.inode().xattrs()) {
    if (xattr.name() != kAccessAcl) continue;
    CO_TRY(acl, Acl::parse(xattr.value()));
  }
  co_return Access{.owner = {.uid = attr.uid(), .gid = attr.gid()}, .acl = std::move(acl)};
}

/// Memberships are unknown, so each named user is tried in no group and in all, and a stranger in each group.
bool admits_more(const Access& then, const Access& now) {
  constexpr std::uint32_t kStranger = UINT32_MAX;
  std::set<std::uint32_t> users{now.owner.uid, kStranger}, groups{then.owner.gid, now.owner.gid};
  for (auto acl : {then.acl, now.acl})
    acl.renumber([&](Acl::Named kind, std::uint32_t id) {
      (kind == Acl::Named::user ? users : groups).insert(id);
      return id;
    });
  const auto gains = [&](std::uint32_t uid, const std::function<bool(std::uint32_t)>& is_in_group) {
    // Root needs no permission, and an owner can give itself any.
    const auto may = [&](const Access& access, std::uint32_t wanted) {
      return uid == 0 || uid == access.owner.uid || access.acl.permits(wanted, access.owner, uid, is_in_group);
    };
    return (may(now, R_OK) && !may(then, R_OK)) || (may(now, X_OK) && !may(then, X_OK));
  };
  const auto user_gains = [&](std::uint32_t uid) {
    return gains(uid, [](std::uint32_t) { return false; }) || gains(uid, [](std::uint32_t) { return true; });
  };
  const auto group_gains = [&](std::uint32_t gid) {
    return gains(kStranger, [gid](std::uint32_t other) { return other == gid; });
  };
  return std::ranges::any_of(users, user_gains) || std::ranges::any_of(groups, group_gains);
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
  if (today) note_name(way.ends, last, today->type());
  if (today && today->type() == wire::FILE_DIRECTORY)
    way.ends.push_back({.name = last, .path = path, .ino = today->ino(), .is_directory = true});
  if (way.ends.empty() && !today) co_return not_in_trash(path);
  co_return way;
}

awaitable<Result<bool>> opens_to_more_users(Client& client, Merge merge) {
  const auto then = co_await read_access(client, merge.removed);
  // It has just expired, and nothing shows any more whom it kept out.
  if (then.code() == Errc::bad_handle) co_return true;
  CO_TRY_VOID(then);
  CO_TRY(const auto now, co_await read_access(client, merge.today));
  co_return admits_more(*then, now);
}

awaitable<Result<bool>> TrashReader::list_directories(std::size_t most, std::set<Ino>& dirs) {
  auto& client = files_.client();
  const auto flush = client.runtime().random() | 1U;
  const auto listed = co_await at_once(
      client.runtime(), client.arcs().count(), kDirectoriesAtOnce, [&](std::size_t arc) -> awaitable<Result<void>> {
        wire::Query query;
        query.set_flush(flush);
        for (query.mutable_list_trash_directories(); dirs.size() <= most;) {
          CO_TRY(const auto page, co_await client.query(static_cast<ArcNumber>(arc), query));
          dirs.insert(page.directories().begin(), page.directories().end());
          if (page.end() || page.directories().empty()) break;
          query.mutable_list_trash_directories()->set_after(*page.directories().rbegin());
        }
        co_return Result<void>();
      });
  // Older versions do not know the question, and a walk may not need an arc that is unavailable.
  if (listed.code() == Errc::cancelled) co_return listed.error();
  co_return dirs.size() <= most&& listed;
}

awaitable<Result<void>> TrashReader::prepare(const std::vector<Item>& tops) {
  const auto top = std::ranges::find_if(tops, [](const Item& item) { return !item.removed; });
  if (top == tops.end() || depth_ == Depth::one_level) co_return Result<void>();
  auto& client = files_.client();
  const auto sum = co_await read_sum(client, top->ino);
  const auto inodes = sum ? static_cast<std::size_t>(std::max<std::int64_t>(sum->sum().files(), 0)) : 0;
  if (inodes <= client.arcs().count()) co_return Result<void>();
  std::set<Ino> dirs;
  CO_TRY(const bool is_complete, co_await list_directories(inodes, dirs));
  if (!is_complete) co_return Result<void>();

  TreeView view(client, top->ino, 0);
  auto next = dirs.begin();
  const auto found =
      co_await at_once(client.runtime(), dirs.size(), kDirectoriesAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
        CO_TRY_VOID(co_await view.path_of(*next++));
        co_return Result<void>();
      });
  if (found.code() == Errc::cancelled) co_return found;
  // The directory that failed may lie outside this tree.
  if (!found || view.lacks_names()) co_return Result<void>();
  subdirectories_.emplace();
  for (const auto& one : view.directories()) subdirectories_->emplace(one.parent(), std::pair(one.name(), one.dir()));
  co_return Result<void>();
}

awaitable<Result<std::vector<Item>>> TrashReader::items_in(Item dir) {
  CO_TRY(auto items, co_await removed_from(files_.client(), dir.ino, dir.path, {}));
  if (dir.removed || depth_ == Depth::one_level) co_return items;
  std::vector<Item> today;
  const auto add_directory = [&](const std::string& name, Ino ino) {
    today.push_back({.name = name, .path = joined(dir.path, name), .ino = ino, .is_directory = true});
  };
  if (subdirectories_)
    for (auto [one, end] = subdirectories_->equal_range(dir.ino); one != end; ++one)
      add_directory(one->second.first, one->second.second);

  if (!subdirectories_ || (names_ == Names::checked && items.size() > kNamesLookedUpMax)) {
    const auto listed = co_await for_each_entry(files_, dir.ino, [&](DirectoryEntry entry) -> awaitable<Result<void>> {
      note_name(items, entry.name, entry.type);
      if (!subdirectories_ && entry.type == wire::FILE_DIRECTORY) add_directory(entry.name, entry.ino);
      co_return Result<void>();
    });
    if (!listed && listed.code() != Errc::bad_handle) co_return about(dir.path, listed.error());
  } else if (names_ == Names::checked) {
    for (const auto& item : items) {
      const auto there = co_await look_at(files_, {dir.ino, item.name});
      if (!there && there.code() != Errc::bad_handle) co_return about(item.path, there.error());
      if (there && *there) note_name(items, item.name, (*there)->type());
    }
  }
  std::ranges::move(today, std::back_inserter(items));
  co_return items;
}

}  // namespace chordfs::cli
