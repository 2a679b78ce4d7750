#pragma once
// `chordfs recover` may undo one half of a change that spans two arcs. repair_links() makes entries and inodes agree
// again, as e2fsck does: it believes the entries, and never lowers a link count, so no file is freed.
//
// Thread: the Runtime's. Errors: those of ends_check(), and unavailable if some arc could not be read.
// Limits: memory grows with the number of directories and of broken links.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "proto/fsck/ring_check.h"

namespace chordfs::fsck {

struct RepairedLinks {
  std::size_t removed = 0;  ///< These entries had no inode, or were the second name of a directory.
  std::size_t adopted = 0;  ///< These entries were unknown to their inodes.
  std::size_t found = 0;    ///< These links had no entry, and have one in `lost_and_found` now.
  std::string lost_and_found = {};
  std::vector<Error> refusals = {};         ///< Each stands for a link that is still broken.
  std::vector<std::string> unchecked = {};  ///< As in Report.
};

/// Removes the entry if it names this inode, and leaves the inode as it is.
awaitable<Result<void>> remove_entry(Client& client, std::uint64_t dir, std::string name, std::uint64_t ino);

/// The client needs a session. It can be repeated, and programs may use the ring meanwhile.
awaitable<Result<RepairedLinks>> repair_links(Client& client, Options options = {});

}  // namespace chordfs::fsck
