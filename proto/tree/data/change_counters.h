#pragma once
// Change counters tell a returning mount which fields of an inode other sessions have changed. They work like NFSv4's
// change attribute, but for each field, and a session's own changes do not count against it: its journal was made
// before it knew which versions those would get. Pure; any thread.
//
// Limits: each field keeps the last change of two sessions, which is enough to name the last by any other.

#include <bitset>
#include <cstdint>

#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

namespace field {
/// The numbers are stored, as positions in ChangeCounters.versions.
enum Index : std::uint8_t { kContents, kMtime, kMode, kUid, kGid, kFlags, kCount };
}  // namespace field
using Fields = std::bitset<field::kCount>;

/// Returns the fields that the step sets. `before` has the attributes that it finds.
Fields fields_set_by(const wire::Step& step, const wire::Attr& before);
/// Records that the session has changed these fields, and so made the inode's present version.
void count_change(wire::Inode& inode, std::uint64_t session, Fields fields);

/// Returns the version after which all changes are counted.
std::uint64_t counted_from(const wire::Inode& inode);
/// Returns a version after which no other session has changed a field. The session's own changes leave it as it is.
std::uint64_t base_version(const wire::Inode& inode, std::uint64_t session);
/// Returns the fields that other sessions have changed after this version.
Fields changed_by_others(const wire::Inode& inode, std::uint64_t session, std::uint64_t version);

}  // namespace chordfs::tree
