#include "tools/tree/paths.h"

#include <fmt/format.h>

#include <deque>

#include "proto/wire/settings.h"
#include "tools/cli/output/text.h"
#include "tools/tree/caller.h"

namespace chordfs::cli {

namespace {
/// What to tell a person of this error. Empty if the error's own text says more.
std::string_view why(Errc code) {
  switch (code) {
    case Errc::not_found:
      return "no such file or directory";
    case Errc::exists:
      return "exists already";
    case Errc::not_directory:
      return "not a directory";
    case Errc::is_directory:
      return "is a directory";
    case Errc::not_empty:
      return "the directory is not empty";
    case Errc::name_too_long:
      return "the name is longer than 255 bytes";
    case Errc::disk_full:
      return "no space left in the ring: add nodes or remove files";
    case Errc::over_quota:
      return "a quota is exceeded: see chordfs quota ls";
    case Errc::read_only:
      return "it is in a snapshot or a mirror, which cannot be changed";
    case Errc::bad_handle:
      return "it was removed while the command ran";
    case Errc::session_closed:
      return "this command's session expired, because it lost contact with the ring for too long: try again";
    case Errc::unavailable:
    case Errc::timed_out:
      return "the nodes that hold it do not answer: see chordfs status, and try again";
    default:
      return {};
  }
}

/// Follows one path from the root.
class Walk {
 public:
  Walk(FileSystem& files, std::string path, LastLink last)
      : files_(files), path_(std::move(path)), last_(last), names_(split_path(path_)) {}

  awaitable<Result<wire::Attr>> run() {
    CO_TRY_VOID(co_await begin());
    while (!names_.empty()) {
      auto name = std::move(names_.front());
      names_.pop_front();
      if (name == ".") continue;
      if (name == "..") {
        if (above_.size() > 1) above_.pop_back();
        continue;
      }
      CO_TRY_VOID(co_await step(std::move(name)));
    }
    co_return above_.back();
  }

 private:
  awaitable<Result<void>> begin() {
    auto attr = co_await files_.get_attributes(kRootIno);
    if (!attr) co_return about("/", attr.error());
    above_.assign(1, *attr);
    co_return Result<void>();
  }

  awaitable<Result<void>> step(std::string name) {
    if (above_.back().type() != wire::FILE_DIRECTORY) co_return about(path_, {Errc::not_directory, ""});
    auto attr = co_await files_.lookup(above_.back().ino(), name);
    if (!attr) co_return about(path_, attr.error());
    bool follows = attr->type() == wire::FILE_SYMLINK && (!names_.empty() || last_ == LastLink::follow);
    if (follows) co_return co_await follow(attr->ino());
    above_.push_back(*attr);
    co_return Result<void>();
  }

  awaitable<Result<void>> follow(Ino link) {
    if (++followed_ > kLinksFollowedMax) co_return Error{Errc::invalid, path_ + ": too many symbolic links"};
    auto target = co_await files_.read_link(link);
    if (!target) co_return about(path_, target.error());
    if (target->starts_with('/')) above_.resize(1);
    auto further = split_path(*target);
    names_.insert(names_.begin(), further.begin(), further.end());
    co_return Result<void>();
  }

