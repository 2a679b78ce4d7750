#include "proto/fsck/paths.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <set>

#include "proto/base/at_once.h"
#include "proto/client/directory_reader.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/tree_walk.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs::fsck {

namespace {
constexpr std::size_t kPlacesFoundAtOnce = 16;
using Area = Place::Area;

class PlaceFinder {
 public:
  explicit PlaceFinder(ArcQueries& arcs) : arcs_(arcs), client_(arcs.client()) {}

  awaitable<Result<void>> read_snapshots() {
    auto listed = co_await list_snapshots(client_);
    if (ends_check(listed.code())) co_return listed.error();
    if (listed) snapshots_ = *std::move(listed);
    co_return Result<void>();
  }

  awaitable<Result<Place>> place_of(const Finding& finding) {
    const auto ino = ino_of(finding);
    bool is_old = finding.use && finding.use->is_old;
    if (finding.kind == Finding::Kind::block_bad && !snapshots_.empty()) {
      CO_TRY(const bool is_live, co_await is_in_map(arcs_, finding.block, finding.use, 0));
      is_old = !is_live;
    }
    if (!is_old) {
      if (const auto known = places_.find(ino); known != places_.end()) co_return known->second;
      CO_TRY(auto place, co_await climb(ino));
      if (place.area != Area::removed) co_return places_[ino] = std::move(place);
    }
    CO_TRY(auto place, co_await search_snapshots(finding));
    if (!is_old) places_[ino] = place;
    co_return place;
  }

  /// These inodes have names, and they or a directory above them have no back-reference.
  const std::set<std::uint64_t>& unnamed() const { return unnamed_; }

 private:
  /// Returns nothing if the inode does not exist.
  awaitable<Result<std::optional<wire::Inode>>> inode_at(std::uint64_t ino, std::uint64_t cut) {
    wire::Query query;
    query.set_at(cut);
    query.mutable_get_inode()->set_ino(ino);
    query.mutable_get_inode()->set_parent_only(true);
    auto answer = co_await arcs_.ask(client_.arc_of_ino(ino), std::move(query));
    if (removed_meanwhile(answer.code())) co_return std::optional<wire::Inode>();
    if (!answer) co_return answer.error();
    co_return std::optional(std::move(*answer->mutable_inode()));
  }

  /// Returns the empty string if the parent has no such entry.
  awaitable<Result<std::string>> name_at(wire::Attr attr, std::uint64_t cut) {
    DirectoryReader reader(client_, cut);
    const auto page = co_await reader.read_page(attr.parent(), attr.name_hash(), 1);
    if (removed_meanwhile(page.code())) co_return std::string();
    if (!page) co_return page.error();
    const auto entry = std::ranges::find(page->entries(), attr.ino(), &wire::DirEntry::ino);
    co_return entry == page->entries().end() ? std::string() : entry->name();
  }

  awaitable<Result<std::string>> name_in_trash(wire::Attr attr) {
    if (!removed_.contains(attr.parent())) {
      CO_TRY(const auto removed, co_await list_removed(client_, attr.parent()));
      auto& names = removed_[attr.parent()];
      for (const auto& one : removed) names[one.what.ino()] = one.what.name();
    }
    co_return removed_[attr.parent()][attr.ino()];
  }

  /// Finds the place in the tree or in the trash.
  awaitable<Result<Place>> climb(std::uint64_t start) {
    Place place{Area::live};
    std::set<std::uint64_t> seen;
    for (auto ino = start; ino != kRootIno;) {
      CO_TRY(const auto inode, co_await inode_at(ino, 0));
      const bool is_linked = inode && inode->attr().nlink() > 0, is_kept = inode && inode->kept_since() != 0;
      if (!is_linked && !is_kept && ino == start) co_return Place{Area::removed};
      if (is_kept) place.area = Area::trash;
      if (is_linked && !inode->attr().has_name_hash() && place.area == Area::live) unnamed_.insert(start);
      Result<std::string> name = std::string();
      if (is_kept) name = co_await name_in_trash(inode->attr());
      if (is_linked && inode->attr().has_name_hash()) name = co_await name_at(inode->attr(), 0);
      if (!name && !removed_meanwhile(name.code())) co_return name.error();
      if (!name || name->empty() || !seen.insert(ino).second)
        co_return Place{place.area == Area::trash ? Area::trash : Area::unknown};
      place.path.insert(0, "/" + *name);
      ino = inode->attr().parent();
    }
    co_return place;
  }

