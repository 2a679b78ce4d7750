#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
awaitable<Result<int>> make_directories(FileSystem& files, std::vector<std::string> paths, bool parents) {
  for (const auto& path : paths)
    CO_TRY_VOID(parents ? co_await make_with_parents(files, path) : co_await make_directory(files, path));
  co_return kDone;
}
}  // namespace

void add_mkdir(Program& program) {
  auto paths = std::make_shared<std::vector<std::string>>();
  auto parents = std::make_shared<bool>(false);
  const auto sub = add(program,
                       {.name = "mkdir",
                        .what = "Makes directories in the ring",
                        .example = "chordfs mkdir -p /photos/2026",
                        .json = ""},
                       [paths, parents](Shared shared) {
                         for (auto& path : *paths) path = path_of(path, shared, Means::link);
                         return with_files(shared, Opens::files, [&](FileSystem& files, Undo&) {
                           return make_directories(files, *paths, *parents);
                         });
                       });
  sub.option("PATH", *paths, "The new directories").required();
  sub.flag("-p,--parents", *parents, "Create missing parent directories too; no error if they exist");
}

}  // namespace chordfs::cli
