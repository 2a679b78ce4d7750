#pragma once
// These functions connect a command to the two rings of a mirror. Thread: main's.

#include <filesystem>
#include <functional>
#include <string>

#include "tools/cli/frame/subcommand.h"
#include "tools/mirror/record.h"

namespace chordfs::cli {

/// Keys of other rings lie apart from the user's own, so that no other command takes the primary for its ring.
std::filesystem::path mirror_keys(Ino source_dir);
Result<void> check_mirror_key(const wire::Mirror& mirror);

/// Runs the work in a session of its own with the ring of `client`.
awaitable<Result<void>> with_site(RingClient& client, const Shared& shared,
                                  std::function<awaitable<Result<void>>(mirror::Site&)> work);

/// This is `chordfs mirror run`. It ends only by a signal.
awaitable<Result<int>> serve_mirrors(RingClient& client, Shared shared);

/// With a `dir` other than 0, it shows only that directory.
awaitable<Result<int>> show_mirrors(RingClient& client, Ino dir, bool as_json);
std::string progress_text(const wire::Mirror::Progress& progress);

}  // namespace chordfs::cli
