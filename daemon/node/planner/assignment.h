#pragma once
// An Assignment gives the replica slots of an arc's buckets to candidates. It keeps the limits, meets the quotas, and
// moves as few slots as it can. Pure; any thread.

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "daemon/node/planner/slot_shares.h"
#include "proto/wire/bucket.h"

namespace chordfs {

class Assignment {
 public:
  using Nodes = std::vector<std::size_t>;
  struct Row {
    std::size_t slots = 0;  ///< EligibleNodes are to fill so many.
    Nodes holders = {};
    Nodes earlier = {};  ///< These nodes may have the bucket's blocks already.
  };
  using Rows = std::array<Row, kBuckets>;

  /// A slot always moves if it breaks a limit. It may also return to a node that has its blocks, or move for balance.
  enum class Moves : std::uint8_t { limits, returns, balance };

  /// `seed` decides among equal choices.
  Assignment(const EligibleNodes& candidates, Rows rows, std::uint64_t seed, Moves moves);
  const Nodes& holders(Bucket bucket) const { return rows_.at(bucket).holders; }

 private:
  struct Move {
    Bucket bucket = 0;
    std::size_t from = 0, to = 0;
  };
  /// A new slot has no blocks at its holder yet, so moving it again costs nothing.
  enum class Movable : std::uint8_t { new_slots, all };

  std::ptrdiff_t excess(std::size_t node) const;
  bool is_possible(const Move& move) const;
  bool may_move(Bucket bucket, std::size_t node, Movable movable) const;
  void add(Bucket bucket, std::size_t node);
  void remove(Bucket bucket, std::size_t node);
  void apply(const Move& move);
  std::uint64_t draw(std::uint64_t below);
  /// Draws one of the nodes that `fits` accepts, in proportion to what they lack of their quotas.
  template <class Fits>
  std::optional<std::size_t> draw_under_quota(Fits fits);

  void enforce_limits(Bucket bucket);
  void give_back(Bucket bucket, bool may_replace);
  void fill(Bucket bucket);
  void balance(Movable movable);
  bool move_one(Bucket bucket, Movable movable);
  std::vector<Move> shortest_chain(Movable movable) const;

  const EligibleNodes& candidates_;
  Rows rows_;
  const Rows before_;
  std::vector<std::size_t> load_;
  std::uint64_t random_;
};

}  // namespace chordfs
