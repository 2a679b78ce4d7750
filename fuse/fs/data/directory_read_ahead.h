#pragma once
// DirectoryReadAhead serves programs that read one file of a directory after another, such as `grep -r`, tar and git.
// It fetches the contents or maps of the next files with a page of the listing, and their blocks in parallel.
//
// A page is fetched only under a lease on the directory, so it recalls no delegation. Errors are left to the reads.
// Owner: FileSystem. Thread: the Runtime's.
// Limits: a page has kFilesAhead files at most, and its blocks half of CacheSizes::ahead_bytes. The PrefetchBudget
// pays for both.

#include <cstdint>
#include <memory>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/reader.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

TUNABLE(std::uint32_t, kFilesAhead, 64, 2);

class DirectoryReadAhead {
 public:
  DirectoryReadAhead(Core& core, Reader& reader) : core_(core), reader_(reader) {}

  /// A program lists the directory from its start. If programs are reading through a tree, this fetches the first page
  /// with contents.
  awaitable<void> before_listing(Ino dir);
  /// A program opens the file. When this returns, its contents may be cached.
  awaitable<void> before_open(Ino file);
  /// A program begins to read the file.
  void note_read(const wire::Attr& file);

 private:
  static constexpr std::size_t kDirectoriesMax = 256;

  struct Directory {
    /// The pages have covered the names with cookies in (after, to], and the last one began behind `last_after`.
    std::uint64_t after = 0, last_after = 0, to = 0;
    std::uint32_t pages = 0;
    std::uint32_t hits = 0;                      ///< So many files were read from the pages.
    std::shared_ptr<Signal> fetching = nullptr;  ///< This is notified when the page in flight has come.

    bool covers(std::uint64_t cookie) const { return cookie > after && cookie <= to; }
  };
  awaitable<void> fetch(Ino dir, std::uint64_t after);
  /// Returns true if a read after this answer needs no request of its own.
  bool has_contents(const wire::QueryAnswer& open) const;

  Core& core_;
  Reader& reader_;
  Lru<Ino, Directory> directories_{kDirectoriesMax};
  Ino last_file_ = 0, last_dir_ = 0;
  std::uint32_t reads_in_a_row_ = 0;  ///< So many different files of `last_dir_` were read last.
  /// So many more directories get a page before any of their files is read. Hits renew this.
  int credit_ = 0;
};

}  // namespace chordfs::fs
