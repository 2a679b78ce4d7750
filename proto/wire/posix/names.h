#pragma once
// Names in a directory: their order in a listing, and in which arc each lies. Pure; any thread.
//
// The entries of a directory are ordered by the hash of their names. As long as they are few they lie in the arc of the
// directory's inode; one that grows is cut into partitions, ranges of hashes, which lie in arcs all over the ring
// (GIGA+, Patil and Gibson 2011). That changes neither the order nor a cookie.

#include <cstdint>
#include <string_view>

#include "proto/id/id.h"

namespace chordfs {

/// Cookies 0 to 15 are free for "." and "..", and for whatever else a mount wants to list first.
inline constexpr std::uint64_t kCookieFirst = 16;
/// Cookies have 63 bits, because off_t is signed. The few hashes above this (16 of 2^63) are cut down to it: they
/// collide, which costs nothing, since colliding names are told apart by the name that follows the hash in the key.
inline constexpr std::uint64_t kNameHashMax = (std::uint64_t{1} << 63) - 1 - kCookieFirst;

/// Whether an entry of a directory can be called so.
bool is_name(std::string_view name);

/// The upper 63 bits of SHA-256 of the name, at most kNameHashMax.
std::uint64_t name_hash(std::string_view name);
inline std::uint64_t cookie_of(std::uint64_t hash) {
  return hash + kCookieFirst;
}
/// The lowest hash whose cookie is above `cookie`.
inline std::uint64_t hash_after(std::uint64_t cookie) {
  return cookie < kCookieFirst ? 0 : cookie - kCookieFirst + 1;
}

/// The arc of the partition of this directory that begins at hash `from`. The first is in the inode's arc.
ArcNumber arc_of_partition(const ArcMap& arcs, std::uint64_t dir, std::uint64_t from);

}  // namespace chordfs
