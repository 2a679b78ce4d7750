#pragma once
// The extended attributes of an inode's record. Their names are bytes, as Linux has them, so they are no protobuf map
// (but stand in the record as one would), and are in ascending order: equal inodes are equal bytes. Pure; any thread.

#include <algorithm>
#include <string>
#include <string_view>

#include "proto/wire/tree.pb.h"

namespace chordfs {

/// The place of the one of this name; end() of `all` if there is none.
auto find_xattr(auto& all, std::string_view name) {
  return std::ranges::find(all, name, &wire::Xattr::name);
}

inline bool has_xattr(const wire::Inode& inode, std::string_view name) {
  return find_xattr(inode.xattrs(), name) != inode.xattrs().end();
}

/// Replaces the one of this name, if there is one.
inline void put_xattr(wire::Inode& inode, std::string_view name, std::string value) {
  auto& all = *inode.mutable_xattrs();
  auto place = std::ranges::lower_bound(all, name, {}, &wire::Xattr::name);
  if (place == all.end() || place->name() != name) {
    const auto index = place - all.begin();
    all.Add()->set_name(std::string(name));
    place = all.begin() + index;
    std::rotate(place, all.end() - 1, all.end());
  }
  place->set_value(std::move(value));
}

/// False: there was none.
inline bool remove_xattr(wire::Inode& inode, std::string_view name) {
  auto& all = *inode.mutable_xattrs();
  auto found = find_xattr(all, name);
  if (found == all.end()) return false;
  all.erase(found);
  return true;
}

}  // namespace chordfs
