#pragma once
// LegacyBlocks is the only way into this folder: the block path of rings that are not upgraded, in which an arc's
// members store its blocks. An arc may get its first placement table at any moment, and its members may be no holders
// then. So an Outcome either ends the request, or has the table with which it is to be repeated.
//
// Owner: BlockService; Arcs starts and stops it. Thread: the Runtime's. Errors: those of Replicator and of the hooks.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/arc/replica_blocks.h"
#include "daemon/legacy/replicator.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

class LegacyBlocks final : public ReplicaBlocks {
 public:
  using Table = std::shared_ptr<const PlacementTable>;
  template <class T>
  struct Outcome {
    Result<T> result;
    Table table = nullptr;
  };
  struct Hooks {
    std::function<BlockCustody(ArcNumber)> custody;
    /// Returns true if arcs may have placement tables, which then decide when this node's blocks go.
    std::function<bool()> may_have_tables;
    /// Returns the arc's current table, or null if it has none.
    std::function<awaitable<Result<Table>>(ArcNumber)> fetch_table;
  };

  LegacyBlocks(Runtime& runtime, Arcs& arcs, BlockStore& store, Hooks hooks);

  void start() override { replicator_.start(); }
  awaitable<void> stop() override { return replicator_.stop(); }
  void changed(ArcNumber arc) override { replicator_.changed(arc); }
  awaitable<Result<bool>> make_complete(ArcNumber arc, Replica member) override {
    return replicator_.make_complete(arc, std::move(member));
  }
  bool is_up_to_date(ArcNumber arc, const Replica& member) const override {
    return replicator_.owes_nothing(arc, member);
  }
  bool may_lack_blocks(ArcNumber arc) const override { return replicator_.may_lack_blocks(arc); }
  std::uint64_t bytes_left_at(const Arc& arc, const Replica& member) const override;
  bool has_blocks(ArcNumber arc) const override { return !hooks_.may_have_tables() && !store_.usage(arc).is_empty(); }
  awaitable<void> hand_over(ArcPtr arc) override;

  bool is_just_deleted(ArcNumber arc, const std::string& block) const { return replicator_.dropped(arc, block); }

  // ---- From clients ----

  awaitable<Outcome<void>> put(wire::PutBlock put, Bytes contents);
  awaitable<Outcome<BlockPart>> get(wire::GetBlock get);
  awaitable<Outcome<void>> drop(ArcNumber arc, std::vector<std::string> blocks);

  // ---- From other members ----

  awaitable<Result<void>> put_here(wire::PutBlock put, Bytes contents) {
    return replicator_.put_here(std::move(put), std::move(contents));
  }
  awaitable<Result<void>> drop_here(ArcNumber arc, std::vector<std::string> blocks) {
    return replicator_.drop(arc, std::move(blocks), Replicator::Drop::passed_on);
  }

  /// Answers a BlockSumsRequest or CompareBlocks.
  awaitable<Result<Reply>> compare(wire::Request request);

 private:
  template <class T>
  awaitable<Outcome<T>> unless_table_appeared(ArcNumber arc, Result<T> result);
  std::optional<Replicator::Members> members_of(ArcNumber number) const;
  awaitable<Result<void>> erase_blocks(ArcPtr arc);

  Runtime& runtime_;
  Arcs& arcs_;
  BlockStore& store_;
  const Hooks hooks_;
  Replicator replicator_;
};

}  // namespace chordfs
