// chordfs class get, set, unset and apply.
#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>

#include "proto/base/text/utf8.h"
#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/amount.h"
#include "tools/cli/classes/verbs.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {

awaitable<Result<wire::Attr>> directory_for(FileSystem& files, std::string path, ClassFlags flags) {
  CO_TRY_VOID(co_await require_feature(files.client(), feature::kStorageClasses));
  CO_TRY(auto dir, co_await resolve_directory(files, path));
  if (flags.new_only) co_return dir;
  const auto writable = co_await files.check_writable(dir.ino());
  if (writable.code() == Errc::read_only)
    co_return Error{Errc::read_only, printable(path) +
                                         " is in a mirror's secondary, where files cannot be moved: use "
                                         "chordfs class set --new-only, or chordfs class change"};
  if (!writable) co_return about(path, writable.error());
  co_return dir;
}

awaitable<Result<void>> warn_of_copies(Client& client, const Applied& applied, bool is_dry_run) {
  if (applied.with_snapshots.empty()) co_return Result<void>();
  fmt::print(stderr, "Note: snapshots {}keep the old blocks, which take space until the snapshots are removed.\n",
             is_dry_run ? "would " : "");
  CO_TRY(const auto settings, co_await read_settings(client));
  if (std::ranges::any_of(settings.holds(),
                          [&](const auto& hold) { return applied.with_snapshots.contains(hold.snapshot().dir()); }))
    fmt::print(stderr, "Note: a mirror of this tree {} send the moved files again.\n", is_dry_run ? "would" : "will");
  co_return Result<void>();
}

awaitable<Result<void>> warn_of_space(Client& client, const Applied& applied) {
  CO_TRY(const auto statuses, co_await client.walk());
  for (ClassNumber number = 0; number < count_classes(classes_in(statuses)); ++number)
    if (const auto free = space_of(statuses, number).bytes_free; applied.bytes_into.at(number) > free)
      fmt::print(stderr, "Note: class {} has only {} free, and would get {}.\n",
                 class_name(classes_in(statuses), number), human(free), human(applied.bytes_into.at(number)));
  co_return Result<void>();
}

void print_applied(const Applied& applied, const std::string& path, ClassFlags flags) {
  if (flags.json) {
    boost::json::array left;
    for (const auto& one : applied.left)
      left.push_back(boost::json::object{{"path", utf8(one.path)}, {"why", utf8(one.why)}});
    print_json({{"path", utf8(path)},
                {"dry_run", flags.dry_run},
                {"files", applied.files},
                {"files_moved", applied.files_moved},
                {"bytes_moved", applied.bytes_moved},
                {"files_left", applied.files_left},
                {"left", std::move(left)}});
    return;
  }
  for (const auto& one : applied.left) fmt::print("not moved: {}: {}\n", shown(one.path), printable(one.why));
  if (flags.new_only) return;
  fmt::print("{}: {} {} in {} of {}\n", shown(path), flags.dry_run ? "would move" : "moved", human(applied.bytes_moved),
             applied.files_moved, count_text(applied.files, "file"));
}

awaitable<Result<Applied>> walk_with_bar(FileSystem& files, ApplyRequest request) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  std::optional<std::uint64_t> total;
  if (const auto sum = co_await read_sum(client, request.dir)) total = bytes_of(sum->sum());
  ProgressBar bar(client.runtime(), printable(request.path), total);
  request.reached = [&](std::uint64_t bytes) { bar.reached(std::min(bytes, total.value_or(bytes))); };
  request.paused = [](const std::string& name) {
    show_status("");
    fmt::print(stderr, "Waiting while class {} is not fully replicated: see chordfs status, or use --force.\n", name);
  };
  co_return co_await apply_classes(client, files, std::move(request));
}

