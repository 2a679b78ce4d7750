#include "proto/snapshots/tree_diff.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/compare.h"
#include "proto/wire/epochs.h"
#include "proto/wire/posix/names.h"

namespace chordfs {
namespace {

constexpr std::size_t kComparedAtOnce = 16, kArcsAskedAtOnce = 64;

using Kind = Difference::Kind;

class TreeDiff {
 public:
  TreeDiff(Client& client, DiffOptions options)
      : client_(client),
        options_(options),
        older_(client, options.dir, options.older),
        newer_(client, options.dir, options.newer) {}

  /// not_supported: only a walk can tell.
  awaitable<Result<std::vector<Difference>>> run() {
    CO_TRY(const auto older, co_await older_.top());
    CO_TRY(const auto newer, co_await newer_.top());
    note({}, older, newer);
    if (!options_.walks) CO_TRY_VOID(co_await compare_changed_names());
    while (!next_level_.empty() || !arrivals_.empty()) {
      const auto level = std::exchange(next_level_, {});
      CO_TRY_VOID(co_await for_all(level.size(), [&](std::size_t i) { return walk(level[i]); }));
      CO_TRY_VOID(co_await find_renames());
    }
    CO_TRY_VOID(co_await compare_doubtful());
    add_departures();
    if (options_.links) CO_TRY_VOID(co_await add_links());
    if (!options_.walks && (older_.lacks_names() || newer_.lacks_names()))
      co_return Error{Errc::not_supported, "some directories do not know their names"};
    CO_TRY_VOID(co_await older_.top());
    CO_TRY_VOID(co_await newer_.top());
    std::ranges::sort(found_, {}, [](const Difference& one) {
      // At one path an inode leaves, then another comes, and then that changes.
      return std::tuple(std::string_view(one.path), one.kind != Kind::removed, one.kind == Kind::changed);
    });
    co_return std::move(found_);
  }

 private:
  /// `older` is 0 for a directory that is new.
  struct Directories {
    std::string path;
    std::uint64_t older = 0, newer = 0;
  };
  /// With renames: a name that has come or gone.
  struct Move {
    std::string path;
    wire::Attr attr;
  };
  struct Doubtful {
    std::string path;
    wire::Attr older, newer;
  };
  using OldName = std::pair<std::uint64_t, std::string>;

  awaitable<Result<void>> for_all(std::size_t count, std::function<awaitable<Result<void>>(std::size_t)> work) {
    return at_once(client_.runtime(), count, kComparedAtOnce, std::move(work));
  }

  void descend(const std::string& path, const wire::Attr& older, const wire::Attr& newer) {
    if (is_directory(newer) && (options_.walks || older.ino() != newer.ino()))
      next_level_.push_back({path, is_directory(older) ? older.ino() : 0, newer.ino()});
  }

  /// A file that was only defragmented or delegated has another version, and the same ctime.
  bool has_plainly_changed(const wire::Attr& older, const wire::Attr& newer) const {
    if (older.ino() != newer.ino() || !differing_attributes(older, newer).empty()) return true;
    return older.ctime() != newer.ctime() && (!options_.ignores_ctime || newer.nlink() > older.nlink());
  }

  /// `older` is empty if the name is new.
  void note(const std::string& path, const wire::Attr& older, const wire::Attr& newer) {
    const bool differs = has_plainly_changed(older, newer);
    if (differs || is_untouched(older, newer) || (is_directory(newer) && older.ctime() == newer.ctime()))
      list(path, older, newer, differs);
    else
      doubtful_.push_back({path, older, newer});
    descend(path, older, newer);
  }

  awaitable<Result<void>> compare_doubtful() {
    return for_all(doubtful_.size(), [this](std::size_t i) -> awaitable<Result<void>> {
      const auto& [path, older, newer] = doubtful_[i];
      if (has_enough()) co_return Result<void>();
      CO_TRY(const bool is_equal, co_await are_equal({older_, older}, {newer_, newer}));
      list(path, older, newer, !is_equal);
      co_return Result<void>();
    });
  }

  void list(const std::string& path, const wire::Attr& older, const wire::Attr& newer, bool differs) {
    if (options_.links && !is_directory(newer) && newer.nlink() > 1) {
      if (differs)
        listed_with_links_.emplace(newer.ino(), newer.type());
      else if (options_.walks)
        unchanged_links_.emplace(newer.ino(), path);
    }
    if (differs)
      found_.push_back({older.ino() == 0 ? Kind::added : Kind::changed, path.empty() ? "." : path, newer.type()});
  }

