#pragma once
// A SimSite is one of a mirror's two rings, with its users' mounts and the machine on which commands run. Each command
// is a new process, and reaches the other ring only with the mirror's key. Owner: the scenario. Thread: the world's.

#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "tools/mirror/site.h"
#include "tools/sim/swarm/mirrors/random_tree.h"
#include "tools/sim/swarm/mount.h"

namespace chordfs::failover {

class SimSite {
 public:
  SimSite(RingWorld& own, std::string name, Rng& rng) : ring(own), name_(std::move(name)), rng_(rng) {}

  void pair_with(SimSite& other) { other_ = &other; }
  SimSite& other() { return *other_; }
  const std::string& name() const { return name_; }

  /// Programs use the first of these mounts, and checks the second.
  swarm::Mount& user() { return *user_; }
  swarm::Mount& auditor() { return *auditor_; }
  void mount();
  void power_off_mounts();
  /// Makes a new, empty `dir`.
  awaitable<Result<void>> make_directories();

  using Work = std::function<awaitable<Result<void>>(mirror::Site&)>;
  /// With `kill_after`, the process may be killed. Its error is then `cancelled`.
  awaitable<Result<void>> command(Work work, std::optional<Duration> kill_after = {});
  using Question = std::function<awaitable<Result<void>>(RingClient&, FileSystem&)>;
  awaitable<Result<void>> audit(Question question);
  awaitable<Result<wire::RingSettings>> settings();
  /// Reads `dir` as it is, or in one of its snapshots.
  awaitable<Result<swarm::TreeImage>> image(std::string snapshot = {});

  /// Does the work of `chordfs invite mirror`, and of using its token.
  awaitable<Result<Sender>> issue_key();
  awaitable<Result<bool>> is_revoked(Uuid member);

  RingWorld& ring;
  Ino dir = 0, beside = 0;
  swarm::Damage damage = swarm::Damage::none;
  std::optional<Sender> key;    ///< This machine has it for the other ring.
  std::uint64_t link_rate = 0;  ///< Commands receive so many bytes a second. 0: there is no limit.

 private:
  class KeyedPrimaries;

  const std::string name_;
  Rng& rng_;
  SimSite* other_ = nullptr;
  std::deque<swarm::Mount> mounts_;
  swarm::Mount *user_ = nullptr, *auditor_ = nullptr;
};

}  // namespace chordfs::failover
