#pragma once
// A TreeView reads one directory's tree in a snapshot, or as it is now, by inode numbers.
//
// Outside the snapshot's directory old values are trimmed, and records read as today's. A directory that moved in later
// can so seem to have been inside. Each parent pointer is therefore confirmed by the parent's entry, from the top down.
// Thread: the Runtime's. Errors: those of Client. Memory: in proportion to the directories whose path was asked for.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/client/client.h"
#include "proto/client/directory_reader.h"

namespace chordfs {

class TreeView {
 public:
  using Entries = std::map<std::string, wire::Attr>;
  struct Name {
    std::uint64_t dir = 0;
    std::string name, path;
  };

  using Directories = google::protobuf::RepeatedPtrField<wire::DirectoryName>;
  /// This gets the size of each answer. It may wait, and its error is that of the call.
  using Meter = std::function<awaitable<Result<void>>(std::uint64_t bytes)>;

  /// `cut` 0 stands for now.
  TreeView(Client& client, std::uint64_t top, std::uint64_t cut, Meter meter = {})
      : client_(client), top_(top), cut_(cut), meter_(std::move(meter)) {}

  Client& client() const { return client_; }
  std::uint64_t cut() const { return cut_; }
  /// Fails with bad_handle once the snapshot is removed. What was read before a success is right.
  awaitable<Result<wire::Attr>> top();
  awaitable<Result<Entries>> list(std::uint64_t dir);
  struct Page {
    Entries entries;
    std::optional<std::uint64_t> next;  ///< It has all entries up to this cookie, or without one, to the end.
    /// These names have no inode: a program has just removed them, or `chordfs recover` has left them so.
    std::map<std::string, std::uint64_t> lost = {};
  };
  awaitable<Result<Page>> list_after(std::uint64_t dir, std::uint64_t cookie, std::uint32_t entries_max,
                                     const std::set<std::uint64_t>* only = nullptr);
  /// Returns the entries whose names have these hashes.
  awaitable<Result<Entries>> find(std::uint64_t dir, const std::set<std::uint64_t>& hashes);
  /// The top has the empty path. Returns nothing for a directory outside of it.
  awaitable<Result<std::optional<std::string>>> path_of(std::uint64_t dir);
  /// Returns the directories below the top that path_of() has met, each after its parent.
  Directories directories(std::size_t most = SIZE_MAX) const;
  /// Takes over what another view of the same cut has returned.
  void learn(const Directories& directories);
  /// Forgets the directories if there are more than so many.
  void trim_paths(std::size_t most);
  /// Returns the inode's names below the top.
  awaitable<Result<std::vector<Name>>> names_of(std::uint64_t ino, std::size_t most = SIZE_MAX);
  /// Returns false if the inode of an entry has other names than this one, which the index of changes would then miss.
  awaitable<Result<bool>> knows_name(const wire::Attr& attr, std::uint64_t dir, const std::string& name);
  /// Returns nothing if there is no such inode.
  awaitable<Result<std::optional<wire::QueryAnswer>>> ask_about(std::uint64_t ino, wire::Query query);
  /// An inode that a snapshot has listed can be missing only because the snapshot was removed: that is bad_handle.
  awaitable<Result<wire::QueryAnswer>> ask_existing(std::uint64_t ino, wire::Query query);
  /// Returns true if a directory did not know its name, so that paths may have been missed.
  bool lacks_names() const { return lacks_names_; }

 private:
  awaitable<Result<std::optional<wire::QueryAnswer>>> inode(std::uint64_t ino, bool with_names = false);
  awaitable<Result<wire::QueryAnswer>> page(std::uint64_t dir, std::uint64_t after, std::uint32_t entries_max);
  /// Without `only`, all entries are wanted.
  awaitable<Result<void>> add(wire::QueryAnswer page, const std::set<std::uint64_t>* only, Page& found);
  awaitable<Result<Entries>> list(std::uint64_t dir, const std::set<std::uint64_t>* only);
  /// Returns the inode's name with this hash in the directory, or the empty string.
  awaitable<Result<std::string>> name_in(wire::NamePlace place, std::uint64_t ino);
  void add_directory(wire::DirectoryName directory);
  std::string known_path(std::uint64_t dir) const;

  Client& client_;
  const std::uint64_t top_, cut_;
  const Meter meter_;
  std::vector<wire::DirectoryName> inside_;
  /// This has a directory's place in `inside_`, or nothing if it lies outside. The top is not listed.
  std::map<std::uint64_t, std::optional<std::size_t>> known_;
  /// These directories were read on the way up and are not placed yet. A path_of() that has failed resumes with them.
  std::map<std::uint64_t, wire::Attr> unplaced_;
  DirectoryReader directories_{client_, cut_, top_};
  bool lacks_names_ = false;
};

inline bool is_directory(const wire::Attr& attr) {
  return attr.type() == wire::FILE_DIRECTORY;
}

std::string path_below(const std::string& dir, const std::string& name);

}  // namespace chordfs