awaitable<Result<int>> apply_to(FileSystem& files, ApplyRequest request, ClassFlags flags) {
  if (flags.new_only) request.scope = ApplyRequest::Scope::directories;
  if (flags.ageing) request.scope = ApplyRequest::Scope::ageing;
  request.is_dry_run = flags.dry_run;
  request.ignores_health = flags.force;
  CO_TRY(const auto applied, co_await walk_with_bar(files, request));
  print_applied(applied, request.path, flags);
  for (const auto& path : applied.mirrors)
    fmt::print(stderr, "Note: {} is a mirror's secondary, and was left out.\n", printable(path));
  CO_TRY_VOID(co_await warn_of_copies(files.client(), applied, flags.dry_run));
  if (flags.dry_run) CO_TRY_VOID(co_await warn_of_space(files.client(), applied));
  if (applied.files_left == 0) co_return kDone;
  co_return Error{Errc::busy, fmt::format("{} could not be moved: once the cause is gone, run chordfs class apply",
                                          count_text(applied.files_left, "file"))};
}

}  // namespace

awaitable<Result<int>> get_class(FileSystem& files, std::string path, ClassFlags flags) {
  CO_TRY_VOID(co_await require_feature(files.client(), feature::kStorageClasses));
  CO_TRY(const auto attr, co_await resolve(files, path, LastLink::follow));
  CO_TRY(const auto classes, co_await read_classes(files.client()));
  const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
  ClassSource source{.number = class_of(attr)};
  if (!files.is_in_snapshot(attr.ino())) {
    const auto dir = is_directory ? attr.ino() : attr.parent();
    CO_TRY(source, co_await class_source_of(files, dir));
  }
  const auto set_on = source.root == 0 ? std::nullopt : co_await known_path(files.client(), source.root);
  BytesByClass bytes{};
  if (attr.type() == wire::FILE_REGULAR) {
    CO_TRY(bytes, co_await files.bytes_by_class(attr.ino()));
  }
  boost::json::object stored;
  std::string text;
  for (ClassNumber number = 0; number < kClassesMax; ++number) {
    if (bytes.at(number) == 0) continue;
    stored[class_name(classes, number)] = bytes.at(number);
    text += fmt::format("  {} in class {}\n", human(bytes.at(number)), class_name(classes, number));
  }
  const auto name = class_name(classes, class_of(attr)), inherited = class_name(classes, source.number);
  if (flags.json) {
    print_json({{"path", utf8(path)},
                {"class", name},
                {"directory_class", inherited},
                {"set_on", set_on ? boost::json::value(utf8(*set_on)) : nullptr},
                {"bytes", std::move(stored)}});
    co_return kDone;
  }
  const auto where = set_on ? ", set on " + shown(*set_on) : "";
  fmt::print("{}: {}{}\n{}", shown(path), name, name == inherited ? where : " (its tree has " + inherited + where + ")",
             text);
  co_return kDone;
}

awaitable<Result<int>> set_class(FileSystem& files, std::string path, std::optional<std::string> name,
                                 ClassFlags flags) {
  CO_TRY(const auto dir, co_await directory_for(files, path, flags));
  CO_TRY(const auto classes, co_await read_classes(files.client()));
  ClassNumber number = kDefaultClass;
  if (name) {
    CO_TRY(number, find_class(classes, *name));
  } else if (dir.ino() != kRootIno) {
    CO_TRY(const auto above, co_await class_source_of(files, dir.parent()));
    number = above.number;
  }
  if (!flags.dry_run) {
    if (const auto set = co_await set_directory_class(files, dir.ino(), number, name.has_value()); !set)
      co_return about(path, set.error());
    if (!flags.json)
      fmt::print("{} has class {}{}\n", shown(path), class_name(classes, number),
                 name || dir.ino() == kRootIno ? "" : ", like its parent");
    std::fflush(stdout);
  }
  co_return co_await apply_to(files, {.dir = dir.ino(), .path = path, .as_if = number}, flags);
}

awaitable<Result<int>> apply_class(FileSystem& files, std::string path, ClassFlags flags) {
  CO_TRY(const auto dir, co_await directory_for(files, path, flags));
  co_return co_await apply_to(files, {.dir = dir.ino(), .path = path}, flags);
}

}  // namespace chordfs::cli
