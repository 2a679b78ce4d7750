#pragma once
// PutBlock, GetBlock and DropBlock each carry several requests, which released versions tell apart by flags. This
// header decodes the flags. Pure; any thread.

#include <cstdint>

#include "proto/wire/rpc.pb.h"
#include "proto/wire/table_id.h"

namespace chordfs {

enum class PutKind : std::uint8_t {
  via_leader,      ///< A client without a placement table has sent the block to the arc's leader.
  via_holder,      ///< The receiver is to store the block on all holders.
  shard,           ///< The receiver is to store one replica or fragment.
  legacy_replica,  ///< The same in an arc without a placement table.
};

inline PutKind kind_of(const wire::PutBlock& put) {
  if (!put.passed_on()) return put.direct() ? PutKind::via_holder : PutKind::via_leader;
  return put.version() == 0 && table_in(put).is_default() ? PutKind::legacy_replica : PutKind::shard;
}

enum class GetKind : std::uint8_t {
  range,             ///< A range of the block, from wherever it lies.
  stored_shard,      ///< A range of a replica or fragment on the receiver's disks.
  rebuilt_fragment,  ///< The receiver is to compute a fragment from the others.
  inventory,         ///< The list of the receiver's shards of the block.
};

inline GetKind kind_of(const wire::GetBlock& get) {
  if (get.inventory()) return GetKind::inventory;
  if (get.here()) return GetKind::stored_shard;
  return get.shard() != 0 ? GetKind::rebuilt_fragment : GetKind::range;
}

enum class DropKind : std::uint8_t {
  proposal,        ///< The leader is to ask the arcs of the blocks' inodes first.
  decided,         ///< The leader is to delete the blocks on all holders.
  shards,          ///< The receiver is to delete its own shards.
  legacy_replica,  ///< The same in an arc without a placement table.
};

inline DropKind kind_of(const wire::DropBlock& drop) {
  if (!drop.passed_on()) return drop.decided() ? DropKind::decided : DropKind::proposal;
  return drop.to().empty() && table_in(drop).is_default() ? DropKind::legacy_replica : DropKind::shards;
}

}  // namespace chordfs
