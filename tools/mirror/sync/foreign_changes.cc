#include "tools/mirror/sync/foreign_changes.h"

#include <fmt/format.h>

#include <vector>

#include "proto/base/at_once.h"
#include "proto/snapshots/compare.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/posix/names.h"
#include "tools/mirror/sync/tree_walk.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kDirectoriesComparedAtOnce = 128;

/// Does the work of list_changed_names() without the index, for the directories that both views have at one path.
awaitable<Result<ChangedNames>> walk_for_changes(TreeView& older, TreeView& newer, std::uint64_t top) {
  ChangedNames changed;
  for (std::vector dirs{top}; !dirs.empty();) {
    const auto dir = dirs.back();
    dirs.pop_back();
    CO_TRY(auto then, co_await older.list(dir));
    CO_TRY(auto now, co_await newer.list(dir));
    for (const auto& [name, attr] : then) now.try_emplace(name);
    for (const auto& [name, attr] : now) {
      const auto& before = then[name];
      if (before.SerializeAsString() != attr.SerializeAsString()) changed[dir].insert(name_hash(name));
      if (before.ino() == attr.ino() && attr.type() == wire::FILE_DIRECTORY) dirs.push_back(attr.ino());
    }
  }
  co_return changed;
}
}  // namespace

awaitable<Result<std::string>> find_foreign_change(Client& client, wire::Snapshot before, wire::Snapshot after,
                                                   const SyncedNames& synced) {
  std::string found;
  if (!synced) co_return found;
  TreeView older(client, before.dir(), before.cut()), newer(client, after.dir(), after.cut());
  auto changed = co_await list_changed_names(
      client, {.dir = after.dir(), .older = before.cut(), .newer = after.cut(), .names_max = kMirrorChangesMax},
      {&older, &newer});
  if (changed.code() == Errc::not_supported) changed = co_await walk_for_changes(older, newer, after.dir());
  CO_TRY_VOID(changed);
  auto next = changed->begin();
  CO_TRY_VOID(co_await at_once(
      client.runtime(), changed->size(), kDirectoriesComparedAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
        auto& [dir, hashes] = *next++;
        CO_TRY(const auto path, co_await newer.path_of(dir));
        if (!path) co_return Result<void>();
        if (const auto own = synced->find(*path); own != synced->end())
          for (const auto hash : own->second) hashes.erase(hash);
        if (hashes.empty()) co_return Result<void>();
        CO_TRY(const auto old_path, co_await older.path_of(dir));
        if (!old_path) co_return Result<void>();
        CO_TRY(auto then, co_await older.find(dir, hashes));
        CO_TRY(auto now, co_await newer.find(dir, hashes));
        for (const auto& [name, attr] : then) now.try_emplace(name);
        for (const auto& [name, attr] : now) {
          const auto below = path_below(*path, name);
          if (after.dir() == kRootIno && (below + "/").starts_with(fmt::format("{}/", kRemovedName))) continue;
          CO_TRY(const bool is_equal, co_await are_equal({older, then[name]}, {newer, attr}));
          if (then[name].ino() != attr.ino() || !is_equal) found = below;
        }
        co_return Result<void>();
      }));
  co_return found;
}

awaitable<Result<bool>> has_changed_since(Client& client, wire::Snapshot snapshot) {
  // A new name outside counts, because a round must learn from its base that it may not change the file in place.
  const DiffOptions options{.dir = snapshot.dir(),
                            .older = snapshot.cut(),
                            .ignores_ctime = true,
                            .names_max = kMirrorChangesMax,
                            .enough = 1};
  CO_TRY(const auto changes, co_await diff_trees(client, options));
  co_return !changes.empty();
}

}  // namespace chordfs::mirror
