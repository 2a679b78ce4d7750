#pragma once
// A mount with a write delegation sets mode, owner and access time in its cache. If it is silent, the delegation is
// revoked, and others may set these attributes too. Theirs are newer, so the mount's commit must leave them alone.
// Pure; any thread.

#include <cstdint>

#include "proto/tree/records/state.h"
#include "proto/wire/features.h"

namespace chordfs::tree {

enum Attribute : std::uint8_t { kModeSet = 1, kUidSet = 2, kGidSet = 4, kAtimeSet = 8 };

/// Ends the inode's delegation although its holder may have uncommitted changes.
inline void revoke_delegation(State& state, wire::Inode& inode) {
  if (supports(state.level(), feature::kRevokedAttributes) && inode.attr().type() == wire::FILE_REGULAR) {
    inode.set_revoked_at(inode.attr().version());
    inode.clear_set_since_revoked();
  }
  state.set_writer(inode, 0);
}

/// Returns false if the attribute has a newer value than the one that a mount has cached at this version. With 0 the
/// value was not cached.
inline bool admit_attribute(wire::Inode& inode, Attribute attribute, std::uint64_t cached_at = 0) {
  if (cached_at != 0 && cached_at <= inode.revoked_at()) return (inode.set_since_revoked() & attribute) == 0;
  if (inode.revoked_at() != 0) inode.set_set_since_revoked(inode.set_since_revoked() | attribute);
  return true;
}

}  // namespace chordfs::tree
