#include <fmt/format.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <iterator>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/retention/removed.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {

struct TrashAsked {
  std::string path;
  bool recursive = false;
};

constexpr std::size_t kPathsReadAtOnce = 16;

/// Prints the removals in the order of their paths, while it reads them.
class TrashListing {
 public:
  TrashListing(FileSystem& files, TrashAsked asked, bool as_json)
      : runtime_(files.client().runtime()),
        asked_(std::move(asked)),
        as_json_(as_json),
        reader_(files, asked_.recursive ? TrashReader::Depth::all : TrashReader::Depth::one_level,
                TrashReader::Names::unchecked) {}

  awaitable<Result<void>> run(std::vector<Item> tops) {
    CO_TRY_VOID(co_await reader_.prepare(tops));
    CO_TRY_VOID(co_await list(std::move(tops), true));
    if (as_json_)
      fmt::print("{}]}}\n", count_ == 0 ? json_head() : "");
    else if (count_ == 0)
      fmt::print("the trash has no removed files for the path {}{}\n", shown(asked_.path),
                 asked_.recursive ? "" : "; use -r to search subdirectories too");
    co_return Result<void>();
  }

 private:
  /// The directories that have or had one path, and what is in them.
  struct Subtree {
    std::vector<Item> dirs, items;
  };

  std::string json_head() const {
    return fmt::format(R"({{"path":{},"removed":[)", boost::json::serialize(boost::json::value(utf8(asked_.path))));
  }

  void print(const Item& item) {
    if (!item.removed || !item.size) return;
    const auto& what = item.removed->what;
    const bool is_first = count_++ == 0;
    if (as_json_) {
      const boost::json::object row{{"path", utf8(item.path)},
                                    {"type", type_name(what.type())},
                                    {"size", *item.size},
                                    {"removed", seconds_of(what.at())},
                                    {"uid", what.uid()}};
      return fmt::print("{}{}", is_first ? json_head() : ",", boost::json::serialize(row));
    }
    using enum Table::Align;
    constexpr std::size_t kUidWidth = 6, kSizeWidth = 10;
    const auto moment = moment_text(what.at());
    const Table table(
        {{"REMOVED", left, moment.size()}, {"BY UID", right, kUidWidth}, {"SIZE", right, kSizeWidth}, {"PATH"}});
    fmt::print("{}{}", is_first ? table.heading() : "",
               table.line({moment, std::to_string(what.uid()), item.is_directory ? "-" : human(*item.size),
                           shown(item.path) + (item.is_directory ? "/" : "")}));
  }

  awaitable<Result<void>> read(Subtree& subtree) {
    for (auto& dir : subtree.dirs) {
      CO_TRY(auto items, co_await reader_.items_in(std::move(dir)));
      std::ranges::move(items, std::back_inserter(subtree.items));
    }
    co_return Result<void>();
  }

  /// The items are those of one directory.
  awaitable<Result<void>> list(std::vector<Item> items, bool descends) {
    std::ranges::sort(items, {}, [](const Item& item) {
      return std::pair(std::string_view(item.name), item.removed ? item.removed->what.at() : 0);
    });
    // What lies below "a" comes after "a.txt", and before "ab".
    std::map<std::string, Subtree> subtrees;
    for (const auto& item : items)
      if (descends && item.is_directory && seen_.insert(item.ino).second)
        subtrees[item.name + "/"].dirs.push_back(item);
    auto next = items.begin();
    while (!subtrees.empty()) {
      const auto count = std::min(subtrees.size(), kPathsReadAtOnce);
      auto reading = subtrees.begin();
      CO_TRY_VOID(co_await at_once(runtime_, count, count, [&](std::size_t) { return read((reading++)->second); }));
      for (std::size_t i = 0; i < count; ++i) {
        auto subtree = subtrees.extract(subtrees.begin());
        for (; next != items.end() && next->name < subtree.key(); ++next) print(*next);
        CO_TRY_VOID(co_await list(std::move(subtree.mapped().items), asked_.recursive));
      }
    }
    for (; next != items.end(); ++next) print(*next);
    co_return Result<void>();
  }

  Runtime& runtime_;
  const TrashAsked asked_;
  const bool as_json_;
  TrashReader reader_;
  std::set<Ino> seen_;
  std::uint64_t count_ = 0;
};

awaitable<Result<int>> show_trash(FileSystem& files, TrashAsked asked, bool as_json) {
  CO_TRY(auto way, co_await find_way(files, asked.path));
  TrashListing listing(files, std::move(asked), as_json);
  CO_TRY_VOID(co_await listing.run(std::move(way.ends)));
  co_return kDone;
}
}  // namespace

void add_trash(Program& program) {
  auto asked = std::make_shared<TrashAsked>();
  const auto sub = add(program,
                       {.name = "trash",
                        .what = "Lists removed files that can be restored",
                        .example = "chordfs trash -r /mnt/dht/reports",
                        .json = "one object: path, removed[path, type, size, removed (seconds since 1970), uid]"},
                       [asked](Shared shared) {
                         asked->path = path_or_here(asked->path, shared, Means::link);
                         return with_files(shared, Opens::nothing, [&](FileSystem& files, Undo&) {
                           return show_trash(files, *asked, shared.json);
                         });
                       });
  sub.option("PATH", asked->path,
             "A file or directory, which need not exist any more (default: the working directory if it is in a mount, "
             "otherwise the ring's root)");
  sub.flag("-r,--recursive", asked->recursive, "Also list the files removed from all subdirectories");
}

}  // namespace chordfs::cli
