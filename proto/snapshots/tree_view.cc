#include "proto/snapshots/tree_view.h"

#include <algorithm>
#include <ranges>

#include "proto/base/at_once.h"
#include "proto/wire/epochs.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"

namespace chordfs {

namespace {
constexpr std::size_t kInodesReadAtOnce = 8;
/// A question costs about as much as so many entries of a listing.
constexpr std::uint64_t kEntriesPerQuestion = 50;
}  // namespace

std::string path_below(const std::string& dir, const std::string& name) {
  return dir.empty() ? name : dir + "/" + name;
}

awaitable<Result<wire::Attr>> TreeView::top() {
  wire::Query query;
  query.set_at(cut_);
  query.set_at_dir(top_);
  query.mutable_get_inode()->set_ino(top_);
  CO_TRY(const auto answer, co_await client_.query(client_.arc_of_ino(top_), std::move(query)));
  co_return answer.inode().attr();
}

awaitable<Result<std::optional<wire::QueryAnswer>>> TreeView::inode(std::uint64_t ino, bool with_names) {
  wire::Query query;
  query.mutable_get_inode()->set_ino(ino);
  query.mutable_get_inode()->set_with_names(with_names);
  return ask_about(ino, std::move(query));
}

awaitable<Result<std::optional<wire::QueryAnswer>>> TreeView::ask_about(std::uint64_t ino, wire::Query query) {
  query.set_at(cut_);
  query.set_at_dir(top_);
  auto answer = co_await client_.query(client_.arc_of_ino(ino), std::move(query));
  if (removed_meanwhile(answer.code())) co_return std::optional<wire::QueryAnswer>();
  if (!answer) co_return answer.error();
  if (meter_) CO_TRY_VOID(co_await meter_(answer->ByteSizeLong()));
  co_return std::optional(*std::move(answer));
}

awaitable<Result<wire::QueryAnswer>> TreeView::ask_existing(std::uint64_t ino, wire::Query query) {
  CO_TRY(auto answer, co_await ask_about(ino, std::move(query)));
  if (!answer) co_return Error{Errc::bad_handle, "the snapshot was removed"};
  co_return *std::move(answer);
}

awaitable<Result<wire::QueryAnswer>> TreeView::page(std::uint64_t dir, std::uint64_t after, std::uint32_t entries_max) {
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_after(after);
  read.set_entries_max(entries_max);
  read.set_plus(true);
  auto answer = co_await directories_.query(std::move(query));
  if (answer && meter_) CO_TRY_VOID(co_await meter_(answer->ByteSizeLong()));
  // Programs may remove a live directory while it is read.
  if (cut_ != 0 || !removed_meanwhile(answer.code())) co_return answer;
  wire::QueryAnswer empty;
  empty.set_end(true);
  co_return empty;
}

awaitable<Result<void>> TreeView::add(wire::QueryAnswer page, const std::set<std::uint64_t>* only, Page& found) {
  const auto take = [&](const wire::DirEntry& entry, wire::Attr attr) -> Result<void> {
    if (attr.nlink() > 0)
      found.entries[entry.name()] = std::move(attr);
    else if (cut_ == 0 || epoch_of_cut(cut_) > 0)
      found.lost[entry.name()] = entry.ino();
    else
      return {Errc::bad_handle, "the snapshot was removed, or lacks an inode"};
    return {};
  };
  std::vector<const wire::DirEntry*> elsewhere;
  for (auto& entry : *page.mutable_entries()) {
    if (only != nullptr && !only->contains(entry.cookie() - kCookieFirst)) continue;
    if (!entry.has_attr()) elsewhere.push_back(&entry);
    if (entry.has_attr()) CO_TRY_VOID(take(entry, std::move(*entry.mutable_attr())));
  }
  co_return co_await at_once(client_.runtime(), elsewhere.size(), kInodesReadAtOnce,
                             [&](std::size_t i) -> awaitable<Result<void>> {
                               CO_TRY(const auto answer, co_await inode(elsewhere[i]->ino()));
                               co_return take(*elsewhere[i], answer ? answer->inode().attr() : wire::Attr());
                             });
}

awaitable<Result<TreeView::Page>> TreeView::list_after(std::uint64_t dir, std::uint64_t cookie,
                                                       std::uint32_t entries_max, const std::set<std::uint64_t>* only) {
  CO_TRY(auto listed, co_await page(dir, cookie, entries_max));
  const auto next =
      std::max<std::uint64_t>(listed.go_on_after(), listed.entries().empty() ? 0 : listed.entries().rbegin()->cookie());
  Page found;
  if (!listed.end() && next > cookie) found.next = next;
  CO_TRY_VOID(co_await add(std::move(listed), only, found));
  co_return found;
}

awaitable<Result<TreeView::Entries>> TreeView::list(std::uint64_t dir, const std::set<std::uint64_t>* only) {
  Entries entries;
  for (std::optional<std::uint64_t> after = 0; after;) {
    CO_TRY(auto listed, co_await list_after(dir, *after, 0, only));
    entries.merge(listed.entries);
    after = listed.next;
  }
  co_return entries;
}

awaitable<Result<TreeView::Entries>> TreeView::list(std::uint64_t dir) {
  return list(dir, nullptr);
}

awaitable<Result<TreeView::Entries>> TreeView::find(std::uint64_t dir, const std::set<std::uint64_t>& hashes) {
  if (hashes.size() > 2) {
    CO_TRY(const auto directory, co_await inode(dir));
    // A directory that was split has at least so many entries, and perhaps far more.
    constexpr std::uint64_t kEntriesOfSplit = 100'000;
    const auto count = !directory                         ? 0
                       : directory->inode().partitioned() ? kEntriesOfSplit
                                                          : directory->inode().entries();
    if (hashes.size() * kEntriesPerQuestion > count) co_return co_await list(dir, &hashes);
  }
  Page found;
  auto next = hashes.begin();
  CO_TRY_VOID(co_await at_once(client_.runtime(), hashes.size(), kInodesReadAtOnce,
                               [&](std::size_t) -> awaitable<Result<void>> {
                                 const std::set one{*next++};
                                 CO_TRY(auto listed, co_await page(dir, cookie_of(*one.begin()) - 1, 1));
                                 co_return co_await add(std::move(listed), &one, found);
                               }));
  co_return std::move(found.entries);
}

awaitable<Result<std::string>> TreeView::name_in(wire::NamePlace place, std::uint64_t ino) {
  CO_TRY(const auto listed, co_await page(place.dir(), cookie_of(place.hash()) - 1, 1));
  for (const auto& entry : listed.entries())
    if (entry.ino() == ino && entry.cookie() == cookie_of(place.hash())) co_return entry.name();
  co_return std::string();
}

void TreeView::add_directory(wire::DirectoryName directory) {
  const auto parent = known_.find(directory.parent());
  if (directory.dir() == top_ || (directory.parent() != top_ && (parent == known_.end() || !parent->second))) return;
  if (known_.try_emplace(directory.dir(), inside_.size()).second) inside_.push_back(std::move(directory));
}

std::string TreeView::known_path(std::uint64_t dir) const {
  std::vector<std::string_view> names;
  while (dir != top_) {
    const auto& directory = inside_[known_.at(dir).value_or(0)];
    names.emplace_back(directory.name());
    dir = directory.parent();
  }
  std::string path;
  for (const auto name : std::views::reverse(names)) path.append(path.empty() ? "" : "/").append(name);
  return path;
}

TreeView::Directories TreeView::directories(std::size_t most) const {
  return {inside_.begin(), inside_.begin() + static_cast<std::ptrdiff_t>(std::min(most, inside_.size()))};
}

void TreeView::learn(const Directories& directories) {
  for (const auto& directory : directories) add_directory(directory);
}

void TreeView::trim_paths(std::size_t most) {
  if (known_.size() <= most) return;
  known_.clear();
  inside_.clear();
}

awaitable<Result<std::optional<std::string>>> TreeView::path_of(std::uint64_t dir) {
  std::vector<wire::Attr> way;
  for (std::set<std::uint64_t> seen; dir != top_ && !known_.contains(dir);) {
    std::optional<wire::QueryAnswer> found;
    if (dir != kRootIno && seen.insert(dir).second) {
      if (const auto read = unplaced_.find(dir); read != unplaced_.end()) {
        *found.emplace().mutable_inode()->mutable_attr() = read->second;
      } else {
        CO_TRY(found, co_await inode(dir));
      }
    }
    const bool is_linked = found && found->inode().attr().nlink() > 0;
    if (!is_linked || !found->inode().attr().has_name_hash()) {
      lacks_names_ = lacks_names_ || is_linked;
      known_.try_emplace(dir);
      break;
    }
    way.push_back(found->inode().attr());
    if (cut_ != 0) unplaced_.try_emplace(dir, way.back());
    dir = way.back().parent();
  }
  auto path = dir == top_ || known_.at(dir) ? std::optional(known_path(dir)) : std::nullopt;
  for (; !way.empty(); way.pop_back()) {
    wire::DirectoryName directory;
    directory.set_dir(way.back().ino());
    directory.set_parent(way.back().parent());
    if (path) {
      wire::NamePlace place;
      place.set_dir(directory.parent());
      place.set_hash(way.back().name_hash());
      CO_TRY(*directory.mutable_name(), co_await name_in(std::move(place), directory.dir()));
    }
    unplaced_.erase(directory.dir());
    if (path && !directory.name().empty()) {
      path->append(path->empty() ? "" : "/").append(directory.name());
      add_directory(std::move(directory));
    } else {
      path.reset();
      known_.try_emplace(directory.dir());
    }
  }
  co_return path;
}

awaitable<Result<bool>> TreeView::knows_name(const wire::Attr& attr, std::uint64_t dir, const std::string& name) {
  const auto hash = name_hash(name);
  // An inode from before level 6 knows no name yet, which the index notices by itself.
  if (!attr.has_name_hash() || (attr.parent() == dir && attr.name_hash() == hash)) co_return true;
  if (is_directory(attr) || attr.nlink() == 1) co_return false;
  CO_TRY(const auto found, co_await inode(attr.ino(), true));
  co_return found&& std::ranges::any_of(
      found->names(), [&](const wire::NamePlace& place) { return place.dir() == dir && place.hash() == hash; });
}

awaitable<Result<std::vector<TreeView::Name>>> TreeView::names_of(std::uint64_t ino, std::size_t most) {
  std::vector<Name> names;
  CO_TRY(auto found, co_await inode(ino, true));
  if (!found) co_return names;
  // Versions before 0.4 tell only the first name.
  if (const auto& attr = found->inode().attr(); found->names().empty() && attr.has_name_hash()) {
    auto& first = *found->add_names();
    first.set_dir(attr.parent());
    first.set_hash(attr.name_hash());
  }
  for (const auto& place : found->names()) {
    CO_TRY(const auto dir, co_await path_of(place.dir()));
    if (!dir) continue;
    CO_TRY(const auto name, co_await name_in(place, ino));
    if (!name.empty()) names.push_back({place.dir(), name, path_below(*dir, name)});
    if (names.size() == most) break;
  }
  co_return names;
}

}  // namespace chordfs
