#include "tools/cli/frame/paths.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "proto/wire/posix/names.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/output/progress.h"

namespace chordfs::cli {

awaitable<std::optional<std::string>> known_path(FileSystem& files, Ino ino) {
  std::string path;
  for (int level = 0; ino != kRootIno; ++level) {
    const auto attr = co_await files.get_attributes(ino);
    if (!attr || !attr->has_name_hash() || level == kLevelsMax) co_return std::nullopt;
    const auto entries = co_await files.read_directory(attr->parent(), cookie_of(attr->name_hash()) - 1, 1, false);
    if (!entries) co_return std::nullopt;
    const auto entry = std::ranges::find(*entries, ino, &DirectoryEntry::ino);
    if (entry == entries->end()) co_return std::nullopt;
    path.insert(0, "/" + entry->name);
    ino = attr->parent();
  }
  co_return path.empty() ? "/" : path;
}

awaitable<Paths> find_paths(FileSystem& files, std::set<Ino> wanted) {
  Paths paths;
  for (const auto ino : std::set(wanted))
    if (auto path = co_await known_path(files, ino)) {
      paths.of[ino] = *std::move(path);
      wanted.erase(ino);
    }
  std::vector<std::pair<Ino, std::string>> directories{{kRootIno, "/"}};
  std::uint64_t searched = 0;
  while (!wanted.empty() && !directories.empty() && paths.whole_tree) {
    const auto [dir, path] = std::move(directories.back());
    directories.pop_back();
    show_status(fmt::format("looking for {} files, {} names so far", wanted.size(), searched));
    const auto listed = co_await for_each_entry(files, dir, [&](DirectoryEntry entry) -> awaitable<Result<void>> {
      ++searched;
      if (wanted.erase(entry.ino) > 0) paths.of[entry.ino] = joined(path, entry.name);
      if (entry.type == wire::FILE_DIRECTORY) directories.emplace_back(entry.ino, joined(path, entry.name));
      co_return Result<void>();
    });
    const bool removed = listed.code() == Errc::not_found || listed.code() == Errc::bad_handle;
    paths.whole_tree = (listed || removed) && searched < kEntriesSearchedMax;
  }
  co_return paths;
}

}  // namespace chordfs::cli
