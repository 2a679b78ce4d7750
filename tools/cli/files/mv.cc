#include <filesystem>

#include "tools/cli/frame/local_file.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
awaitable<Result<int>> move(FileSystem& files, std::string from, std::string to) {
  CO_TRY(auto source, co_await resolve_place(files, from));
  CO_TRY(auto target, co_await resolve_target(files, to, source.name));
  auto moved = co_await files.rename(source.dir, source.name, target.dir, target.name, Rename::plain, {}, 0, caller());
  if (!moved) co_return about(moved.code() == Errc::not_found ? from : from + " to " + to, moved.error());
  fmt::print("moved {} to {}\n", shown(from), shown(to));
  co_return kDone;
}
}  // namespace

void add_mv(Program& program) {
  struct Move {
    std::string from, to;
  };
  auto paths = std::make_shared<Move>();
  const auto sub = add(
      program,
      {.name = "mv",
       .what = "Renames or moves within the ring",
       .example = "chordfs mv /draft.txt /letters/final.txt",
       .json = ""},
      [paths](Shared shared) {
        paths->from = path_of(paths->from, shared, Means::link_to_change);
        // A link to a directory means the directory. Any other link is replaced.
        std::error_code unknown;
        paths->to = path_of(paths->to, shared,
                            std::filesystem::is_directory(paths->to, unknown) ? Means::target : Means::link_to_change);
        return with_files(shared, Opens::files,
                          [&](FileSystem& files, Undo&) { return move(files, paths->from, paths->to); });
      });
  sub.option("FROM", paths->from, "The path to move").required();
  sub.option("TO", paths->to, "Its new path, or a directory to move it into. An existing file is replaced").required();
}

}  // namespace chordfs::cli
