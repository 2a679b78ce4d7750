#pragma once
// Administrator: the person who runs commands while programs work. None of them may make a program's call fail.
// Owner: the swarm, which calls stop() and waits for is_idle() before it ends. Thread: the world's.

#include <deque>
#include <functional>
#include <list>
#include <set>
#include <string>

#include "proto/client/ring_client.h"
#include "tools/sim/swarm/block_oracle.h"
#include "tools/sim/swarm/clients.h"

namespace chordfs::swarm {

class Administrator {
 public:
  Administrator(Run& run, Clients& clients, BlockOracle& blocks);

  /// Runs random commands from now on.
  void start();
  void stop() {
    is_running_ = false;
    *far_ = nullptr;
  }
  bool is_idle() const { return !is_busy_; }

  /// Returns a mount that has seen nothing yet, and that no fault strikes.
  Mount& fresh_mount();
  void power_off();
  bool is_upgrading() const { return is_upgrading_ && !ring_.upgraded(); }
  bool has(Feature feature) const;
  std::string activities() { return mounts_.back().activities(); }
  awaitable<Result<void>> with_client(std::function<awaitable<Result<void>>(RingClient&)> work);
  /// Returns how long a command waits for the ring.
  Duration timeout() const;
  int replicas() const { return replicas_; }
  /// A storage class is about to get this code, or so many replicas.
  void expect_class(Layout layout, std::size_t replicas);
  /// Returns true if the ring can do without one of its nodes, and still keep all that it is asked to.
  bool has_node_to_spare();

  /// Makes the top directory and the logs, and sets the ring's first layout.
  awaitable<Result<void>> prepare();
  /// Ends what would keep the ring from coming to rest: a pause of rebalancing, and a limit on repairs.
  awaitable<Result<void>> resume_rebalancing();
  /// A second replacement may come before the first has settled. The ring then cannot know that it has all blocks, and
  /// `chordfs status` asks for this.
  awaitable<Result<void>> forget_after_replacements();
  awaitable<Result<void>> take_snapshot();
  awaitable<Result<void>> audit_snapshots();
  enum class Ring { in_use, at_rest };
  /// `chordfs verify` must find no damage. At rest, any other finding is an error.
  awaitable<Result<void>> verify(Ring ring);
  awaitable<Result<void>> recover(std::set<Endpoint> lost);
  /// This is the second half of `chordfs recover`.
  awaitable<Result<void>> reconcile();
  /// Removes all snapshots and schedules, and empties the trash.
  awaitable<Result<void>> drop_history();

 private:
  struct Snapshot {
    std::string name;
    Window taken;
  };
  using Change = std::function<void(wire::RingSettings&)>;

  awaitable<void> work();
  awaitable<Result<void>> command(Command kind);
  awaitable<Result<void>> change(Change change);
  void join();
  void leave();
  awaitable<Result<void>> set_replicas();
  awaitable<Result<void>> set_layout(Layout layout);
  awaitable<Result<void>> remove_snapshot();
  awaitable<Result<void>> audit_snapshot(Snapshot snapshot);
  awaitable<Result<void>> set_quota();
  awaitable<Result<void>> drain_disk();

  Run& run_;
  RingWorld& ring_;
  Clients& clients_;
  BlockOracle& blocks_;
  Rng rng_;
  std::deque<Mount> mounts_;
  std::list<Snapshot> snapshots_;
  int replicas_;
  std::size_t widest_code_ = 0, most_class_replicas_ = 0, snapshots_taken_ = 0;
  std::set<RingWorld::Index> drained_;
  /// This host is far from the nodes while it runs verify, so that much changes between two requests.
  std::shared_ptr<const SimHost*> far_ = std::make_shared<const SimHost*>();
  bool is_running_ = false, is_busy_ = false, is_upgrading_ = false;
};

}  // namespace chordfs::swarm
