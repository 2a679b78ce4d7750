#pragma once
// LegacyBlocks is the node's only way to the block path of rings that are not upgraded, in which an arc's members keep
// its blocks (daemon/arc/copies). An arc may get its first placement table at any moment, and its members may be no
// holders then. So an Outcome either ends the request, or has the table with which it is to be repeated.
//
// Owner: BlockService. Thread: the Runtime's. Errors: those of Copies and TableCache.

#include <string>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/blocks/table_cache.h"

namespace chordfs {

class LegacyBlocks {
 public:
  template <class T>
  struct Outcome {
    Result<T> result;
    TablePtr table = nullptr;
  };

  /// `is_upgraded` tells whether arcs may get tables, and must outlive this.
  LegacyBlocks(Arcs& arcs, TableCache& tables, const bool& is_upgraded)
      : arcs_(arcs), tables_(tables), is_upgraded_(is_upgraded) {}

  BlockCustody custody(ArcNumber arc) const;

  /// The arc's blocks on this node have changed, or it has got or lost its table.
  void changed(ArcNumber arc) { arcs_.copies().changed(arc); }
  bool is_just_deleted(ArcNumber arc, const std::string& block) const { return arcs_.copies().dropped(arc, block); }

  // ---- From clients ----

  awaitable<Outcome<void>> put(wire::PutBlock put, Bytes contents);
  awaitable<Outcome<BlockPart>> get(wire::GetBlock get);
  awaitable<Outcome<void>> drop(ArcNumber arc, std::vector<std::string> blocks);

  // ---- From other members ----

  awaitable<Result<void>> put_here(wire::PutBlock put, Bytes contents) {
    return arcs_.copies().put_here(std::move(put), std::move(contents));
  }
  awaitable<Result<void>> drop_here(ArcNumber arc, std::vector<std::string> blocks) {
    return arcs_.copies().drop(arc, std::move(blocks), Copies::Drop::passed_on);
  }

  /// Answers a BlockSumsRequest or CompareBlocks.
  awaitable<Result<Reply>> compare(wire::Request request);

 private:
  template <class T>
  awaitable<Outcome<T>> unless_table_appeared(ArcNumber arc, Result<T> result);

  Arcs& arcs_;
  TableCache& tables_;
  const bool& is_upgraded_;
};

}  // namespace chordfs
