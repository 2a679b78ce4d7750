#include <fmt/format.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <set>

#include "proto/base/text/utf8.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/posix/preallocation.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"
#include "tools/tree/sums.h"

namespace chordfs::cli {

namespace {
struct DuAsked {
  std::string path;
  bool check = false;
};

/// Goes through the tree. As in the sums, a file with several names counts at the one that it knows first; in a
/// snapshot, which has no sums, at the first that is found.
awaitable<Result<wire::Amount>> count_below(FileSystem& files, Ino top) {
  wire::Amount count;
  std::set<Ino> linked;
  for (std::vector<Ino> dirs{top}; !dirs.empty();) {
    const auto dir = dirs.back();
    dirs.pop_back();
    CO_TRY(const auto entries, co_await read_entries(files, dir));
    for (const auto& [name, attr] : entries) {
      if (attr.type() == wire::FILE_DIRECTORY) dirs.push_back(attr.ino());
      const bool counts = attr.type() == wire::FILE_DIRECTORY || attr.nlink() == 1 ||
                          (files.is_in_snapshot(top) ? linked.insert(attr.ino()).second
                                                     : attr.parent() == dir && attr.name_hash() == name_hash(name));
      if (counts) count = count + wire::amount_of(used_bytes(attr), 1);
    }
    show_status(fmt::format("{} files so far", count.files()));
  }
  show_status("");
  co_return count;
}

awaitable<Result<int>> du(FileSystem& files, DuAsked asked, bool as_json) {
  CO_TRY(const auto attr, co_await resolve(files, asked.path, LastLink::follow));
  auto sum = wire::amount_of(used_bytes(attr), 1);
  std::optional<wire::Amount> count;
  bool complete = true;
  if (attr.type() == wire::FILE_DIRECTORY && files.is_in_snapshot(attr.ino())) {
    CO_TRY(sum, co_await count_below(files, attr.ino()));
  } else if (attr.type() == wire::FILE_DIRECTORY) {
    CO_TRY(const auto unwalked, co_await count_unwalked(files.client()));
    complete = unwalked == 0;
    CO_TRY_VOID(co_await settle_sums(files.client()));
    CO_TRY(const auto answer, co_await read_sum(files.client(), attr.ino()));
    sum = answer.sum();
    if (asked.check) {
      CO_TRY(count, co_await count_below(files, attr.ino()));
    }
  }
  if (as_json) {
    boost::json::object object{
        {"path", utf8(asked.path)}, {"bytes", sum.bytes()}, {"files", sum.files()}, {"complete", complete}};
    if (count) object["counted"] = {{"bytes", count->bytes()}, {"files", count->files()}};
    print_json(object);
  } else {
    fmt::print("{}  {}\n", amount_text(sum), shown(asked.path));
    if (!complete) fmt::print("files from before the upgrade are still being counted: the usage may be higher\n");
    if (count && *count != sum)
      fmt::print("walking the tree found {} instead: a program may be changing the files\n", amount_text(*count));
  }
  co_return !count || *count == sum ? kDone : kFailed;
}
}  // namespace

void add_du(Program& program) {
  auto asked = std::make_shared<DuAsked>();
  const auto sub =
      add(program,
          {.name = "du",
           .what = "Shows the usage of a directory, without walking it",
           .example = "chordfs du /mnt/dht/projects",
           .json = "one object: path, bytes, files, complete (false: an upgraded ring is still counting);\n"
                   "with --check also counted{bytes, files}"},
          [asked](Shared shared) {
            asked->path = path_or_here(asked->path, shared);
            return with_files(shared, Opens::nothing,
                              [&](FileSystem& files, Undo&) { return du(files, *asked, shared.json); });
          });
  sub.option(
      "PATH", asked->path,
      "The directory to measure (default: the working directory if it is in a mount, otherwise the ring's root)");
  sub.flag("--check", asked->check,
           "Also walk the tree, and exit with 1 if that count differs from the recorded usage");
}

}  // namespace chordfs::cli