  FileSystem& files_;
  std::string path_;
  LastLink last_;
  std::deque<std::string> names_;
  std::vector<wire::Attr> above_;  ///< The root first.
  int followed_ = 0;
};
}  // namespace

Error about(const std::string& path, const Error& error) {
  auto reason = why(error.code);
  return {error.code, fmt::format("{}: {}", printable(path), reason.empty() ? error.text() : std::string(reason))};
}

Error needs_recursive(const std::string& path) {
  return {Errc::is_directory, printable(path) + ": is a directory: add -r to include everything in it"};
}

awaitable<Result<wire::Attr>> resolve(FileSystem& files, std::string path, LastLink last) {
  Walk walk(files, std::move(path), last);
  co_return co_await walk.run();
}

awaitable<Result<wire::Attr>> resolve_directory(FileSystem& files, std::string path) {
  CO_TRY(auto attr, co_await resolve(files, path, LastLink::follow));
  if (attr.type() != wire::FILE_DIRECTORY) co_return about(path, {Errc::not_directory, ""});
  if (files.is_in_snapshot(attr.ino())) co_return about(path, {Errc::read_only, ""});
  co_return attr;
}

awaitable<Result<EntryPlace>> resolve_place(FileSystem& files, std::string path) {
  EntryPlace place{0, std::string(base_name(path))};
  if (place.name == "/" || place.name.empty() || place.name == "." || place.name == "..")
    co_return Error{Errc::invalid, path + ": the path must end in the name of a file or directory"};
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  path.resize(path.size() - place.name.size());
  CO_TRY(auto dir, co_await resolve(files, path, LastLink::follow));
  if (dir.type() != wire::FILE_DIRECTORY) co_return about(path, {Errc::not_directory, ""});
  place.dir = dir.ino();
  co_return place;
}

awaitable<Result<EntryPlace>> resolve_target(FileSystem& files, std::string path, std::string name) {
  auto there = co_await resolve(files, path, LastLink::follow);
  if (there && there->type() == wire::FILE_DIRECTORY) {
    if (name.empty()) co_return about(path, {Errc::is_directory, ""});
    co_return EntryPlace{there->ino(), std::move(name)};
  }
  if (!there && there.code() != Errc::not_found) co_return there.error();
  if (path.ends_with('/')) co_return about(path, {there ? Errc::not_directory : Errc::not_found, ""});
  co_return co_await resolve_place(files, std::move(path));
}

awaitable<Result<std::optional<wire::Attr>>> look_at(FileSystem& files, EntryPlace place) {
  auto attr = co_await files.lookup(place.dir, place.name);
  if (attr) co_return std::optional(std::move(*attr));
  if (attr.code() == Errc::not_found) co_return std::optional<wire::Attr>();
  co_return about(place.name, attr.error());
}

awaitable<Result<void>> check_snapshots_visible(FileSystem& files, Ino dir) {
  if (files.is_in_snapshot(dir)) co_return Error{Errc::read_only, "it is in a snapshot, and can have none of its own"};
  CO_TRY(const auto there, co_await look_at(files, {dir, std::string(kSnapshotsName)}));
  if (there && !files.is_in_snapshot(there->ino()))
    co_return Error{Errc::not_permitted,
                    fmt::format("an entry named {} hides the snapshots: rename that entry", kSnapshotsName)};
  co_return Result<void>();
}

awaitable<Result<void>> for_each_entry(FileSystem& files, Ino dir, EachEntry each) {
  for (std::uint64_t cookie = 0;;) {
    CO_TRY(auto entries, co_await files.read_directory(dir, cookie, kEntriesPerAsk, true));
    if (entries.empty()) co_return Result<void>();
    cookie = entries.back().cookie;
    for (auto& entry : entries) CO_TRY_VOID(co_await each(std::move(entry)));
  }
}

awaitable<Result<std::map<std::string, wire::Attr>>> read_entries(FileSystem& files, Ino dir) {
  std::map<std::string, wire::Attr> entries;
  CO_TRY_VOID(co_await for_each_entry(files, dir, [&](DirectoryEntry entry) -> awaitable<Result<void>> {
    auto attr = entry.attr ? Result<wire::Attr>(*std::move(entry.attr)) : co_await files.get_attributes(entry.ino);
    if (attr) entries[entry.name] = *std::move(attr);
    co_return attr || attr.code() == Errc::bad_handle ? Result<void>() : attr.error();
  }));
  co_return entries;
}

awaitable<Result<void>> make_directory(FileSystem& files, std::string path) {
  CO_TRY(auto place, co_await resolve_place(files, path));
  NewObject object{.type = wire::FILE_DIRECTORY, .mode = 0777 & ~umask_now(), .rdev = 0, .target = {}};
  auto made = co_await files.make(place.dir, place.name, object, caller());
  if (!made) co_return about(path, made.error());
  co_return Result<void>();
}

awaitable<Result<void>> make_with_parents(FileSystem& files, std::string path) {
  for (auto end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1)) {
    auto made = co_await make_directory(files, path.substr(0, end));
    if (!made && made.code() != Errc::exists) co_return made;
  }
  auto made = co_await make_directory(files, path);
  if (made || made.code() != Errc::exists) co_return made;
  CO_TRY(auto there, co_await resolve(files, path, LastLink::follow));
  co_return there.type() == wire::FILE_DIRECTORY ? Result<void>() : made;
}