  void compare(const Directories& dirs, TreeView::Entries older, const TreeView::Entries& newer) {
    for (const auto& [name, attr] : older) {
      const auto there = newer.find(name);
      if (options_.renames && (there == newer.end() || there->second.ino() != attr.ino()))
        departures_[{dirs.older, name}] = {path_below(dirs.path, name), attr};
      else if (there == newer.end())
        found_.push_back({Kind::removed, path_below(dirs.path, name), attr.type()});
    }
    for (const auto& [name, attr] : newer) {
      if (options_.renames && older[name].ino() != attr.ino())
        arrivals_.push_back({path_below(dirs.path, name), attr});
      else
        note(path_below(dirs.path, name), older[name], attr);
    }
  }

  bool has_enough() const { return found_.size() >= options_.enough; }

  awaitable<Result<void>> walk(Directories dirs) {
    if (has_enough()) co_return Result<void>();
    TreeView::Entries older;
    if (dirs.older != 0) {
      CO_TRY(older, co_await older_.list(dirs.older));
    }
    CO_TRY(const auto newer, co_await newer_.list(dirs.newer));
    compare(dirs, std::move(older), newer);
    co_return Result<void>();
  }

  awaitable<Result<void>> compare_changed_names() {
    CO_TRY(const auto changed, co_await list_changed_names(client_, options_, {&older_, &newer_}));
    auto next = changed.begin();
    co_return co_await for_all(changed.size(), [&](std::size_t) -> awaitable<Result<void>> {
      const auto& [dir, hashes] = *next++;
      if (has_enough()) co_return Result<void>();
      CO_TRY(const auto before, co_await older_.path_of(dir));
      if (!before) co_return Result<void>();
      CO_TRY(const auto after, co_await newer_.path_of(dir));
      // Otherwise it is removed, or walked where it lies now.
      if (!after || (!options_.renames && after != before)) co_return Result<void>();
      CO_TRY(auto older, co_await older_.find(dir, hashes));
      CO_TRY(const auto newer, co_await newer_.find(dir, hashes));
      compare({*after, dir, dir}, std::move(older), newer);
      co_return Result<void>();
    });
  }

  // ---- Renames ----

  /// Returns the names that the inode has lost, each with its attributes of then.
  awaitable<Result<std::vector<std::pair<TreeView::Name, wire::Attr>>>> lost_names(std::uint64_t ino) {
    std::vector<std::pair<TreeView::Name, wire::Attr>> lost;
    CO_TRY(auto names, co_await older_.names_of(ino));
    std::ranges::sort(names, {}, &TreeView::Name::path);
    for (auto& name : names) {
      const std::set hash{name_hash(name.name)};
      CO_TRY(const auto is_inside, co_await newer_.path_of(name.dir));
      TreeView::Entries now;
      if (is_inside) {
        CO_TRY(now, co_await newer_.find(name.dir, hash));
      }
      if (now[name.name].ino() == ino) continue;
      CO_TRY(auto then, co_await older_.find(name.dir, hash));
      auto attr = std::move(then[name.name]);
      lost.emplace_back(std::move(name), std::move(attr));
    }
    co_return lost;
  }

  /// Directories go first. Files wait until all new names are known, so that hard links pair up in the order of paths.
  awaitable<Result<void>> find_renames() {
    std::map<std::uint64_t, std::vector<Move>> by_inode;
    const bool has_directories = !next_level_.empty() || std::ranges::any_of(arrivals_, is_directory, &Move::attr);
    for (auto& arrival : std::exchange(arrivals_, {})) {
      auto& list = has_directories && !is_directory(arrival.attr) ? arrivals_ : by_inode[arrival.attr.ino()];
      list.push_back(std::move(arrival));
    }
    auto next = by_inode.begin();
    co_return co_await for_all(by_inode.size(), [&](std::size_t) -> awaitable<Result<void>> {
      auto& [ino, arrivals] = *next++;
      CO_TRY(const auto lost, co_await lost_names(ino));
      std::ranges::sort(arrivals, {}, &Move::path);
      for (std::size_t i = 0; i < arrivals.size(); ++i) {
        const auto& [path, attr] = arrivals[i];
        if (i >= lost.size()) {
          note(path, {}, attr);
          continue;
        }
        REACHED("diff finds a rename");
        const auto& [name, older] = lost[i];
        renamed_.emplace(name.dir, name.name);
        found_.push_back({Kind::renamed, path, attr.type(), name.path});
        CO_TRY(const bool is_unchanged, co_await are_equal({older_, older}, {newer_, attr}));
        if (!is_unchanged) found_.push_back({Kind::changed, path, attr.type()});
        descend(path, older, attr);
      }
      co_return Result<void>();
    });
  }

