#pragma once
// This function chooses from the trash what existed at one moment. Whatever programs had removed before must stay away:
// SQLite takes a journal that is back for an unfinished transaction, and git a lock file for a running command. Pure.

#include <optional>
#include <vector>

#include "tools/cli/retention/removed.h"

namespace chordfs::cli {

/// Removals with less than this between them can be one deletion, as those of `rm -r` or of a loop in a shell are.
inline constexpr Duration kRunGap = 60s;
/// A file is temporary if the process that has made it removes it again within this time.
inline constexpr Duration kTemporaryFor = 10min;

struct RestoreChoice {
  std::vector<bool> chosen;  ///< This has an element for each item. One item at most is chosen for each name.
  std::int64_t moment = 0;
};

/// Without `at`, the moment is just before the last deletion began. That is what one process has removed, if that
/// process has removed the top directory and things in it. Otherwise it is what one user has removed without a pause,
/// and without making any of it meanwhile. Temporary files come back only if they are at the top.
RestoreChoice choose(const std::vector<Item>& items, std::optional<std::int64_t> at);

}  // namespace chordfs::cli
