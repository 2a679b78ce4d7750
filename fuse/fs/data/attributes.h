#pragma once
// Attributes: lookups, attributes, listings, symbolic links' targets. Owner: FileSystem. Thread: the Runtime's.

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/directory_read_ahead.h"
#include "fuse/fs/data/write_behind.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

TUNABLE(std::size_t, kEntriesPerPageMax, kDirEntriesPerPageMax, 2);
inline constexpr Duration kUsageAge = 1s;

class Attributes {
 public:
  Attributes(Core& core, WriteBehind& writes, DirectoryReadAhead& read_ahead)
      : core_(core), writes_(writes), read_ahead_(read_ahead) {}

  /// "." is the inode itself, also if it is a file, and ".." a directory's parent: the kernel asks like this for the
  /// inode that a file handle of NFS names. bad_handle: the inode was removed.
  awaitable<Result<wire::Attr>> lookup(EntryPlace place);
  awaitable<Result<wire::Attr>> get(Ino ino);
  awaitable<Result<wire::Attr>> set(Ino ino, SetAttributes set, CallNumber call);
  awaitable<Result<std::string>> read_link(Ino ino);
  awaitable<Result<std::vector<DirectoryEntry>>> read_directory(Ino dir, std::uint64_t cookie, std::size_t entries_max,
                                                                bool plus);
  /// Of the inode's storage class, or less where it lies below a quota. The trash counts as free.
  awaitable<Result<Usage>> usage(Ino ino);
  /// Fails with disk_full if the class has no room for so many more bytes.
  awaitable<Result<void>> check_free_space(ClassNumber number, std::uint64_t bytes);

  /// What stands at a place, from the directory's arc; `attr` if that arc has the inode too.
  struct Entry {
    Found found;
    std::optional<wire::Attr> attr;
  };
  awaitable<Result<Entry>> entry(EntryPlace place);

 private:
  /// A page of a directory that is on its way.
  struct Fetch {
    wire::ReadDir page;
    Signal ended;
  };

  enum class SlowNodes : std::uint8_t { left_out, counted };
  struct KnownUsage {
    Usage usage;
    SlowNodes with = SlowNodes::left_out;
    Time at = Time::min();
  };
  awaitable<Result<Usage>> usage_of_class(ClassNumber number, SlowNodes slow);

  struct Guess {
    Ino ino = 0;  ///< 0: none was made.
    OneShot<Result<wire::Attr>> attr;
  };
  /// Fetches a page of the directory for the lookups that follow.
  awaitable<void> fetch(Ino dir, Lookups::Page page);
  /// The same without attributes: for a listing that will come to it, or for lookups of names that are not there.
  awaitable<void> fetch_names(Ino dir, std::uint64_t after, std::uint32_t count);
  awaitable<Result<wire::QueryAnswer>> fetch(wire::Query page);
  /// If a page of the directory is on its way, it may have the answer to this question.
  awaitable<std::optional<Result<wire::QueryAnswer>>> known_soon(Ino dir, const wire::Query& query);
  awaitable<Result<wire::Attr>> by_number(Ino ino, bool parent);
  /// For a name that no entry has.
  awaitable<Result<wire::Attr>> list_of_snapshots(EntryPlace place);
  Guess guess(const EntryPlace& place);
  awaitable<void> fetch(Ino ino, OneShot<Result<wire::Attr>> attr);
  awaitable<Result<wire::Attr>> resize(std::shared_ptr<InodeState> inode, wire::SetAttr set, CallNumber call,
                                       std::uint64_t epoch);
  /// The attributes afterwards as the arc has them, without what is unsent.
  awaitable<Result<wire::Attr>> send(wire::SetAttr set, Purpose purpose);

  Core& core_;
  WriteBehind& writes_;
  DirectoryReadAhead& read_ahead_;
  std::map<Ino, std::shared_ptr<Fetch>> fetching_;  ///< By directory: notified when its page has come.
  std::map<ClassNumber, KnownUsage> usages_;
  Time walk_failed_at_ = Time::min();
  Semaphore asking_usage_{1};
};

}  // namespace chordfs::fs