/// One path grows and shrinks with the descent. A copy for each level would need memory in the square of the depth.
static awaitable<Result<void>> remove_at(FileSystem& files, EntryPlace place, std::string& path,
                                         const Precondition& check);

static awaitable<Result<void>> remove_below(FileSystem& files, Ino dir, std::string& path, const Precondition& check) {
  // Each page is read from the start, because the entries listed before have been removed.
  for (const auto length = path.size();;) {
    auto entries = co_await files.read_directory(dir, 0, kEntriesPerAsk, false);
    if (!entries) co_return about(path, entries.error());
    if (entries->empty()) co_return Result<void>();
    for (const auto& entry : *entries) {
      path.append(path.empty() || path.ends_with('/') ? "" : "/").append(entry.name);
      CO_TRY_VOID(co_await remove_at(files, {dir, entry.name}, path, check));
      path.resize(length);
    }
  }
}

static awaitable<Result<void>> remove_at(FileSystem& files, EntryPlace place, std::string& path,
                                         const Precondition& check) {
  CO_TRY(auto there, co_await look_at(files, place));
  if (!there) co_return Result<void>();
  bool directory = there->type() == wire::FILE_DIRECTORY;
  if (directory) CO_TRY_VOID(co_await remove_below(files, there->ino(), path, check));
  if (check) CO_TRY_VOID(co_await check());
  auto removed = directory ? co_await files.remove_directory(place.dir, place.name, 0, caller())
                           : co_await files.unlink(place.dir, place.name, 0, caller());
  // Another program may have removed it meanwhile (not_found), which is just as good.
  if (!removed && removed.code() != Errc::not_found) co_return about(path, removed.error());
  co_return Result<void>();
}

awaitable<Result<void>> remove_entries(FileSystem& files, Ino dir, std::string path, Precondition check) {
  co_return co_await remove_below(files, dir, path, check);
}

awaitable<Result<void>> remove_all(FileSystem& files, EntryPlace place, std::string path, Precondition check) {
  co_return co_await remove_at(files, std::move(place), path, check);
}

std::deque<std::string> split_path(const std::string& path) {
  std::deque<std::string> names;
  for (std::size_t begin = 0; begin < path.size();) {
    auto end = std::min(path.find('/', begin), path.size());
    if (end > begin) names.push_back(path.substr(begin, end - begin));
    begin = end + 1;
  }
  return names;
}

std::string joined(const std::string& directory, const std::string& name) {
  return directory.ends_with('/') ? directory + name : directory + "/" + name;
}

char type_letter(wire::FileType type) {
  switch (type) {
    case wire::FILE_REGULAR:
      return '-';
    case wire::FILE_DIRECTORY:
      return 'd';
    case wire::FILE_SYMLINK:
      return 'l';
    case wire::FILE_FIFO:
      return 'p';
    case wire::FILE_SOCKET:
      return 's';
    case wire::FILE_CHAR:
      return 'c';
    case wire::FILE_BLOCK:
      return 'b';
    default:
      return '?';
  }
}

std::string type_name(wire::FileType type) {
  switch (type) {
    case wire::FILE_REGULAR:
      return "file";
    case wire::FILE_DIRECTORY:
      return "directory";
    case wire::FILE_SYMLINK:
      return "symlink";
    case wire::FILE_FIFO:
      return "fifo";
    case wire::FILE_SOCKET:
      return "socket";
    case wire::FILE_CHAR:
      return "character device";
    case wire::FILE_BLOCK:
      return "block device";
    default:
      return "unknown";
  }
}

}  // namespace chordfs::cli
