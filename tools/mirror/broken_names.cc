#include "tools/mirror/broken_names.h"

#include <optional>
#include <utility>

#include "fuse/fs/core/transactions.h"
#include "proto/base/at_once.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/link_repair.h"
#include "proto/snapshots/tree_view.h"

namespace chordfs::mirror {

namespace {
constexpr std::size_t kDirectoriesReadAtOnce = 16;
}  // namespace

awaitable<Result<std::vector<BrokenName>>> find_broken_names(Client& client, std::uint64_t top) {
  TreeView view(client, top, 0);
  std::vector<BrokenName> broken;
  std::vector<std::uint64_t> below{top};
  const auto examine = [&](std::uint64_t dir) -> awaitable<Result<void>> {
    for (std::optional<std::uint64_t> after = 0; after;) {
      CO_TRY(const auto page, co_await view.list_after(dir, *after, 0));
      after = page.next;
      for (const auto& [name, ino] : page.lost) broken.push_back({dir, ino, name});
      for (const auto& [name, attr] : page.entries) {
        CO_TRY(const bool is_known, co_await view.knows_name(attr, dir, name));
        if (!is_known) broken.push_back({dir, attr.ino(), name});
        if (is_known && is_directory(attr)) below.push_back(attr.ino());
      }
    }
    co_return Result<void>();
  };
  while (!below.empty()) {
    const auto level = std::exchange(below, {});
    CO_TRY_VOID(co_await at_once(client.runtime(), level.size(), kDirectoriesReadAtOnce,
                                 [&](std::size_t i) { return examine(level[i]); }));
  }
  co_return broken;
}

awaitable<Result<void>> remove_broken_names(Client& client, const std::vector<BrokenName>& names) {
  for (const auto& name : names) {
    // The full copy that follows gives the directory its flags back.
    wire::Step unlock;
    unlock.mutable_set_attr()->set_ino(name.dir);
    unlock.mutable_set_attr()->set_flags(0);
    CO_TRY_VOID(accepted(co_await client.transact(fs::transaction_of(client, name.dir, std::move(unlock)))));
    CO_TRY_VOID(co_await fsck::remove_entry(client, name.dir, name.name, name.ino));
  }
  co_return Result<void>();
}

}  // namespace chordfs::mirror
