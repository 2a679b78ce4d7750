#pragma once
// Incidents lists the injected faults that the manual does not promise to hide: which mount each has struck, and when.
// It also keeps the oracle's clock. Owner: Model. Thread: the world's.

#include <deque>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "fuse/fs/ino.h"
#include "tools/sim/swarm/oracle/clauses.h"
#include "tools/sim/swarm/oracle/history.h"
#include "tools/sim/world/world.h"

namespace chordfs::swarm {

enum class Cause : std::uint8_t {
  // These are outages: they may hold up a mount's calls and its write-back.
  unreachable,
  one_link,  ///< The mount reaches all nodes but one.
  stopped,
  death,
  no_space,
  power_cut,  ///< Of a node with relaxed durability.
  // These are not.
  disk_error,
  blocks_dropped,  ///< Another party has deleted blocks that no commit named yet.
};

/// The fault has struck the ring, and so every mount; or, in a question, any mount will do.
inline constexpr std::optional<std::size_t> kAnyMount;
inline constexpr Duration kUntilCalm = 1h;

struct Incident {
  Cause cause{};
  std::optional<std::size_t> mount;
  Time from, until, recovered;
};

class Incidents {
 public:
  explicit Incidents(const World& world) : world_(world) {}

  Moment now();
  Time time_of(Moment moment) const { return times_.at(moment); }

  void add(Cause cause, std::optional<std::size_t> mount, Duration lasts);
  /// The ring is at rest, so all incidents are over.
  void calm();

  // Each of these returns an incident from which the mount had not recovered at the time `since`, or null.
  const Incident* find(Cause cause, std::optional<std::size_t> mount, Time since = {}) const;
  const Incident* outage(std::optional<std::size_t> mount, Time since = {}) const;
  /// Looks for outages that may add up to the 12 s of silence after which locks are revoked.
  const Incident* silence(std::size_t mount, Time since = {}) const;
  bool have_struck_nodes() const;

  /// Logs and counts the excuse, and returns true, unless `incident` is null.
  bool excuse(const Incident* incident, const Clause& clause, std::size_t mount, Ino ino);
  void excuse(const Clause& clause, std::size_t mount, Ino ino, Time since);
  const std::map<std::string_view, std::uint64_t>& excuses() const { return excuses_; }

 private:
  const World& world_;
  std::vector<Time> times_{Time()};
  std::deque<Incident> all_;
  std::map<std::string_view, std::uint64_t> excuses_;
};

}  // namespace chordfs::swarm
