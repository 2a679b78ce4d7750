#pragma once
// `chordfs recover` may undo half of a change that spans two arcs. That leaves a name whose inode is gone, or does not
// know of it. No call of a FileSystem removes such a name properly. Thread: the Runtime's. Errors: those of Client.

#include <cstdint>
#include <string>
#include <vector>

#include "proto/client/client.h"

namespace chordfs::mirror {

struct BrokenName {
  std::uint64_t dir = 0, ino = 0;
  std::string name;
};

/// Reads the whole tree. Nobody else may change it meanwhile.
awaitable<Result<std::vector<BrokenName>>> find_broken_names(Client& client, std::uint64_t top);
/// Removes the names, and leaves their inodes alone. It needs a session.
awaitable<Result<void>> remove_broken_names(Client& client, const std::vector<BrokenName>& names);

}  // namespace chordfs::mirror
