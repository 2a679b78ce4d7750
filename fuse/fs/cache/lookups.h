#pragma once
// Lookups: whether programs look up the names of a directory one after another, so that it is worth fetching its
// entries by the page. The first page is small, each later one twice as large. A directory of up to kEntriesWhole
// entries comes whole; of a larger one, and of one that was fetched before, the next page comes only if the last one
// was of use. Pure. Owner: Core. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

inline constexpr std::uint32_t kEntriesFirst = 128, kEntriesAtOnce = 1024, kEntriesWhole = 4096;
/// So many names that an arc was asked for cost about as much as a page.
inline constexpr int kUnknownFirst = 2, kUnknownMax = 4096;
/// The same for a page without attributes.
inline constexpr std::uint32_t kInVainPerPage = 8;
/// Contents of small files that come with one page, if programs open what they look up.
TUNABLE(std::uint32_t, kContentsPerPage, 256U << 10, 1024);

class Lookups {
 public:
  struct Page {
    std::uint64_t after = 0;  ///< A cookie; 0: from the first entry on.
    std::uint32_t entries = 0;
    std::uint32_t contents_max = 0;  ///< Bytes; 0: none are wanted.
  };

  /// A program looks up a name that this mount does not know. Returns the page that is worth fetching first. `parent`:
  /// of the directory, or 0.
  std::optional<Page> unknown(Ino dir, Ino parent = 0) {
    if (!directories_.contains(dir)) {
      const bool walk = is_walk(parent);
      directories_.put(dir,
                       {.wait = walk ? 1 : kUnknownFirst, .opens = walk && opens_below_ == parent, .parent = parent});
    }
    auto& one = *directories_.find(dir);
    if (++one.unknown < one.wait) return std::nullopt;
    const bool was_of_use = one.known >= one.unknown;
    const bool is_news = one.fetched < kEntriesWhole;
    one.wait = was_of_use || is_news ? kUnknownFirst : std::min(2 * one.wait, kUnknownMax);
    one.known = one.unknown = 0;
    return Page{one.after, one.entries, one.opens ? kContentsPerPage : 0};
  }
  /// What a name stands for; 0: for nothing. `known`: no arc was asked.
  void found(Ino dir, Ino ino, bool known) {
    found_ = {dir, ino};
    if (auto* one = known ? directories_.find(dir) : nullptr) ++one->known;
  }
  /// Returns true if the last lookup was in this directory, so that the attributes of a listing are likely to be used.
  bool follow_listing(Ino dir) const { return found_.dir == dir; }
  /// An arc was asked for a name that is not there. True: a page of names is worth fetching, to know which others are
  /// not.
  bool in_vain(Ino dir) {
    auto* one = directories_.find(dir);
    return one && ++one->in_vain % kInVainPerPage == 0;
  }
  /// A page has come: the next one begins after `after`. `end`: there is none.
  void fetched(Ino dir, std::uint32_t entries, std::uint64_t after, bool end) {
    auto* one = directories_.find(dir);
    if (!one) return;
    one->fetched = end ? kEntriesWhole : one->fetched + entries;
    one->after = end ? 0 : after;
    one->entries = std::min(2 * one->entries, kEntriesAtOnce);
  }
  /// A program opens a file.
  void opened(Ino ino) {
    if (found_.ino != ino || ino == 0) return;
    auto* one = directories_.find(found_.dir);
    if (!one) return;
    one->opens = true;
    opens_below_ = one->parent;
  }

 private:
  static constexpr std::size_t kDirectoriesMax = 1000;
  /// Who has been in so many directories side by side goes through all of them, and looks at everything there.
  static constexpr int kSiblingsFirst = 2;

  bool is_walk(Ino parent) {
    if (parent == 0) return false;
    const auto* seen = siblings_.find(parent);
    const auto before = seen ? *seen : 0;
    siblings_.put(parent, before + 1);
    return before >= kSiblingsFirst;
  }

  struct Directory {
    int known = 0, unknown = 0;  ///< Since the last page.
    int wait = kUnknownFirst;    ///< For so many unknown names.
    std::uint32_t entries = kEntriesFirst;
    std::uint32_t fetched = 0, in_vain = 0;
    std::uint64_t after = 0;
    bool opens = false;  ///< What is found there.
    Ino parent = 0;
  };
  struct Found {
    Ino dir = 0, ino = 0;
  };
  Lru<Ino, Directory> directories_{kDirectoriesMax};
  Lru<Ino, int> siblings_{kDirectoriesMax};  ///< Directories that were entered, by their parent.
  Ino opens_below_ = 0;                      ///< The parent of the directory in which a file was opened last.
  Found found_;                              ///< Last.
};

}  // namespace chordfs::fs
