#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/retention/removed.h"

namespace chordfs::cli {

namespace {

struct TrashAsked {
  std::string path;
  bool recursive = false;
};

void print_trash(const std::vector<const Item*>& lines, const TrashAsked& asked, bool as_json) {
  const auto& path = asked.path;
  boost::json::array removed;
  if (!as_json && lines.empty())
    fmt::print("the trash has no removed files for the path {}{}\n", shown(path),
               asked.recursive ? "" : "; use -r to search subdirectories too");
  using enum Table::Align;
  Table table({{"REMOVED"}, {"BY UID", right}, {"SIZE", right}, {"PATH"}});
  for (const auto* item : lines) {
    const auto& size = item->size;
    const auto& what = item->removed->what;
    if (as_json)
      removed.push_back(boost::json::object{{"path", utf8(item->path)},
                                            {"type", type_name(what.type())},
                                            {"size", *size},
                                            {"removed", seconds_of(what.at())},
                                            {"uid", what.uid()}});
    else
      table.add({moment_text(what.at()), std::to_string(what.uid()), item->is_directory ? "-" : human(*size),
                 shown(item->path) + (item->is_directory ? "/" : "")});
  }
  if (!as_json && !lines.empty()) fmt::print("{}", table.text());
  if (as_json) print_json({{"path", utf8(path)}, {"removed", std::move(removed)}});
}

awaitable<Result<int>> show_trash(FileSystem& files, TrashAsked asked, bool as_json) {
  CO_TRY(auto way, co_await find_way(files, asked.path));
  auto& items = way.ends;
  CO_TRY_VOID(co_await add_removed(files, items, asked.recursive ? Depth::all : Depth::one_level));
  std::vector<const Item*> lines;
  for (const auto& item : items)
    if (item.removed && item.size) lines.push_back(&item);
  std::ranges::sort(lines, {},
                    [](const Item* item) { return std::pair(std::string_view(item->path), item->removed->what.at()); });
  print_trash(lines, asked, as_json);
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
