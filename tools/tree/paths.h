#pragma once
// These functions work with the paths of a ring, on top of a FileSystem. Thread: the Runtime's.
// Errors: those of FileSystem; the context begins with the path that they are about and is meant for people.
// Limits: kLinksFollowedMax symbolic links in one path.

#include <deque>
#include <functional>
#include <map>
#include <string>

#include "fuse/fs/filesystem.h"
#include "proto/wire/limits.h"

namespace chordfs::cli {

inline constexpr int kLinksFollowedMax = 40;
inline constexpr std::size_t kEntriesPerAsk = 1000;

enum class LastLink { follow, keep };  ///< If the path's last name is a symbolic link.

/// Where a name stands, or would stand.
struct EntryPlace {
  Ino dir = 0;
  std::string name;
};

/// The same error, saying of which path and what to do.
Error about(const std::string& path, const Error& error);
/// `path` is a directory, and -r was not given.
Error needs_recursive(const std::string& path);

awaitable<Result<wire::Attr>> resolve(FileSystem& files, std::string path, LastLink last);
/// A directory of today, not of a snapshot.
awaitable<Result<wire::Attr>> resolve_directory(FileSystem& files, std::string path);
/// The directory that the path's last name stands in, which must exist. Errors: invalid for the root.
awaitable<Result<EntryPlace>> resolve_place(FileSystem& files, std::string path);
/// Where something called `name` goes that a person sends to `path`: into it if it is a directory, else there.
awaitable<Result<EntryPlace>> resolve_target(FileSystem& files, std::string path, std::string name);
/// What stands there; nothing if nothing does.
awaitable<Result<std::optional<wire::Attr>>> look_at(FileSystem& files, EntryPlace place);
/// Fails if a snapshot of this directory could not be reached at DIR/.snapshots.
awaitable<Result<void>> check_snapshots_visible(FileSystem& files, Ino dir);

/// Every entry of a directory, a page at a time.
using EachEntry = std::function<awaitable<Result<void>>(DirectoryEntry)>;
awaitable<Result<void>> for_each_entry(FileSystem& files, Ino dir, EachEntry each);
/// All entries by name, each with its attributes. Those that are removed meanwhile are left out.
awaitable<Result<std::map<std::string, wire::Attr>>> read_entries(FileSystem& files, Ino dir);

/// These are mkdir and mkdir -p.
awaitable<Result<void>> make_directory(FileSystem& files, std::string path);
awaitable<Result<void>> make_with_parents(FileSystem& files, std::string path);
/// Long work that is given one of these asks it before each change, and ends with its error.
using Precondition = std::function<awaitable<Result<void>>()>;
/// Removes what stands there and, if it is a directory, everything below it.
awaitable<Result<void>> remove_all(FileSystem& files, EntryPlace place, std::string path, Precondition check = {});
/// Does that for each entry of a directory.
awaitable<Result<void>> remove_entries(FileSystem& files, Ino dir, std::string path, Precondition check);

/// Returns the names between the slashes of a path.
std::deque<std::string> split_path(const std::string& path);
std::string joined(const std::string& directory, const std::string& name);
/// "-", "d", "l" and so on, as of ls -l.
char type_letter(wire::FileType type);
/// "file", "directory", "symlink" and so on, as of --json.
std::string type_name(wire::FileType type);

}  // namespace chordfs::cli
