#pragma once
// Garbage: blocks that no file names and none ever will: those that a writer uploaded and never committed, and replicas
// of deleted blocks on a node that missed the deletion. A node asks the arcs of their inodes about its blocks
// (proto/tree/lifetime/housekeeping.h says what may go), and has garbage quarantined on all holders.
//
// It asks often about the blocks that it has not yet heard to be named. It asks about all blocks of an arc once more
// after its own start, and after the arc's holders have changed: the nodes with the tombstone of a block may be gone.
//
// No lock, no clock: what the answer rests on is for ever. An answer that is late, or lost, costs nothing but time.
//
// Owner: Node. Thread: the Runtime's. start(), and stop() before destruction.
// Limits: kBlocksAsked blocks in one question, one question at a time and kQuestionPause between two, kBlocksCollected
// identifiers in memory.

#include <map>
#include <string>
#include <vector>

#include "daemon/store/blocks/block_store.h"
#include "proto/base/task.h"
#include "proto/base/tunable.h"
#include "proto/client/ring_client.h"

namespace chordfs {

inline constexpr Duration kQuestionPause = 20ms;
TUNABLE(std::size_t, kBlocksAsked, 1000, 2);
TUNABLE(std::size_t, kBlocksCollected, 100'000, 8);

class Garbage {
 public:
  /// `every` is the pause between two looks for arcs whose holders have changed. New blocks are asked about up to
  /// twenty times as often. `epoch_of` returns that of a placement table, or 0 without one. Then a node can miss
  /// a deletion unnoticed, so it keeps asking about all blocks of the arc.
  Garbage(Runtime& runtime, BlockStore& blocks, RingClient& client, Duration every,
          std::function<std::uint64_t(TableId)> epoch_of);

  void start();
  awaitable<void> stop();

 private:
  using Questions = std::map<ArcNumber, std::vector<std::string>>;  ///< By the arc of the blocks' inodes.

  enum class Blocks : std::uint8_t { unconfirmed, all };

  awaitable<void> run();
  awaitable<void> walk_unconfirmed();
  awaitable<Result<void>> walk_changed_arcs();
  /// Goes on after an error, and returns the last one.
  awaitable<Result<void>> ask_all(Questions questions, Blocks which);
  awaitable<Result<void>> ask(ArcNumber arc, std::vector<std::string> blocks, Blocks which);

  Runtime& runtime_;
  BlockStore& blocks_;
  RingClient& client_;
  const Duration every_;
  const std::function<std::uint64_t(TableId)> epoch_of_;
  std::map<TableId, std::uint64_t> walked_;  ///< All blocks of each table were asked about under this epoch.
  TaskGroup tasks_;
};

}  // namespace chordfs
