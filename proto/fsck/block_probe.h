#pragma once
// A BlockProbe checks that the blocks which extents name exist, and have the length and checksum that the extents
// state. Comparing the holders cannot find either fault: when all of them have lost or replaced a block, they agree. It
// reads one byte of a block at each holder, and the whole block only if that leaves a doubt.
//
// Owner: check_ring(). Thread: the Runtime's. Errors: those of ends_check().

#include <map>
#include <memory>
#include <set>

#include "proto/client/ring_client.h"
#include "proto/fsck/record_scan.h"
#include "proto/wire/placement_table.h"

namespace chordfs::fsck {

class BlockProbe {
 public:
  /// `findings` has those of the scrub, and gains the first lost block of each file. `silent` are nodes that are not
  /// asked any more, and gains those that do not answer.
  BlockProbe(RingClient& client, ArcQueries& arcs, std::set<std::string>& silent, std::vector<Finding>& findings);

  awaitable<Result<void>> check(const NamedBlocks& blocks);

 private:
  using Block = wire::CheckPage::Block;
  struct Answers {
    bool is_readable = false;             ///< Enough holders have what the extent states.
    std::vector<std::string> wrong = {};  ///< These nodes have something else.
  };

  awaitable<Result<void>> probe(const Block& block);
  awaitable<Result<Answers>> ask_holders(const Block& block, ArcNumber arc);
  awaitable<Result<Answers>> ask_leader(const Block& block, ArcNumber arc);
  awaitable<Result<bool>> is_lost(const Block& block);
  awaitable<Result<bool>> is_still_named(const Block& block);

  RingClient& client_;
  ArcQueries& arcs_;
  std::set<std::string>& silent_;
  std::vector<Finding>& findings_;
  std::set<std::string> damaged_;  ///< The scrub could not read a shard of these blocks.
  std::map<TableId, std::shared_ptr<const PlacementTable>> tables_;
  std::set<ArcNumber> unreadable_;                 ///< A block of these arcs could not be checked.
  std::set<std::pair<std::uint64_t, bool>> lost_;  ///< Inodes, and whether the loss is in an old version.
};

}  // namespace chordfs::fsck
