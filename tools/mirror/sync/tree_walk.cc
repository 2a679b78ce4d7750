#include "tools/mirror/sync/tree_walk.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/base/text/printable.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs::mirror {

namespace {
TUNABLE(std::uint32_t, kMirrorPageEntries, 512, 1);

/// Broken names can make a loop (../broken_names.h).
bool lies_above(const wire::Attr& attr, const TreeWalk::Pair& dir) {
  for (const auto* one = &dir; one != nullptr; one = one->above)
    if (one->right.ino() == attr.ino()) return true;
  return false;
}
}  // namespace

bool TreeWalk::leaves_out(std::string_view path) const {
  const auto first = path.substr(0, path.find('/'));
  return first == kSnapshotsName || (has_root_ && first == kRemovedName);
}

awaitable<Result<void>> TreeWalk::for_each_name(const Pair& dir, const Selection* only, Visit visit) {
  const TreeView::Entries none;
  for (std::uint64_t after = 0; after != UINT64_MAX;) {
    TreeView::Page left, right;
    const auto read = [&](std::size_t side) -> awaitable<Result<void>> {
      auto& view = side == 0 ? right_ : left_;
      auto& page = side == 0 ? right : left;
      const auto ino = (side == 0 ? dir.right : dir.left).ino();
      if (only != nullptr) {
        CO_TRY(page.entries, co_await view.find(ino, only->hashes));
      } else {
        CO_TRY(page, co_await view.list_after(ino, after, kMirrorPageEntries));
      }
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await at_once(runtime_, is_directory(dir.left) ? 2 : 1, 2, read));
    // A snapshot does not preserve an inode that believes to lie outside, so the copy may have had it.
    for (const auto& [name, ino] : left.lost) left.entries[name].set_ino(ino);
    // Both list names in the order of their hashes. What one page has beyond the other is read again.
    after = std::min(left.next.value_or(UINT64_MAX), right.next.value_or(UINT64_MAX));
    for (auto* page : {&left, &right})
      std::erase_if(page->entries, [&](const auto& entry) {
        const auto& name = entry.first;
        return cookie_of(name_hash(name)) > after || (dir.path.empty() && leaves_out(name));
      });
    const auto& passed = only != nullptr ? only->passed : none;
    CO_TRY_VOID(co_await visit_page(dir, std::move(left.entries), std::move(right.entries), passed, visit));
  }
  co_return Result<void>();
}

awaitable<Result<void>> TreeWalk::visit_page(const Pair& dir, TreeView::Entries left, TreeView::Entries right,
                                             const TreeView::Entries& passed, const Visit& visit) {
  std::vector<Pair> files, directories;
  for (const auto& [name, attr] : left) right.try_emplace(name);
  for (auto& [name, attr] : right) {
    if (is_directory(attr) && lies_above(attr, dir)) attr.Clear();
    if (attr.ino() == 0 && left[name].ino() == 0) continue;
    auto& list = is_directory(attr) ? directories : files;
    list.push_back({name, path_below(dir.path, name), std::move(left[name]), std::move(attr), false, &dir});
  }
  for (const auto& [name, attr] : passed)
    if (auto path = path_below(dir.path, name); !leaves_out(path))
      directories.push_back({name, std::move(path), attr, attr, true, &dir});
  left.clear();
  right.clear();
  const auto visit_one = [&](const Pair& pair) -> awaitable<Result<void>> {
    CO_TRY_VOID(transfer_.check());
    if (const auto done = co_await visit(pair); !done)
      transfer_.abort({done.code(), printable(pair.path) + ": " + done.error().text()});
    co_return transfer_.check();
  };
  CO_TRY_VOID(co_await at_once(runtime_, files.size(), kFilesAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
    const auto place = co_await files_.acquire();
    co_return co_await visit_one(files[i]);
  }));
  files = {};
  if (directories.empty()) co_return Result<void>();
  auto left_over = directories.size(), borrowed = std::min(spare_tasks_, left_over - 1);
  spare_tasks_ -= borrowed;
  co_return co_await at_once(runtime_, directories.size(), borrowed + 1, [&](std::size_t i) -> awaitable<Result<void>> {
    auto done = co_await visit_one(directories[i]);
    if (--left_over <= borrowed && borrowed > 0) {
      --borrowed;
      ++spare_tasks_;
    }
    co_return done;
  });
}

}  // namespace chordfs::mirror
