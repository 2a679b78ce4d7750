#pragma once
// Listings: pages of directories with attributes, as arcs gave them. What a page tells of one name or inode is looked
// for in the page itself: most of it nobody ever asks for, and to write each entry into tables of its own takes longer
// than to fetch it.
//
// Owner: Answers, which knows whether a page still counts. Thread: the Runtime's. Limits: the bytes that it is given.

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/id/id.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

class Listings {
 public:
  explicit Listings(std::size_t bytes_max) : pages_(bytes_max) {}

  struct Page {
    Ino dir = 0;
    std::uint64_t after = 0;  ///< The cookie behind which it begins.
    ArcNumber arc = 0;        ///< That leases it.
    std::uint64_t since = 0;  ///< By the clock of Answers.
    std::shared_ptr<const wire::QueryAnswer> answer;
  };
  /// An entry of a page. `entry` null: there is none. Valid until the next put().
  struct Place {
    const Page* page = nullptr;
    const wire::DirEntry* entry = nullptr;
  };

  /// What follows a cookie: the page's entries from `from` on. `page` null: unknown.
  struct Run {
    const Page* page = nullptr;
    int from = 0;
  };

  void put(Page page);
  Run after(Ino dir, std::uint64_t cookie);
  Place find(Ino dir, std::string_view name);
  Place find(Ino ino);
  /// The name stands for something else now, or for nothing.
  void forget(Ino dir, std::string_view name);

 private:
  struct At {
    std::uint64_t page = 0;
    int entry = 0;
  };
  template <class Index, class Key>
  Place at(Index& index, const Key& key);

  Lru<std::uint64_t, Page> pages_;
  std::uint64_t last_page_ = 0;
  // Also of pages that have gone, until there are too many of these.
  boost::unordered_flat_map<std::pair<Ino, std::uint64_t>, At> names_;  ///< By directory and cookie.
  boost::unordered_flat_map<Ino, At> inodes_;
  boost::unordered_flat_map<std::pair<Ino, std::uint64_t>, At> starts_;  ///< Pages, by what they begin behind.
};

}  // namespace chordfs::fs
