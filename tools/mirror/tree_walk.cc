#include "tools/mirror/tree_walk.h"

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
}  // namespace

awaitable<Result<wire::QueryAnswer>> ask_existing(TreeView& view, std::uint64_t ino, wire::Query query) {
  CO_TRY(auto answer, co_await view.ask_about(ino, std::move(query)));
  if (!answer) co_return Error{Errc::bad_handle, "the snapshot was removed"};
  co_return *std::move(answer);
}

awaitable<Result<Details>> read_details(TreeView& view, const wire::Attr& attr, Transfer& transfer) {
  Details details;
  if (attr.no_xattrs() && attr.type() != wire::FILE_SYMLINK) co_return details;
  wire::Query query;
  query.mutable_get_inode()->set_ino(attr.ino());
  query.mutable_get_inode()->set_with_xattrs(true);
  CO_TRY(const auto answer, co_await ask_existing(view, attr.ino(), std::move(query)));
  CO_TRY_VOID(co_await transfer.charge(answer.ByteSizeLong()));
  details.target = answer.inode().target();
  for (const auto& xattr : answer.inode().xattrs()) details.xattrs[xattr.name()] = xattr.value();
  co_return details;
}

awaitable<Result<bool>> was_modified(Runtime& runtime, TreeView& then, const wire::Attr& older, TreeView& now,
                                     const wire::Attr& newer) {
  if (older.ino() != newer.ino() || !has_same_attributes(older, newer) || older.flags() != newer.flags() ||
      (!is_directory(older) && older.size() != newer.size()))
    co_return true;
  Transfer unlimited(runtime, 0);
  CO_TRY(const auto of_older, co_await read_details(then, older, unlimited));
  CO_TRY(const auto of_newer, co_await read_details(now, newer, unlimited));
  co_return of_older.xattrs != of_newer.xattrs;
}

awaitable<Result<void>> TreeWalk::for_each_name(const Pair& dir, const std::set<std::uint64_t>* only, Visit visit) {
  for (std::uint64_t after = 0; after != UINT64_MAX;) {
    TreeView::Page left, right;
    const auto read = [&](std::size_t side) -> awaitable<Result<void>> {
      auto& view = side == 0 ? right_ : left_;
      auto& page = side == 0 ? right : left;
      const auto ino = (side == 0 ? dir.right : dir.left).ino();
      if (only != nullptr) {
        CO_TRY(page.entries, co_await view.find(ino, *only));
      } else {
        CO_TRY(page, co_await view.list_after(ino, after, kMirrorPageEntries));
      }
      std::uint64_t bytes = 0;
      for (const auto& [name, attr] : page.entries) bytes += name.size() + attr.ByteSizeLong();
      co_return co_await transfer_.charge(bytes);
    };
    CO_TRY_VOID(co_await at_once(runtime_, is_directory(dir.left) ? 2 : 1, 2, read));
    // Both list names in the order of their hashes. What one page has beyond the other is read again.
    after = std::min(left.next.value_or(UINT64_MAX), right.next.value_or(UINT64_MAX));
    for (auto* page : {&left, &right})
      std::erase_if(page->entries, [&](const auto& entry) {
        return cookie_of(name_hash(entry.first)) > after || (dir.path.empty() && entry.first == kSnapshotsName);
      });
    CO_TRY_VOID(co_await visit_page(dir, std::move(left.entries), std::move(right.entries), visit));
  }
  co_return Result<void>();
}

awaitable<Result<void>> TreeWalk::visit_page(const Pair& dir, TreeView::Entries left, TreeView::Entries right,
                                             const Visit& visit) {
  std::vector<Pair> files, directories;
  for (const auto& [name, attr] : left) right.try_emplace(name);
  for (auto& [name, attr] : right) {
    auto& list = is_directory(attr) ? directories : files;
    list.push_back({name, path_below(dir.path, name), std::move(left[name]), std::move(attr)});
  }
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
