#pragma once
// Stage: a small ring for scenarios whose programs are their own: faults that strike its nodes while the programs work,
// and the checks that all of these scenarios end with. Owner: the scenario. Thread: the world's.

#include <functional>
#include <optional>
#include <string>

#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

class Stage {
 public:
  using Work = std::function<awaitable<Result<void>>(FileSystem&)>;

  Stage(const ScenarioOptions& options, std::string_view name);

  RingWorld& ring() { return ring_; }
  Rng& rng() { return rng_; }
  /// Runs the world with faults, then until the ring is whole again. From then on is_over().
  void bear_faults(Duration duration);
  bool is_over() const { return over_; }
  /// On a mount of its own, while nothing happens to the ring. An error is a violation.
  void calmly(Work work);
  /// Removes all files, and checks the sums before; then nothing of them may be left anywhere (R2, R4, R8).
  void clear_away();

 private:
  awaitable<Result<std::string>> left_over(Client& client);

  const std::uint64_t seed_;
  Rng rng_;
  RingWorld ring_;
  bool over_ = false;
};

RingClient& ring_client_of(FileSystem& files);
/// A file of so many times this byte, committed.
awaitable<Result<Ino>> make_file(FileSystem& files, Ino dir, std::string name, std::size_t size, char byte);

}  // namespace chordfs
