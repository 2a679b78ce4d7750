#pragma once
// These are the actions of `chordfs mirror` on one directory. Thread: main's. Errors: the caller adds the directory.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/cli/frame/subcommand.h"
#include "tools/mirror/record.h"

namespace chordfs::cli {

struct MirrorAsked {
  static constexpr std::uint64_t kNotGiven = UINT64_MAX;

  std::vector<std::string> words;
  std::string path, argument;  ///< The argument is a token or a snapshot.
  std::string from;
  std::uint64_t every = kNotGiven, keep = kNotGiven, rate = kNotGiven;
  bool force = false, full = false, restart = false, json = false;
  Ino dir = 0;  ///< 0: the directory does not exist.
};

awaitable<Result<void>> mirror_add(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_set(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_sync(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_pause(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_resume(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_verify(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_demote(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_promote(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_rm(mirror::Site& site, const MirrorAsked& asked);
awaitable<Result<void>> mirror_release(mirror::Site& site, const MirrorAsked& asked);

}  // namespace chordfs::cli
