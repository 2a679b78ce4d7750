#pragma once
// The DiskBalancer moves whole buckets between the disks of a node. For each tag that classes name, it empties the
// disks that take no such blocks, and evens out the others once their fill differs by over kFillGap.
// Owner: the node. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/store/blocks/block_store.h"

namespace chordfs {

class DiskBalancer {
 public:
  static constexpr double kFillGap = 0.03;

  DiskBalancer(Runtime& runtime, BlockStore& blocks) : runtime_(runtime), blocks_(blocks), tasks_(runtime) {}

  void start() { tasks_.spawn("balance disks", run()); }
  awaitable<void> stop();
  /// A pause does not stop a drain.
  void set_paused(bool paused) { paused_ = paused; }

 private:
  struct Move {
    std::string tag;  ///< Only blocks of the classes with this very tag move.
    BlockDisk* from = nullptr;
    BlockDisk* to = nullptr;
    std::uint64_t bytes_max = 0;  ///< A larger bucket would only turn the imbalance around.
  };

  awaitable<void> run();
  std::vector<Move> wanted_moves(const std::string& tag) const;
  /// Moves the files that hide among the small blocks of the first disk.
  awaitable<Result<void>> sweep_first_disk(ClassNumber number);
  std::optional<TallyKey> next_bucket(const Move& move);
  /// Returns true if a block has moved.
  awaitable<Result<bool>> move_bucket(Move move, TallyKey bucket);

  Runtime& runtime_;
  BlockStore& blocks_;
  bool paused_ = false;
  std::map<std::string, TallyKey> last_;  ///< For each tag, the search for a bucket continues after this one.
  ClassSet swept_;
  TaskGroup tasks_;
};

}  // namespace chordfs
