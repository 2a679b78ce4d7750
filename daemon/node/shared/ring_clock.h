#pragma once
// The RingClock is this node's wall clock, checked against those of the nodes that share arcs with it. Nothing that is
// deleted by age may depend on one clock alone, because a machine can boot with any date.
//
// Owner: Node. Thread: the Runtime's. Limits: kWitnessesMax other clocks.

#include <cstdint>
#include <map>

#include "proto/base/runtime.h"
#include "proto/id/id.h"

namespace chordfs {

class RingClock {
 public:
  /// Clocks that differ by less than this agree.
  static constexpr Duration kTolerance = 5s;

  explicit RingClock(Runtime& runtime) : runtime_(runtime), steady_since_(runtime.now()), offset_(own_offset()) {}

  /// Another node has just said what its clock shows.
  void heard(const Uuid& node, std::int64_t clock);

  /// Returns latest(), or this node's own time if that agrees with it. All times are nanoseconds since 1970.
  std::int64_t now();
  /// With an even number of clocks nobody knows which is right. So a period begins by the later and ends by the
  /// earlier.
  std::int64_t earliest() { return median().early; }
  std::int64_t latest() { return median().late; }
  /// Returns a time that lies at least `age` back by most clocks, or 0 if that is unknown. A node that hears no other
  /// clock trusts its own once that has run for `age` without a jump.
  std::int64_t at_least_ago(Duration age);
  /// Returns true if this node can tell that a `period` has really passed when now() says so.
  bool can_measure(Duration period);

 private:
  static constexpr std::size_t kWitnessesMax = 16;
  static constexpr Duration kWitnessFor = 10s;

  struct Witness {
    Duration offset{};  ///< Its wall clock is so far ahead of this node's monotonic clock.
    Time heard{};
  };
  /// These are the two middle clocks, or the middle one twice.
  struct Median {
    std::int64_t early = 0, late = 0;
    bool has_witness = false;
  };

  Duration own_offset() const { return Duration(runtime_.wall_now()) - runtime_.now().time_since_epoch(); }
  Median median();

  Runtime& runtime_;
  Time steady_since_;
  Duration offset_;
  std::map<Uuid, Witness> witnesses_;
};

}  // namespace chordfs
