#include "tools/cli/frame/paths.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "proto/client/whole_ring.h"
#include "proto/wire/posix/names.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/output/progress.h"

namespace chordfs::cli {

awaitable<Paths> find_paths(FileSystem& files, std::set<Ino> wanted) {
  Paths paths;
  for (const auto ino : std::set(wanted))
    if (auto path = co_await known_path(files.client(), ino)) {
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
    paths.whole_tree = (listed || removed_meanwhile(listed.code())) && searched < kEntriesSearchedMax;
  }
  co_return paths;
}

}  // namespace chordfs::cli
