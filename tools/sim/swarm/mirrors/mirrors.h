#pragma once
// Mirrors runs two mirrors within the swarm's ring, so that each fault strikes both sides. One follows the swarm's
// programs. The other follows a random tree, and fails over and back. Workers are killed at random moments.
// Owner: the swarm. Thread: the world's.

#include <array>
#include <deque>
#include <functional>

#include "tools/mirror/worker.h"
#include "tools/sim/swarm/clients.h"

namespace chordfs::swarm {

class Mirrors {
 public:
  explicit Mirrors(Run& run);

  awaitable<Result<void>> prepare();
  void start();
  void stop() { is_running_ = false; }
  void power_off();
  bool is_idle() const { return !is_busy_; }
  std::uint64_t commits_checked() const { return commits_checked_; }

  /// After the faults both mirrors must catch up. Then they are removed.
  awaitable<Result<void>> finish();
  awaitable<Result<void>> remove_files(FileSystem& files) const;

 private:
  struct Pair {
    Ino primary = 0, secondary = 0;
    /// Files move and are linked between a side and its own neighbour, because two rings share no inode.
    Ino beside_primary = 0, beside_secondary = 0;
    bool may_be_promoted = false, is_reversed = false;
    std::uint64_t checked = 0;  ///< This is the ID of the last commit that was compared.
  };
  using SiteWork = std::function<awaitable<Result<void>>(mirror::Site&)>;

  awaitable<void> work();
  awaitable<Result<void>> step();
  /// Runs the work in a new process. If that `is_killed`, its errors do not count.
  awaitable<Result<void>> in_worker(SiteWork work, bool is_killed = false);
  /// Finishes a failover, and adds the mirror unless it exists.
  static awaitable<Result<void>> set_up(mirror::Site& site, Pair& pair);
  awaitable<Result<void>> sync(mirror::Site& site, Pair& pair);
  awaitable<Result<void>> fail_over(mirror::Site& site, Pair& pair, bool is_forced);
  awaitable<Result<void>> check_commit(Pair& pair);

  Run& run_;
  Rng rng_;
  std::deque<Mount> mounts_;  ///< The first one is an ordinary mount, and the others are workers.
  std::array<Pair, 2> pairs_;
  Ino home_ = 0;
  Duration round_took_ = 200ms;
  std::uint64_t commits_checked_ = 0;
  bool is_running_ = false, is_busy_ = false;
};

}  // namespace chordfs::swarm
