#pragma once
// These are the rules M1 and M4 of the failover scenario (tests/sim/INVARIANTS.md). They use none of the mirror's own
// decisions. Pure.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "proto/base/clock.h"
#include "proto/wire/settings.pb.h"
#include "tools/sim/swarm/mirrors/random_tree.h"

namespace chordfs::failover {

/// A HistoryWatch follows the commits of one directory by the world's true time.
class HistoryWatch {
 public:
  struct Look {
    const wire::RingSettings& settings;
    std::uint64_t dir = 0;
    const std::vector<wire::Snapshot>& snapshots;
    Time step_began{}, now{};
    std::uint32_t keep = 0;  ///< The administrator has asked for this, and for the interval.
    Duration every{};
    bool excuses_losses = false;  ///< An administrator or a recovery of this ring may have removed snapshots.
  };
  /// Returns what is wrong, or nothing.
  std::string look(const Look& look);
  /// The primary has gone back in time. Of the commits since this moment, and the one before, one must stay for ever.
  void pin_since(Time moment);
  void confirm_pins() { confirmed_ = pins_.size(); }
  void drop_unconfirmed_pins() { pins_.resize(std::min(pins_.size(), confirmed_)); }

 private:
  struct Commit {
    Time made{};  ///< It was made then or later.
    std::uint64_t cut = 0;
  };
  std::map<std::string, Commit> commits_;  ///< A rollback keeps this part of the name.
  std::map<std::string, Time> first_seen_;
  std::vector<std::set<std::string>> pins_;
  std::size_t confirmed_ = 0;
};

/// `during` is a copy in the middle of a round from `before` to `after`. Returns how a user can read in it what they
/// can read in neither of these, or nothing.
std::string find_exposure(const swarm::TreeImage& before, const swarm::TreeImage& during,
                          const swarm::TreeImage& after);

}  // namespace chordfs::failover