  /// Finds the newest snapshot that has the file, and if the finding says where, the block in it.
  awaitable<Result<Place>> search_snapshots(const Finding& finding) {
    std::uint64_t cut = 0;
    std::map<std::uint64_t, std::string> paths;
    for (const auto& snapshot : snapshots_ | std::views::reverse) {
      // Thousands of snapshots may share a cut.
      if (std::exchange(cut, snapshot.cut()) != snapshot.cut()) {
        CO_TRY(paths, co_await paths_at(finding, cut));
      }
      const auto below = paths.find(snapshot.dir());
      if (below == paths.end()) continue;
      CO_TRY(const auto top, co_await climb(snapshot.dir()));
      if (top.area != Area::live) co_return Place{Area::snapshot};
      co_return Place{Area::snapshot,
                      fmt::format("{}/{}/{}{}", top.path, kSnapshotsName, snapshot.name(), below->second)};
    }
    co_return Place{Area::removed};
  }

  /// Returns the file's path from each directory above it, or nothing if it did not have the finding's block then.
  awaitable<Result<std::map<std::uint64_t, std::string>>> paths_at(const Finding& finding, std::uint64_t cut) {
    std::map<std::uint64_t, std::string> paths;
    if (finding.use || finding.kind == Finding::Kind::block_bad) {
      CO_TRY(const bool has_block, co_await is_in_map(arcs_, finding.block, finding.use, cut));
      if (!has_block) co_return paths;
    }
    std::string path;
    for (auto ino = ino_of(finding); paths.emplace(ino, path).second && ino != kRootIno;) {
      CO_TRY(const auto inode, co_await inode_at(ino, cut));
      if (!inode || !inode->attr().has_name_hash()) break;
      CO_TRY(const auto name, co_await name_at(inode->attr(), cut));
      if (name.empty()) break;
      path.insert(0, "/" + name);
      ino = inode->attr().parent();
    }
    co_return paths;
  }

  ArcQueries& arcs_;
  Client& client_;
  std::vector<wire::Snapshot> snapshots_;
  std::map<std::uint64_t, Place> places_;
  std::map<std::uint64_t, std::map<std::uint64_t, std::string>> removed_;  ///< By directory, then by inode.
  std::set<std::uint64_t> unnamed_;
};

awaitable<Result<std::map<std::uint64_t, std::string>>> search_tree(ArcQueries& arcs, std::set<std::uint64_t> wanted) {
  std::map<std::uint64_t, std::string> paths;
  const auto visit = [&](const DirectoryPage& page) -> awaitable<Result<void>> {
    for (const auto& entry : page.entries)
      if (wanted.erase(entry.ino()) > 0) paths[entry.ino()] = page.path + "/" + entry.name();
    if (wanted.empty()) co_return Error{Errc::exists, "all are found"};
    co_return Result<void>();
  };
  if (!wanted.empty())
    if (const auto walked = co_await walk_tree(arcs, visit); ends_check(walked.code())) co_return walked.error();
  co_return paths;
}
}  // namespace

awaitable<Result<void>> add_places(ArcQueries& arcs, const Options& options, std::vector<Finding>& findings) {
  if (std::ranges::none_of(findings, ino_of)) co_return Result<void>();
  PlaceFinder finder(arcs);
  CO_TRY_VOID(co_await finder.read_snapshots());
  const auto find = [&](std::size_t i) -> awaitable<Result<void>> {
    options.progress(Phase::paths, i, findings.size());
    if (ino_of(findings[i]) == 0) co_return Result<void>();
    auto place = co_await finder.place_of(findings[i]);
    if (ends_check(place.code())) co_return place.error();
    if (place) findings[i].place = *std::move(place);
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(arcs.client().runtime(), findings.size(), kPlacesFoundAtOnce, find));
  CO_TRY(const auto searched, co_await search_tree(arcs, finder.unnamed()));
  for (auto& finding : findings) {
    auto& place = finding.place;
    if (const auto path = searched.find(ino_of(finding)); path != searched.end() && place.area == Area::unknown)
      place = {Area::live, path->second};
    const bool is_root = ino_of(finding) == kRootIno;
    if (!finding.entry.empty() && (is_root || !place.path.empty())) place.path += "/" + finding.entry;
    if (is_root && place.path.empty()) place.path = "/";
  }
  co_return Result<void>();
}

}  // namespace chordfs::fsck