  void add_departures() {
    for (const auto& [name, departure] : departures_)
      if (!renamed_.contains(name)) found_.push_back({Kind::removed, departure.path, departure.attr.type()});
  }

  // ---- Hard links ----

  awaitable<Result<void>> add_links() {
    // If the top directory is listed alone, rsync copies its files, and would part them from their other names.
    if (found_.size() == 1 && found_.front().path == ".") {
      CO_TRY(const auto entries, co_await newer_.list(options_.dir));
      for (const auto& [name, attr] : entries)
        if (!is_directory(attr) && attr.nlink() > 1) listed_with_links_.emplace(attr.ino(), attr.type());
    }
    std::set<std::string> listed;
    for (const auto& one : found_) listed.insert(one.path);
    auto next = listed_with_links_.begin();
    co_return co_await for_all(listed_with_links_.size(), [&](std::size_t) -> awaitable<Result<void>> {
      const auto [ino, type] = *next++;
      if (!options_.walks) {
        CO_TRY(const auto names, co_await newer_.names_of(ino));
        for (const auto& name : names) unchanged_links_.emplace(ino, name.path);
      }
      for (auto [link, end] = unchanged_links_.equal_range(ino); link != end; ++link)
        if (listed.insert(link->second).second) found_.push_back({Kind::linked, link->second, type});
      co_return Result<void>();
    });
  }

  Client& client_;
  const DiffOptions options_;
  TreeView older_, newer_;
  std::vector<Directories> next_level_;
  std::vector<Difference> found_;
  std::vector<Doubtful> doubtful_;
  std::vector<Move> arrivals_;
  std::map<OldName, Move> departures_;
  std::set<OldName> renamed_;
  std::map<std::uint64_t, wire::FileType> listed_with_links_;
  std::multimap<std::uint64_t, std::string> unchanged_links_;
};

}  // namespace

awaitable<Result<ChangedNames>> list_changed_names(Client& client, DiffOptions options, DiffViews views) {
  // `chordfs recover` may undo half of a rename. The index then misses the names that an inode does not know of.
  CO_TRY(const auto settings, co_await read_settings(client));
  if (settings.needs_verify()) co_return Error{Errc::not_supported, "the ring has to be verified first"};
  wire::Query first;
  auto& wanted = *first.mutable_list_changes();
  const bool is_reversed = options.newer != 0 && options.newer < options.older;
  wanted.set_dir(options.dir);
  wanted.set_from(is_reversed ? options.newer : options.older);
  wanted.set_to(is_reversed ? options.older : options.newer);
  if (is_reversed) std::swap(views.older, views.newer);
  CO_TRY(const auto epoch, co_await recovery_epoch(client));
  if (epoch_of_cut(wanted.from()) < epoch)
    co_return Error{Errc::not_supported, "the ring has been recovered since the snapshot"};
  if (options.newer == 0) first.set_flush(client.runtime().random() | 1U);
  ChangedNames changed;
  std::size_t count = 0;
  const auto list = [&](std::size_t arc) -> awaitable<Result<void>> {
    for (auto query = first;;) {
      CO_TRY(const auto page, co_await client.query(static_cast<ArcNumber>(arc), query, feature::kVersionIndex));
      for (const auto& name : page.names()) count += changed[name.dir()].insert(name.hash()).second ? 1 : 0;
      if (views.older != nullptr) views.older->learn(page.directories_from());
      if (views.newer != nullptr) views.newer->learn(page.directories_to());
      if (count > options.names_max) co_return Error{Errc::not_supported, "too many names have changed"};
      if (page.end()) co_return Result<void>();
      query.mutable_list_changes()->set_after(page.go_on_from());
    }
  };
  CO_TRY_VOID(co_await at_once(client.runtime(), client.arcs().count(), kArcsAskedAtOnce, list));
  co_return changed;
}

awaitable<Result<std::vector<Difference>>> diff_trees(Client& client, DiffOptions options) {
  if (!options.walks) {
    TreeDiff indexed(client, options);
    auto differences = co_await indexed.run();
    if (differences.code() != Errc::not_supported) co_return differences;
    options.walks = true;
  }
  TreeDiff walked(client, options);
  co_return co_await walked.run();
}

}  // namespace chordfs
