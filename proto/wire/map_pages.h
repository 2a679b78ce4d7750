#pragma once
// MapPages makes the queries that read a range of a file's extent map, one page after the other. The caller sends them,
// because mounts, commands and fsck reach an arc in different ways. Pure; any thread.

#include <cstdint>

#include "proto/wire/limits.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

class MapPages {
 public:
  struct Range {
    std::uint64_t from = 0, to = kFileBytesMax;
  };
  MapPages(std::uint64_t ino, Range range) : ino_(ino), left_(range) {}

  bool has_next() const { return left_.from < left_.to; }
  /// The next page begins at this offset.
  std::uint64_t offset() const { return left_.from; }

  wire::Query next() const {
    wire::Query query;
    auto& read = *query.mutable_read_map();
    read.set_ino(ino_);
    read.set_offset(left_.from);
    read.set_length(left_.to - left_.from);
    return query;
  }

  /// Call this with the answer to next().
  void advance(const wire::QueryAnswer& page) {
    const auto& extents = page.extents();
    left_.from = page.end() || extents.empty() ? left_.to : extents.rbegin()->offset() + extents.rbegin()->length();
  }

 private:
  std::uint64_t ino_;
  Range left_;
};

}  // namespace chordfs
