#pragma once
// This function chooses from the trash what existed at one moment. Whatever programs had removed before must stay away:
// SQLite takes a journal that is back for an unfinished transaction, and git a lock file for a running command. Pure.

#include <deque>
#include <optional>
#include <vector>

#include "tools/cli/retention/removed.h"

namespace chordfs::cli {

/// Removals with less than this between them can be one deletion, as those of `rm -r` or of a loop in a shell are.
inline constexpr Duration kRunGap = 60s;
/// A file is temporary if the process that has made it removes it again within this time.
inline constexpr Duration kTemporaryFor = 10min;

/// The choice needs only this of an Item, so that millions fit into memory.
struct ItemFacts {
  static constexpr std::size_t kTop = ~std::size_t{0};
  static ItemFacts of(const Item& item, std::size_t parent);

  std::size_t parent = kTop;  ///< Its place in the list, which is an earlier one.
  Ino ino = 0;
  std::uint64_t name = 0, process = 0;  ///< The name is hashed.
  std::int64_t at = 0, born = 0;
  std::uint32_t uid = 0;
  std::uint16_t arc = 0;
  bool is_removed : 1 = false, is_directory : 1 = false, name_in_use : 1 = false, by_creator : 1 = false;
};

struct RestoreChoice {
  std::vector<bool> chosen;  ///< This has an element for each item. One item at most is chosen for each name.
  std::int64_t moment = 0;
  std::size_t temporary = 0;  ///< So many removals since about the moment were left out as temporary files.
};

/// Without `at`, the moment is just before the last deletion began. That is what one process has removed, if that
/// process has removed the top directory and things in it. Otherwise it is what one user has removed without a pause,
/// and without making any of it meanwhile. Temporary files come back only if they are at the top.
RestoreChoice choose(const std::deque<ItemFacts>& items, std::optional<std::int64_t> at);

}  // namespace chordfs::cli
