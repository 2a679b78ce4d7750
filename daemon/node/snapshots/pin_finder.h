#pragma once
// PinFinder decides which snapshots need old values (proto/tree/lifetime/trimming.h). It follows directories up to the
// root over whole ranges of cuts, so its cost does not depend on the number of snapshots.
//
// The records on a way that leads to a snapshot's directory are all needed, so such a way is read as it was. Other ways
// may have been trimmed, and lead anywhere or round in a circle: at worst something stays.
//
// Owner: one round of the Trimmer. Thread: the Runtime's. Errors: those of Client.

#include <array>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "daemon/node/shared/settings_watch.h"
#include "proto/base/lru.h"

namespace chordfs {

class PinFinder {
 public:
  /// A directory and a cut.
  using Snapshot = std::pair<std::uint64_t, std::uint64_t>;

  PinFinder(Client& client, SettingsWatch& settings) : client_(client), settings_(settings) {}

  /// Returns the changes that drop the page's unneeded values, and pin the others.
  awaitable<Result<std::vector<wire::Trim>>> examine(const wire::QueryAnswer& page);
  /// Returns those that no longer exist.
  awaitable<Result<std::vector<Snapshot>>> removed_among(std::set<Snapshot> snapshots);

 private:
  static constexpr std::size_t kKnownMax = 100'000;
  /// A directory, and the cuts (after, up_to].
  using Range = std::array<std::uint64_t, 3>;

  awaitable<Result<std::vector<wire::Stay>>> parents_of(std::uint64_t dir);
  awaitable<Result<std::vector<wire::Stay>>> parents_at_listed_cuts(std::uint64_t dir);
  /// Returns the range itself, and the directories above it.
  awaitable<Result<std::set<Range>>> ranges_above(Range range);
  /// Returns the last cut of each directory up to the given one, or 0.
  awaitable<Result<std::map<Snapshot, std::uint64_t>>> last_cuts(const std::set<Snapshot>& wanted);

  Client& client_;
  SettingsWatch& settings_;
  Lru<std::uint64_t, std::vector<wire::Stay>> parents_{kKnownMax};
  Lru<Snapshot, std::uint64_t> last_cuts_{kKnownMax};
};

}  // namespace chordfs
