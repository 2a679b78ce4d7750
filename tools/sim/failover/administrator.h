#pragma once
// The Administrator runs mirror commands at either site, and checks after each what it has done (M1 to M5 in
// tests/sim/INVARIANTS.md). Owner: the scenario, until the world has ended. Thread: the world's.

#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tools/mirror/pairing.h"
#include "tools/mirror/roles.h"
#include "tools/sim/failover/rules.h"
#include "tools/sim/failover/sim_site.h"
#include "tools/sim/swarm/swarm.h"

namespace chordfs::failover {

using mirror::Command;
using mirror::State;

/// This is a site, and what the oracle knows of it.
struct Side {
  Side(RingWorld& ring, std::string name, Rng& rng) : site(ring, std::move(name), rng) {}

  SimSite site;
  HistoryWatch history = {};
  std::optional<std::uint32_t> keep = {};  ///< The administrator has last asked for this here.
  std::uint64_t checked_base = 0;
  std::optional<std::uint64_t> first_base = {};  ///< The side had this base when it became a secondary.
  std::vector<Uuid> keys = {};                   ///< These were issued for this side's present mirror.
  std::vector<Uuid> former_keys = {};            ///< And these for the one before.
  bool differs = false;                          ///< `verify` has found damage, and no full copy has been made since.
  bool has_lost_snapshots = false;
  bool was_recovered = false, awaits_full_copy = false;
  int recoveries = 0;
};

/// A command with its arguments, and what came of it.
struct Call {
  Command command;
  mirror::SyncOptions sync = {};
  mirror::Options options = {};
  std::optional<Duration> kill_after = {};
  mirror::Force rm_force = mirror::Force::no;

  Result<void> result = {};
  mirror::Ended ended = {};
  std::vector<std::string> unflushed = {};
  std::string diverged = {};
  std::uint64_t differences = 0;
};

bool is_writable(State state);
/// Names that a recovery has broken are copied as separate files.
swarm::Links links_of(const wire::Mirror& record);

class Administrator {
 public:
  explicit Administrator(Rng& rng) : every(std::chrono::seconds(5 + rng.below(20))), rng_(rng) {}
  void add_site(RingWorld& ring, std::string name) { sides.emplace_back(ring, std::move(name), rng_); }

  Side& other(const Side& side) { return sides[&side == &sides.front() ? 1 : 0]; }
  int recoveries() const { return sides[0].recoveries + sides[1].recoveries; }
  void count(const std::string& what) { ++counts[what]; }
  std::uint32_t random_keep() { return 2 + static_cast<std::uint32_t>(rng_.below(4)); }

  /// Runs the command without any check.
  awaitable<void> execute(Side& side, Call& call);
  /// Runs the command and checks what it has done. Only a failure of the checks is an error.
  awaitable<Result<void>> run_command(Side& side, Call& call);
  /// Does the same, and returns the command's error too.
  awaitable<Result<void>> must(Side& side, Call call);
  awaitable<Result<void>> check_history(Side& side, Time began);

  const Duration every;  ///< This is the interval of every mirror.
  std::deque<Side> sides;
  swarm::Counts counts;

 private:
  RingWorld& ring() { return sides.front().site.ring; }
  World& world() { return ring().world(); }

  awaitable<Result<void>> dispatch(Side& side, mirror::Site& site, Call& call);
  void check_options(Side& side, const Call& call, const wire::RingSettings& before, const wire::RingSettings& after);
  void check_verdict(Side& side, const Call& call, const wire::RingSettings& before, const wire::RingSettings& after);
  awaitable<Result<void>> check_commit(Side& side, const wire::RingSettings& settings);
  awaitable<Result<void>> check_former_keys(Side& side);
  awaitable<Result<void>> check_ending(Side& side, const Call& call, const wire::RingSettings& before);

  Rng& rng_;
};

}  // namespace chordfs::failover
