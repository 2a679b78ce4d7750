#pragma once
// LostNodes keeps the nodes that `chordfs recover` has fenced. In a ring without a roster it also keeps those whose
// replicas were rebuilt, until one comes back, another serves at its address, or `chordfs forget` names it.
//
// Owner: Node. Thread: the Runtime's. start() after load(), stop() before destruction.
// Errors: those of the disk; a list that cannot be written is told in the log. Limits: kLostMax, the oldest go first.

#include <functional>
#include <map>
#include <set>

#include "daemon/store/disk.h"
#include "proto/base/task.h"
#include "proto/id/id.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

class LostNodes {
 public:
  static constexpr std::size_t kLostMax = 100;
  /// Looks for a node in the ring. If it answers, met() is called.
  using Find = std::function<awaitable<void>(Uuid)>;

  LostNodes(Runtime& runtime, Disk& disk, Find find)
      : runtime_(runtime), disk_(disk), find_(std::move(find)), tasks_(runtime) {}

  awaitable<Result<void>> load();
  void start();
  awaitable<void> stop();

  /// `silent_for`: nobody has heard anything of it for so long.
  void add(const Uuid& node, const Endpoint& at, Duration silent_for);
  void met(const Uuid& node, const Endpoint& at);
  /// Returns when the disk has forgotten it, too.
  awaitable<Result<void>> forget(Uuid node);
  /// `chordfs recover` has let arcs go on without this node's vote, so it must never take part again.
  awaitable<Result<void>> fence(Uuid node);
  bool is_fenced(const Uuid& node) const { return fenced_.contains(node); }
  wire::LostNodes list() const;

 private:
  struct Lost {
    Endpoint at;
    std::int64_t heard = 0;  ///< Last, by this machine's clock.
  };
  awaitable<void> run();
  awaitable<Result<void>> save();

  Runtime& runtime_;
  Disk& disk_;
  const Find find_;
  std::map<Uuid, Lost> lost_;
  std::set<Uuid> forgotten_;  ///< This node may see only afterwards that others have the copies.
  std::set<Uuid> fenced_;
  bool unsaved_ = false;
  Signal changed_;
  TaskGroup tasks_;
};

}  // namespace chordfs
