#pragma once
// TransactionWatch: the omniscient judge of operations on several arcs. It reads every operation when it is committed,
// and looks at what became of it where it is applied first:
//   I14 who finishes a transaction by applying it: it was decided so, before.
//   I18 two directories are never moved under the one right to move directories: who is decided so has it until its
//       part in the root's arc is finished.
//   I15 no intent begins to stand for a transaction that is over and forgotten (M10 of daemon/arc/DESIGN.md).
//
// Owner: RingWorld. Thread: the world's. Errors: to RingWorld::violation.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proto/id/id.h"

namespace chordfs {

class RingWorld;

class TransactionWatch {
 public:
  explicit TransactionWatch(RingWorld& ring) : ring_(ring) {}

  void committed(ArcNumber arc, std::uint64_t index, std::string_view operation);
  /// After each step.
  void look();

  std::uint64_t decided() const { return decisions_.size(); }
  std::uint64_t directory_moves() const { return directory_moves_; }
  std::uint64_t directory_splits() const { return splits_done_; }
  /// Prepares that came after all was over.
  std::uint64_t late_prepares() const { return late_prepares_; }

 private:
  using Tx = std::pair<ArcNumber, std::uint64_t>;  ///< Coordinator, and number there.
  /// In the log, and applied nowhere yet.
  struct Entry {
    ArcNumber arc;
    std::uint64_t index;
    Tx tx;
  };
  /// A record as whoever has applied the entry has it; `value` is empty if it has none. Nothing: nobody has applied it.
  struct Seen {
    std::string value;
  };
  std::optional<Seen> seen(const Entry& entry, const std::string& key) const;
  void decided(const Tx& tx);

  RingWorld& ring_;
  std::set<Tx> decisions_;  ///< To commit.
  std::set<Tx> forgotten_;
  std::set<Tx> moves_;        ///< Prepared somewhere, and they move a directory.
  std::set<Tx> splits_;       ///< Prepared somewhere, and they split a directory.
  std::optional<Tx> moving_;  ///< Decided, and the right not given back.
  std::vector<Entry> decides_, late_;
  std::uint64_t late_prepares_ = 0;
  std::uint64_t directory_moves_ = 0, splits_done_ = 0;
};

}  // namespace chordfs
