#pragma once
// Staging is the directory in which a round keeps all that its successor needs after an interruption. It lies in the
// mirror's top, is made when first needed, and is gone before the commit. Owner: a round. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "fuse/fs/filesystem.h"
#include "tools/mirror/sync/transfer.h"

namespace chordfs::mirror {

/// Returns empty attributes if there is no such name.
awaitable<Result<wire::Attr>> look_up(FileSystem& files, fs::EntryPlace place);
awaitable<Result<void>> set_flags(FileSystem& files, Ino ino, std::uint32_t flags);

class Staging {
 public:
  /// An entry's name is one of these letters and an inode number.
  enum class Kind : char {
    moved = 'm',       ///< This local inode has lost a name, and may get another.
    linked = 'l',      ///< This is the copy of a new inode of the source that has several names.
    checkpoint = 'c',  ///< This local file is done up to an offset.
    flags = 'f',       ///< This local inode gets its flags last, because they forbid changes.
  };

  /// This takes a directory away that is to be removed and empty, but has snapshots of its own.
  using SetAside = std::function<awaitable<Result<void>>(const fs::EntryPlace&, Ino)>;

  Staging(FileSystem& files, Transfer& transfer, fs::EntryPlace place, SetAside set_aside)
      : files_(files), transfer_(transfer), place_(std::move(place)), set_aside_(std::move(set_aside)) {}
  /// Finds the directory of an interrupted round.
  awaitable<Result<void>> open();

  awaitable<Result<fs::EntryPlace>> place_for(Kind kind, Ino ino);
  awaitable<Result<std::uint64_t>> checkpoint(Ino ino);
  awaitable<Result<void>> set_checkpoint(Ino ino, std::uint64_t offset);
  /// Lifts the immutable and append-only flags until close().
  awaitable<Result<void>> unlock(const wire::Attr& attr);
  awaitable<Result<void>> set_flags_last(Ino ino, std::uint32_t flags);

  /// Deletes what has not got a new name, sets the flags, and removes the directory.
  awaitable<Result<void>> close();

 private:
  /// A number is kept as the device number of a FIFO, so that it comes into being with its name.
  awaitable<Result<void>> put_number(fs::EntryPlace place, std::uint64_t number);
  using EachEntry = std::function<awaitable<Result<void>>(const fs::EntryPlace&, const wire::Attr&)>;
  awaitable<Result<void>> for_each_entry(Ino dir, EachEntry each);
  awaitable<Result<void>> remove_tree(const fs::EntryPlace& place, const wire::Attr& attr);

  FileSystem& files_;
  Transfer& transfer_;
  const fs::EntryPlace place_;
  const SetAside set_aside_;
  Ino dir_ = 0;
  bool is_resumed_ = false;
  Semaphore making_{1}, flagging_{1};
};

}  // namespace chordfs::mirror
