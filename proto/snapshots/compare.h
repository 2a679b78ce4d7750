#pragma once
// These functions answer "is this file unchanged?" for diffs, restores and mirrors. Times of access, the ctime, and the
// number of names are no part of a file. Thread: the Runtime's. Errors: those of TreeView, and of reading blocks.

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/tunable.h"
#include "proto/snapshots/tree_view.h"

namespace chordfs {

/// Returns words such as "mode" or "quota".
std::vector<std::string_view> differing_attributes(const wire::Attr& a, const wire::Attr& b);
/// Returns true if both are one inode, and nothing has happened to it in between. Otherwise it may still be equal.
bool is_untouched(const wire::Attr& older, const wire::Attr& newer);

/// An inode, as a view has listed it.
struct ViewedInode {
  TreeView& view;
  const wire::Attr& attr;
};

using Xattrs = std::map<std::string, std::string>;
/// These are the parts of an inode that a listing does not bring.
struct Details {
  std::string target;
  Xattrs xattrs;

  friend bool operator==(const Details&, const Details&) = default;
};
awaitable<Result<Details>> read_details(ViewedInode inode);

TUNABLE(std::uint64_t, kComparedBytesMax, 256U << 10, 4096);
/// Compares the bytes of two extents or holes of one length, which is at most kComparedBytesMax.
using CompareBytes = std::function<awaitable<Result<bool>>(const wire::Extent&, const wire::Extent&)>;
/// Returns "holes", "contents" or nothing for two regular files of one size.
awaitable<Result<std::string_view>> differing_contents(ViewedInode a, ViewedInode b, CompareBytes compare);
/// A hole reads as no bytes, which equal any number of zeros.
bool are_same_bytes(const Bytes& a, const Bytes& b);

/// Compares two inodes of one ring in everything but a directory's entries. It reads only bytes that they do not share.
/// An inode that has gone meanwhile equals nothing.
awaitable<Result<bool>> are_equal(ViewedInode a, ViewedInode b);

}  // namespace chordfs
