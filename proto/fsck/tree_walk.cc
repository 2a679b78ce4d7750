#include "proto/fsck/tree_walk.h"

#include <algorithm>
#include <set>
#include <vector>

#include "proto/client/directory_reader.h"
#include "proto/wire/block_id.h"
#include "proto/wire/limits.h"
#include "proto/wire/map_pages.h"
#include "proto/wire/posix/names.h"

namespace chordfs::fsck {

namespace {
/// A split may move the entries while they are searched for.
constexpr int kDirPageAttempts = 3;

awaitable<Result<wire::QueryAnswer>> read_page(ArcQueries& arcs, DirectoryReader& reader, std::uint64_t dir,
                                               std::uint64_t hash) {
  const auto failed = arcs.failed().find(arcs.client().arc_of_ino(dir));
  if (failed != arcs.failed().end()) co_return failed->second;
  for (int attempt = 1;; ++attempt) {
    auto page = co_await reader.read_page(dir, hash, kDirEntriesPerPageMax);
    const bool is_final =
        page || removed_meanwhile(page.code()) || ends_check(page.code()) || page.code() == Errc::elsewhere;
    if (is_final || attempt == kDirPageAttempts) co_return page;
  }
}
}  // namespace

awaitable<Result<void>> walk_tree(ArcQueries& arcs,
                                  std::function<awaitable<Result<void>>(const DirectoryPage&)> visit) {
  DirectoryReader reader(arcs.client());
  // A damaged tree may have a loop.
  std::set<std::uint64_t> seen{kRootIno};
  for (std::vector<std::pair<std::uint64_t, std::string>> pending{{kRootIno, ""}}; !pending.empty();) {
    const auto [dir, path] = std::move(pending.back());
    pending.pop_back();
    for (std::uint64_t hash = 0; hash <= kNameHashMax;) {
      const auto page = co_await read_page(arcs, reader, dir, hash);
      if (ends_check(page.code())) co_return page.error();
      if (!page && !removed_meanwhile(page.code())) arcs.give_up(arcs.client().arc_of_ino(dir), page.error());
      if (!page) break;
      for (const auto& entry : page->entries())
        if (entry.type() == wire::FILE_DIRECTORY && seen.insert(entry.ino()).second)
          pending.emplace_back(entry.ino(), path + "/" + entry.name());
      CO_TRY_VOID(co_await visit({path, page->entries()}));
      const auto last = page->entries().empty() ? 0 : page->entries().rbegin()->cookie();
      const auto next = hash_after(std::max<std::uint64_t>(last, page->go_on_after()));
      if (page->end() || next <= hash) break;
      hash = next;
    }
  }
  co_return Result<void>();
}

awaitable<Result<void>> for_each_map_page(ArcQueries& arcs, MapRange range,
                                          std::function<awaitable<Result<void>>(const Extents&)> visit) {
  for (MapPages pages(range.ino, {range.from, range.to}); pages.has_next();) {
    auto query = pages.next();
    query.set_at(range.cut);
    CO_TRY(const auto page, co_await arcs.ask(arcs.client().arc_of_ino(range.ino), std::move(query)));
    pages.advance(page);
    CO_TRY_VOID(co_await visit(page.extents()));
  }
  co_return Result<void>();
}

awaitable<Result<bool>> is_in_map(ArcQueries& arcs, std::string block, std::optional<BlockUse> use, std::uint64_t cut) {
  bool is_named = false;
  const auto from = use ? use->offset : 0, to = use ? use->offset + use->block_length : kFileBytesMax;
  const auto read = co_await for_each_map_page(
      arcs, {ino_of_block(block), from, to, cut}, [&](const Extents& extents) -> awaitable<Result<void>> {
        is_named = is_named || std::ranges::count(extents, block, &wire::Extent::block) > 0;
        co_return Result<void>();
      });
  if (!read && !removed_meanwhile(read.code())) co_return read.error();
  co_return is_named;
}

}  // namespace chordfs::fsck
