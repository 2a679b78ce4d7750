#pragma once
// LockPages stores the locks of one kind on one inode in records of several locks each, so that one more lock costs the
// same however many there are, and many are removed with few records. Locks are sorted by their end, session and owner.
// A page's key is the highest such triple that belongs on it, and the last page has the highest possible key.
//
// Pure functions over records; any thread. Limits: kLocksPerPage.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/tunable.h"
#include "proto/state/state_machine.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

TUNABLE(std::size_t, kLocksPerPage, 64, 2);

class LockPages {
 public:
  using Locks = std::vector<wire::FileLock>;

  LockPages(std::uint64_t ino, wire::FileLock::Kind kind) : ino_(ino), kind_(kind) {}

  /// In order, from the first that ends at `end` or later, until `visit` returns false.
  void scan(const Records& records, std::uint64_t end, const std::function<bool(const wire::FileLock&)>& visit) const;
  /// `gone`: locks that are there, in order.
  void erase(MutableRecords& records, const Locks& gone) const;
  /// No lock may be there yet at its place.
  void put(MutableRecords& records, const wire::FileLock& lock) const;

  /// Removes all locks, or those of one session.
  void drop(MutableRecords& records, std::optional<std::uint64_t> session) const;

  static bool is_page(std::string_view key, std::string_view value);

 private:
  struct Page;
  /// The one on which this lock belongs; empty if it is not there yet.
  Page page_of(const Records& records, const wire::FileLock& lock) const;
  static void write(MutableRecords& records, const Page& page);

  std::uint64_t ino_;
  wire::FileLock::Kind kind_;
};

}  // namespace chordfs::tree
